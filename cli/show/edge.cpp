#include <boost/json.hpp>

#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/show/edge_response.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

namespace json = boost::json;

std::string show_apps(const json::value& edge) {
  if (list(edge, "apps").empty()) return "no running app matches edge.groups\n";
  std::vector<std::vector<std::string>> rows{
      {"ROUTES", "APP", "INSTANCES", "REQUESTS", "5XX", "STATE"}};
  for (const json::value& app : list(edge, "apps")) {
    const json::value* responses = at(app, "responses");
    const std::string failed = responses == nullptr ? "" : text(*responses, "5xx");
    const std::string percent = text(app, "canary_percent");
    const std::string canary = percent.empty() ? "" : " (" + percent + "% canary)";
    rows.push_back({with_commas(describe_routes(app)), text(app, "app") + canary,
                    std::to_string(count_serving(app)) + " of " +
                        std::to_string(list(app, "instances").size()),
                    text(app, "sessions"), failed, describe_app_state(app)});
  }
  return table(rows);
}

std::string show_certificates(const json::value& edge) {
  const json::value* const certificates = at(edge, "certificates");
  if (certificates == nullptr || list(*certificates, "served").empty()) return {};
  std::vector<std::vector<std::string>> rows{{"CERTIFICATE", "HOSTS", "EXPIRES"}};
  for (const json::value& one : list(*certificates, "served")) {
    rows.push_back({text(one, "file"), text(one, "hosts"), text(one, "ends")});
  }
  return '\n' + table(rows);
}

/// Any part of a message may come from a label, so each line is made printable as a whole.
std::string show_edge_problems(const json::value& edge) {
  std::string out;
  const auto add = [&out](const std::string& line) { out += printable(line) + '\n'; };
  if (const json::value* const certificates = at(edge, "certificates")) {
    for (const json::value& one : list(*certificates, "refused")) {
      add(text(one, "file") + " is ignored: " + text(one, "why"));
    }
  }
  for (const json::value& one : list(edge, "shadowed")) {
    add(text(one, "app") + " receives no requests for " + text(one, "what") + ": " +
        text(one, "goes_to") + " takes precedence");
  }
  for (const json::value& one : list(edge, "problems")) {
    const std::string app = text(one, "app");
    add((app.empty() ? "" : app + ": ") + text(one, "label") + ' ' + text(one, "what"));
  }
  return out;
}

}  // namespace

int edge(const Target& target) {
  const auto edge = ask_daemon(target, "/v1/edge");
  if (!edge) return report_edge_error(target, edge.error());
  const json::value* haproxy = at(*edge, "haproxy");
  const bool good = haproxy != nullptr && is_true(*haproxy, "answers");
  const std::string error = haproxy == nullptr ? "" : text(*haproxy, "last_error");
  if (target.json) {
    print_json(*edge);
  } else {
    const std::string problems = show_edge_problems(*edge);
    print((error.empty() ? "" : printable(error) + "\n\n") + show_apps(*edge) +
          show_certificates(*edge) + (problems.empty() ? "" : '\n' + problems));
  }
  return good && error.empty() ? kGood : kTrouble;
}

}  // namespace muster::cli
