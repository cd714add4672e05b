#include "cli/show/drain.hpp"

#include <algorithm>
#include <chrono>
#include <thread>

#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/control_client.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

/// After a restart or a failover of Mesos, the nodes need a moment to agree on their state.
constexpr std::chrono::seconds kDrainRetryInterval{1};
constexpr int kMaxDrainRetries = 5;

bool has_node_with_other_state(const boost::json::value& response) {
  return std::ranges::any_of(api::from_json<api::Drain>(response).ignored_by,
                             [](const auto& node) { return node.reason == "other_state"; });
}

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
  api::Strings separated;
  for (const api::UndrainedNode& node : response.ignored_by) {
    api::Strings& addresses = node.reason == "outdated"      ? outdated
                              : node.reason == "other_state" ? separated
                                                             : down;
    addresses.push_back(node.address);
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
  if (!separated.empty()) {
    status =
        complain("the change has not reached " + join(separated) +
                     ", because those nodes do not share this node's cluster state; repeat the "
                     "command there, and see `muster status`",
                 kTrouble);
  }
  return status;
}

int set_tasks_drained(const DrainOptions& options, bool drained) {
  boost::json::array responses;
  bool failed = false;
  int retries = 0;
  for (const std::string& task : options.tasks) {
    const api::ControlRequest request{
        .do_ = drained ? "drain" : "undrain", .task = task, .framework = options.framework};
    auto response = ask_control(options.socket, request);
    while (response && has_node_with_other_state(*response) && retries++ < kMaxDrainRetries) {
      std::this_thread::sleep_for(kDrainRetryInterval);
      response = ask_control(options.socket, request);
    }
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
