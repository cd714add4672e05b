// `muster wait` and `muster drained`, which poll until a condition holds on all nodes.

#include <algorithm>
#include <thread>

#include "api/queries.hpp"
#include "api/reports.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/http_client.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

constexpr Duration kPollInterval{1'000};
constexpr std::size_t kMaxListedNodes = 10;
/// The last request gets at least this long, so that `--timeout 0` still checks once.
constexpr Duration kMinRequestTime{1'000};
/// After the deadline has cut off a request, /healthz shows whether the daemon responds at all.
constexpr Duration kLivenessTimeout{500};

struct PollResult {
  bool satisfied = false;
  bool responded = false;  // at least once; otherwise `response` is an api::WaitTimeout
  boost::json::value response = api::to_json(api::WaitTimeout{"other nodes have not responded"});
  std::optional<AskError> error;  // of the last request
  double seconds = 0;
};

/// Polls until the response satisfies `condition` or the timeout expires. Once the daemon has
/// responded, only a client error ends the wait early, because the daemon may be restarting.
PollResult poll_until(const Target& target, const std::string& path, Duration timeout,
                      bool (*condition)(const boost::json::value&)) {
  PollResult result;
  const TimePoint start = Clock::now();
  for (;;) {
    const auto remaining = std::chrono::ceil<Duration>(start + timeout - Clock::now());
    auto response = ask_daemon(target, path, std::clamp(remaining, kMinRequestTime, kAnswerLimit));
    const Duration elapsed = std::chrono::duration_cast<Duration>(Clock::now() - start);
    result.seconds = std::chrono::duration<double>(elapsed).count();
    result.error.reset();
    if (response) {
      result.response = std::move(*response);
      result.responded = true;
      result.satisfied = condition(result.response);
    } else if (response.error().status == 0 && elapsed >= timeout &&
               http_get(target.daemon, "/healthz", kLivenessTimeout)) {
      return result;  // The daemon is still waiting for other nodes: an ordinary timeout.
    } else {
      result.error = response.error();
      if (!result.responded || result.error->status / 100 == 4) return result;
    }
    if (result.satisfied || elapsed + kPollInterval > timeout) return result;
    std::this_thread::sleep_for(kPollInterval);
  }
}

/// Returns "10.0.0.3 REASON; 10.0.0.4 REASON; and 3 more", or an empty string.
std::string describe_lagging_nodes(const api::Rollout& rollout) {
  std::vector<std::string> reasons;
  for (const api::NodeRollout& node : rollout.nodes) {
    if (!node.why.empty()) reasons.push_back(node.address + ' ' + node.why);
  }
  if (const std::size_t count = reasons.size(); count > kMaxListedNodes) {
    reasons.resize(kMaxListedNodes);
    reasons.push_back("and " + std::to_string(count - kMaxListedNodes) + " more");
  }
  return join(reasons, "; ");
}

bool has_arrived(const boost::json::value& response) {
  return api::from_json<api::Rollout>(response).arrived;
}

bool has_drained(const boost::json::value& response) {
  const auto connections = api::from_json<api::Connections>(response);
  return connections.complete && connections.open == 0;
}

}  // namespace

int wait(const Target& target, const WaitOptions& options) {
  std::string path = "/v1/arrived?app=" + escaped(options.what.front());
  if (options.instances) path += "&instances=" + std::to_string(*options.instances);
  if (options.since > 0) path += "&since=" + std::to_string(options.since);
  if (!options.framework.empty()) path += "&framework=" + escaped(options.framework);
  const PollResult result =
      poll_until(target, path, std::chrono::seconds{options.seconds}, has_arrived);
  if (result.error) return complain(result.error->line);
  if (target.json) print_json(result.response);
  const auto rollout = api::from_json<api::Rollout>(result.response);
  if (result.satisfied) {
    if (!target.json) {
      print(printable(rollout.app) + ": " + plural(rollout.tasks, "task") + ", ready on " +
            plural(rollout.nodes.size(), "node") + " after " + span(result.seconds) + '\n');
    }
    return kGood;
  }
  const std::string timed_out = " (timed out after " + span(options.seconds) + ')';
  if (const std::string nodes = describe_lagging_nodes(rollout); !nodes.empty()) {
    return complain(rollout.app + " is not ready on all nodes" + timed_out + ": " + nodes,
                    kTrouble);
  }
  const bool unknown_app = result.responded && rollout.tasks == 0 && options.instances != 0U;
  return complain(rollout.why + timed_out, unknown_app ? kFailed : kTrouble);
}

int drained(const Target& target, const WaitOptions& options) {
  const PollResult result =
      poll_until(target, "/v1/connections?task=" + escaped(join(options.what, ",")),
                 std::chrono::seconds{options.seconds}, has_drained);
  if (const auto& error = result.error) {
    return complain(error->status == kHttpNotFound ? error->said : error->line);
  }
  if (target.json) print_json(result.response);
  const auto connections = api::from_json<api::Connections>(result.response);
  for (const api::ReceivingTask& task : connections.receiving) {
    complain(task.task + " still receives new connections: " + task.why);
  }
  const std::string after = " after " + span(result.seconds);
  if (result.satisfied) {
    const char* const outcome = connections.receiving.empty() ? "drained" : "no open connections";
    if (!target.json) print(outcome + after + '\n');
    return kGood;
  }
  const std::string nodes = join(connections.nodes, "; ", [](const api::NodeConnections& node) {
    return node.address + ' ' + (node.why.empty() ? "has " + std::to_string(node.open) : node.why);
  });
  const std::string open = connections.open == 0
                               ? "connections may still be open"
                               : plural(connections.open, "connection") + " still open";
  return complain(open + after + (nodes.empty() ? "" : ": " + nodes), kTrouble);
}

}  // namespace muster::cli
