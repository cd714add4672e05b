#include "cli/show/drain.hpp"

#include <boost/json.hpp>

#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/control_client.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

/// Warns about the nodes that do not apply the change. Returns the exit status.
int report_drain_scope(const boost::json::value& response, bool drained) {
  if (!is_true(response, "gossip")) {
    return complain(
        "gossip is disabled, so only this node applies the change; repeat the command "
        "on every other node",
        kGood);
  }
  std::string outdated;
  std::string down;
  for (const boost::json::value& node : list(response, "ignored_by")) {
    std::string& addresses = text(node, "reason") == "outdated" ? outdated : down;
    addresses += (addresses.empty() ? "" : ", ") + text(node, "address");
  }
  int status = kGood;
  if (drained && !outdated.empty()) {
    status = complain(
        "these nodes run an earlier release and ignore drains until you upgrade "
        "them: " +
            outdated,
        kTrouble);
  }
  if (!down.empty()) {
    status = complain("these nodes apply the change only after you start their daemon: " + down,
                      kTrouble);
  }
  return status;
}

int set_tasks_drained(const DrainOptions& options, bool drained) {
  boost::json::array responses;
  bool failed = false;
  for (const std::string& task : options.tasks) {
    const boost::json::object request{
        {"do", drained ? "drain" : "undrain"}, {"task", task}, {"framework", options.framework}};
    auto response = ask_control(options.socket, request);
    if (!response) {
      complain(response.error().line);
      failed = true;
      continue;
    }
    if (!options.json) print(printable(task) + (drained ? ": draining\n" : ": undrained\n"));
    responses.push_back(std::move(*response));
  }
  if (options.json) print_json(responses);
  const int status = responses.empty() ? kFailed : report_drain_scope(responses.back(), drained);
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
