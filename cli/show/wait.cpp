// Commands for deploy scripts: they end when something has come about on all nodes, or say which
// ones lack it.

#include <algorithm>
#include <thread>

#include <boost/json.hpp>

#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/http_client.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

namespace json = boost::json;

constexpr Duration kAskAgain{1'000};
constexpr std::size_t kMostNamed = 10;
constexpr unsigned kNoSuchTask = 404;
/// The last request gets at least this long, so that `--timeout 0` still checks once.
constexpr Duration kMinRequestTime{1'000};
/// After the deadline has cut off a request, /healthz shows whether the daemon responds at all.
constexpr Duration kLivenessTimeout{500};

/// Asks until `is_good`, or until the time is over. A daemon that has answered once may be starting
/// anew: it is asked on.
struct Waited {
  bool good = false;
  json::value last;     // null: there never was an answer
  std::string trouble;  // why there is none now
  unsigned status = 0;  // of HTTP, for that
  double seconds = 0;
};
Waited wait_for(const Target& target, const std::string& path, Duration limit,
                bool (*is_good)(const json::value&)) {
  Waited out;
  const TimePoint began = Clock::now();
  for (;;) {
    const auto remaining = std::chrono::ceil<Duration>(began + limit - Clock::now());
    auto answer = ask_daemon(target, path, std::clamp(remaining, kMinRequestTime, kAnswerLimit));
    const Duration took = std::chrono::duration_cast<Duration>(Clock::now() - began);
    out.seconds = std::chrono::duration<double>(took).count();
    if (answer) {
      out.last = std::move(*answer);
      out.trouble.clear();
      out.good = is_good(out.last);
    } else if (answer.error().status == 0 && took >= limit &&
               http_get(target.daemon, "/healthz", kLivenessTimeout)) {
      // The daemon is still waiting for other nodes, so this is an ordinary timeout.
      if (out.last.is_null()) out.last = {{"why", "other nodes have not responded"}, {"open", 0}};
      out.trouble.clear();
    } else {
      out.trouble = answer.error().line;
      out.status = answer.error().status;
    }
    const bool hopeless =
        !answer && (out.last.is_null() || (out.status >= 400 && out.status < 500));
    if (out.good || hopeless || took + kAskAgain > limit) return out;
    std::this_thread::sleep_for(kAskAgain);
  }
}

/// `10.0.0.3 does not have it yet; 10.0.0.4 does not answer; and 3 more`
std::string nodes_with_reasons(const json::value& answer) {
  std::string line;
  std::size_t named = 0;
  std::size_t more = 0;
  for (const json::value& node : list(answer, "nodes")) {
    const std::string why = text(node, "why");
    if (why.empty()) continue;
    if (++named > kMostNamed) {
      ++more;
      continue;
    }
    line += (line.empty() ? "" : "; ") + text(node, "address") + ' ' + why;
  }
  return line + (more > 0 ? "; and " + std::to_string(more) + " more" : "");
}

std::string within(const WaitOptions& options) {
  return " (timed out after " + span(static_cast<double>(options.seconds)) + ')';
}

bool has_arrived(const json::value& answer) {
  return is_true(answer, "arrived");
}

bool has_drained(const json::value& answer) {
  return is_true(answer, "complete") && number(answer, "open") == 0;
}

}  // namespace

int wait(const Target& target, const WaitOptions& options) {
  std::string path = "/v1/arrived?app=" + escaped(options.what.front());
  if (options.instances) path += "&instances=" + std::to_string(*options.instances);
  if (options.since > 0) path += "&since=" + std::to_string(options.since);
  if (!options.framework.empty()) path += "&framework=" + escaped(options.framework);
  const Waited found = wait_for(target, path, std::chrono::seconds{options.seconds}, has_arrived);
  if (!found.trouble.empty()) return complain(found.trouble);
  if (target.json) print_json(found.last);
  const std::string app = text(found.last, "app");
  if (found.good) {
    if (!target.json) {
      print(printable(app) + ": " + plural(text(found.last, "tasks"), "task") + ", ready on " +
            plural(std::to_string(list(found.last, "nodes").size()), "node") + " after " +
            span(found.seconds) + '\n');
    }
    return kGood;
  }
  const std::string nodes = nodes_with_reasons(found.last);
  if (!nodes.empty())
    return complain(app + " is not ready on all nodes" + within(options) + ": " + nodes, kTrouble);
  const bool unknown = text(found.last, "tasks") == "0" && options.instances != 0U;
  return complain(text(found.last, "why") + within(options), unknown ? kFailed : kTrouble);
}

int drained(const Target& target, const WaitOptions& options) {
  std::string ids;
  for (const std::string& id : options.what) ids += (ids.empty() ? "" : ",") + id;
  const Waited found = wait_for(target, "/v1/connections?task=" + escaped(ids),
                                std::chrono::seconds{options.seconds}, has_drained);
  if (found.status == kNoSuchTask && !found.trouble.empty()) {
    return complain(
        found.trouble.substr(std::min(found.trouble.find("404: ") + 5, found.trouble.size())));
  }
  if (!found.trouble.empty()) return complain(found.trouble);
  if (target.json) print_json(found.last);
  const json::array& receiving = list(found.last, "receiving");
  for (const json::value& task : receiving) {
    complain(text(task, "task") + " still receives new connections: " + text(task, "why"));
  }
  if (found.good) {
    const char* const outcome = receiving.empty() ? "drained after " : "no open connections after ";
    if (!target.json) print(outcome + span(found.seconds) + '\n');
    return kGood;
  }
  std::string left;
  for (const json::value& node : list(found.last, "nodes")) {
    const std::string why = text(node, "why");
    left += (left.empty() ? "" : "; ") + text(node, "address") + ' ' +
            (why.empty() ? "has " + text(node, "open") : why);
  }
  const std::string open = text(found.last, "open");
  return complain(
      (open == "0" ? "connections may still be open" : plural(open, "connection") + " still open") +
          " after " + span(found.seconds) + (left.empty() ? "" : ": " + left),
      kTrouble);
}

int connectivity(const Target& target) {
  constexpr Duration kPatience{20'000};  // what every node tries takes some seconds
  const auto answer = ask_daemon(target, "/v1/connectivity", kPatience);
  if (!answer) return complain(target, answer.error());
  const json::array& failed = list(*answer, "failed");
  if (target.json) {
    print_json(*answer);
  } else if (!failed.empty()) {
    std::vector<std::vector<std::string>> rows{{"FROM", "TO", "CHECK", "ERROR", "FIX"}};
    for (const json::value& one : failed) {
      rows.push_back({text(one, "from"), text(one, "to"), text(one, "what"), text(one, "why"),
                      text(one, "remedy")});
    }
    print(table(rows));
  } else {
    const std::string vip = text(*answer, "vip");
    // Of very many nodes each tries some; an earlier release does not say so.
    const bool all =
        number(*answer, "tries") == 0 || number(*answer, "nodes") <= number(*answer, "tries") + 1;
    print(plural(text(*answer, "nodes"), "node") + ": each reaches " +
          (all ? "every other node" : text(*answer, "tries") + " others") + " over UDP and TCP" +
          (vip.empty() ? "; no VIP available to test" : ", and " + printable(vip) + " by name") +
          '\n');
  }
  return failed.empty() ? kGood : kTrouble;
}

}  // namespace muster::cli
