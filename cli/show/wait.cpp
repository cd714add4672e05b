// `muster wait` and `muster drained`, which poll until a condition holds on all nodes.

#include <algorithm>
#include <cstdio>
#include <functional>
#include <set>
#include <thread>

#include "api/queries.hpp"
#include "api/reports.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/http_client.hpp"
#include "cli/show/node_tasks.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

constexpr Duration kPollInterval{1'000};
constexpr std::size_t kMaxListedNodes = 10;
/// The last request gets at least this long, so that `--timeout 0` still checks once.
constexpr Duration kMinRequestTime{1'000};
/// After the deadline has cut off a request, /healthz shows whether the daemon responds at all.
constexpr Duration kLivenessTimeout{500};

/// Sends a request, and waits at most the given time for its response.
using PollRequest = std::function<Result<boost::json::value, AskError>(Duration)>;

struct PollResult {
  bool satisfied = false;
  bool responded = false;  // at least once; otherwise `response` is an api::WaitTimeout
  boost::json::value response = api::to_json(api::WaitTimeout{"other nodes have not responded"});
  std::optional<AskError> error;  // of the last request
  double seconds = 0;
};

/// Polls until the response satisfies `condition` or the timeout expires. Once the daemon has
/// responded, only a client error ends the wait early, because the daemon may be restarting.
/// `on_retry` receives each result after which the wait continues.
PollResult poll_until(const Target& target, const PollRequest& request, Duration timeout,
                      const std::function<bool(const boost::json::value&)>& condition,
                      const std::function<void(const PollResult&)>& on_retry = {}) {
  PollResult result;
  const TimePoint start = Clock::now();
  for (;;) {
    const auto remaining = std::chrono::ceil<Duration>(start + timeout - Clock::now());
    auto response = request(std::clamp(remaining, kMinRequestTime, kAnswerLimit));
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
    if (on_retry) on_retry(result);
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

/// Returns the words of the text without the numbers of ages such as "12 s", which always change.
std::string without_ages(std::string_view text) {
  std::vector<std::string_view> words;
  for (const std::string_view word : split(text)) {
    const std::string_view unit = trim(word, ",;:.)");
    if (!words.empty() && (unit == "s" || unit == "min")) words.pop_back();
    words.push_back(word);
  }
  return join(words, " ");
}

/// Prints why `muster wait` continues, unless the reason is `previous`. Updates `previous`.
void print_wait_progress(const PollResult& result, std::string& previous) {
  const auto rollout = api::from_json<api::Rollout>(result.response);
  const std::string nodes = describe_lagging_nodes(rollout);
  const std::string reason =
      result.error ? result.error->line : rollout.why + (nodes.empty() ? "" : ": " + nodes);
  std::string comparable = without_ages(reason);
  if (comparable == previous) return;
  previous = std::move(comparable);
  std::fprintf(stderr, "waiting: %s\n", printable(reason).c_str());
}

bool has_arrived(const boost::json::value& response) {
  return api::from_json<api::Rollout>(response).arrived;
}

bool has_drained(const boost::json::value& response) {
  const auto connections = api::from_json<api::Connections>(response);
  return connections.complete && connections.open == 0;
}

void warn_about_receiving_task(const api::ReceivingTask& task) {
  complain(task.task + " still receives new connections: " + task.why);
}

/// Prints the last result of `muster drained`, and returns the exit status. `reported` has the IDs
/// of the tasks whose warning is already printed.
int report_connections(const Target& target, const PollResult& result,
                       const std::set<std::string>& reported = {}) {
  if (const auto& error = result.error) {
    return complain(error->status == kHttpNotFound ? error->said : error->line);
  }
  if (target.json) print_json(result.response);
  const auto connections = api::from_json<api::Connections>(result.response);
  for (const api::ReceivingTask& task : connections.receiving) {
    if (!reported.contains(task.task)) warn_about_receiving_task(task);
  }
  const std::string after = " after " + span(result.seconds);
  if (result.satisfied) {
    const char* const outcome = connections.receiving.empty() ? "drained" : "no open connections";
    if (!target.json) print(outcome + after + '\n');
    return kGood;
  }
  if (has_drained(result.response)) return complain("not drained" + after, kTrouble);
  const std::string nodes = join(connections.nodes, "; ", [](const api::NodeConnections& node) {
    return node.address + ' ' + (node.why.empty() ? "has " + std::to_string(node.open) : node.why);
  });
  const std::string open = connections.open == 0
                               ? "connections may still be open"
                               : plural(connections.open, "connection") + " still open";
  return complain(open + after + (nodes.empty() ? "" : ": " + nodes), kTrouble);
}

/// Unlike a wait for given tasks, this also continues while a task receives new connections.
int wait_for_drained_node(const Target& target, const WaitOptions& options) {
  NodeConnectionCounter counter{target, options.node};
  const auto request = [&counter](Duration limit) -> Result<boost::json::value, AskError> {
    const auto connections = counter.count(limit);
    if (!connections) return connections.error();
    return api::to_json(*connections);
  };
  const auto is_over = [&counter](const boost::json::value& response) {
    return counter.is_unreachable() || is_idle(api::from_json<api::Connections>(response));
  };
  std::set<std::string> reported;
  const auto report_new_tasks = [&](const PollResult& pending) {
    for (const auto& task : api::from_json<api::Connections>(pending.response).receiving) {
      if (!target.json && reported.insert(task.task).second) warn_about_receiving_task(task);
    }
  };
  const PollResult result =
      poll_until(target, request, std::chrono::seconds{options.seconds}, is_over, report_new_tasks);
  if (counter.is_unreachable()) return complain_about_unreachable_node(options.node);
  if (result.error && !result.responded) return complain(target, *result.error);
  return report_connections(target, result, reported);
}

}  // namespace

int wait(const Target& target, const WaitOptions& options) {
  std::string path = "/v1/arrived?app=" + escaped(options.what.front());
  if (options.instances) path += "&instances=" + std::to_string(*options.instances);
  if (options.since > 0) path += "&since=" + std::to_string(options.since);
  if (!options.framework.empty()) path += "&framework=" + escaped(options.framework);
  std::string last_reason;
  const PollResult result = poll_until(
      target, [&](Duration limit) { return ask_daemon(target, path, limit); },
      std::chrono::seconds{options.seconds}, has_arrived,
      [&](const PollResult& pending) {
        // A script may parse both streams of a command with --json.
        if (!target.json) print_wait_progress(pending, last_reason);
      });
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
  if (!options.node.empty()) return wait_for_drained_node(target, options);
  const auto request = [&](Duration limit) {
    return ask_daemon(target, connections_path(options.what), limit);
  };
  return report_connections(
      target, poll_until(target, request, std::chrono::seconds{options.seconds}, has_drained));
}

}  // namespace muster::cli
