// `muster calls`: who calls whom, as /v1/calls has it.

#include <algorithm>
#include <array>
#include <cstdio>
#include <string>
#include <vector>

#include <boost/json.hpp>

#include "cli/ask.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

namespace json = boost::json;
using Lines = std::vector<std::vector<std::string>>;

constexpr std::size_t kMostNodes = 3;  // named in one line
constexpr unsigned kNobody = 404;

std::string caller_text(const json::value& call) {
  const std::string kind = text(call, "kind");
  const std::string from = text(call, "from");
  if (kind == "edge") return "external client (ingress)";
  if (kind == "process") return from.empty() ? "unknown process" : from + " (process)";
  return kind == "address" ? from + " (address)" : from;
}

std::string nodes_text(const json::value& call) {
  const json::array& nodes = list(call, "nodes");
  std::string out;
  std::size_t named = 0;
  for (const json::value& node : nodes) {
    if (!node.is_string() || ++named > kMostNodes) break;
    out += (out.empty() ? "" : ", ") + std::string{node.get_string()};
  }
  const std::size_t rest = nodes.size() - std::min(nodes.size(), kMostNodes);
  return rest == 0 ? out : out + " and " + std::to_string(rest) + " more";
}

/// As precise as it is of use.
std::string rate_text(double rate) {
  std::array<char, 32> text{};
  const int digits = rate == 0 || rate >= 10 ? 0 : rate < 1 ? 2 : 1;
  std::snprintf(text.data(), text.size(), "%.*f", digits, rate);
  return text.data();
}

std::vector<std::string> line(std::string who, const json::value& call) {
  return {std::move(who), text(call, "to"), text(call, "open"),
          rate_text(number(call, "per_second")), nodes_text(call)};
}

bool holds(const json::array& all, const std::string& one) {
  for (const json::value& each : all) {
    if (each.is_string() && std::string_view{each.get_string()} == one) return true;
  }
  return false;
}

bool holds_any(const json::array& all, const json::array& some) {
  return std::ranges::any_of(some, [&all](const json::value& one) {
    return one.is_string() && holds(all, std::string{one.get_string()});
  });
}

std::string show_all(const json::value& answer) {
  Lines lines{{"CALLER", "TARGET", "VIP", "OPEN", "PER SECOND", "NODES"}};
  for (const json::value& call : list(answer, "calls")) {
    std::vector<std::string> one = line(caller_text(call), call);
    one.insert(one.begin() + 1, text(call, "apps"));
    lines.push_back(std::move(one));
  }
  return lines.size() == 1 ? "no active connections to any VIP\n" : table(lines);
}

std::string show_one(const json::value& answer) {
  const json::array& apps = list(answer, "apps");
  const std::string name = text(answer, "apps");
  Lines callers{{"CALLERS OF " + name, "VIP", "OPEN", "PER SECOND", "NODES"}};
  Lines called{{"DEPENDENCIES OF " + name, "VIP", "OPEN", "PER SECOND", "NODES"}};
  for (const json::value& call : list(answer, "calls")) {
    // An app that calls itself is on both sides.
    const bool is_theirs = holds(apps, text(call, "from"));
    if (is_theirs) called.push_back(line(text(call, "apps"), call));
    if (!is_theirs || holds_any(apps, list(call, "apps"))) {
      callers.push_back(line(caller_text(call), call));
    }
  }
  std::string page;
  for (const json::value& vip : list(answer, "vips")) {
    if (is_true(vip, "serves")) continue;
    page +=
        printable(text(vip, "vip")) +
        " has no healthy backend and refuses connections; refused connections are not shown\n\n";
  }
  page += callers.size() == 1 ? "no active VIP connections to " + printable(name) + '\n'
                              : table(callers);
  page += '\n';
  return page + (called.size() == 1 ? "no active VIP connections from " + printable(name) + '\n'
                                    : table(called));
}

/// Why there may be more than is shown; empty: there is not.
std::string missing(const json::value& answer) {
  std::string lines;
  for (const json::value& node : list(answer, "unheard")) {
    lines +=
        "incomplete: " + printable(text(node, "node")) + ' ' + printable(text(node, "why")) + '\n';
  }
  if (number(answer, "more") > 0) {
    lines += "incomplete: " + text(answer, "more") +
             " connections from the least busy callers are omitted\n";
  }
  return lines.empty() ? lines : '\n' + lines;
}

}  // namespace

int calls(const Target& target, const std::string& name) {
  const auto answer =
      ask_daemon(target, "/v1/calls" + (name.empty() ? "" : "?app=" + escaped(name)));
  if (!answer && answer.error().status == kNobody) return complain(answer.error().said);
  if (!answer) return complain(target, answer.error());
  if (target.json) {
    print_json(*answer);
  } else {
    print((name.empty() ? show_all(*answer) : show_one(*answer)) + missing(*answer));
  }
  return kGood;
}

}  // namespace muster::cli
