#include "cli/show/drain.hpp"

#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/control_client.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

/// Warns about the nodes that do not apply the change. Returns the exit status.
int report_drain_scope(const api::Drain& response, bool drained) {
  if (!response.gossip) {
    return complain(
        "gossip is disabled, so only this node applies the change; repeat the command "
        "on every other node",
        kGood);
  }
  api::Strings outdated;
  api::Strings down;
  for (const api::UndrainedNode& node : response.ignored_by) {
    (node.reason == "outdated" ? outdated : down).push_back(node.address);
  }
  int status = kGood;
  if (drained && !outdated.empty()) {
    status = complain(
        "these nodes run an earlier release and ignore drains until you upgrade "
        "them: " +
            join(outdated),
        kTrouble);
  }
  if (!down.empty()) {
    status = complain(
        "these nodes apply the change only after you start their daemon: " + join(down), kTrouble);
  }
  return status;
}

int set_tasks_drained(const DrainOptions& options, bool drained) {
  boost::json::array responses;
  bool failed = false;
  for (const std::string& task : options.tasks) {
    auto response = ask_control(
        options.socket,
        {.do_ = drained ? "drain" : "undrain", .task = task, .framework = options.framework});
    if (!response) {
      complain(response.error().line);
      failed = true;
      continue;
    }
    if (!options.json) print(printable(task) + (drained ? ": draining\n" : ": undrained\n"));
    responses.push_back(std::move(*response));
  }
  if (options.json) print_json(responses);
  if (responses.empty()) return kFailed;
  const int status = report_drain_scope(api::from_json<api::Drain>(responses.back()), drained);
  return failed ? kFailed : status;
}

}  // namespace

int drain(const DrainOptions& options) {
  return set_tasks_drained(options, true);
}

int undrain(const DrainOptions& options) {
  return set_tasks_drained(options, false);
}

}  // namespace muster::cli
