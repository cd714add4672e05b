#include <algorithm>

#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/show/diagnosis.hpp"
#include "cli/show/edge_response.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

std::string describe_route_state(const api::EdgeApp& app) {
  if (app.status.is_ok()) return "good";
  const bool has_last_resort = std::ranges::any_of(app.instances, &api::EdgeInstance::last_resort);
  return reason_words(app.status.reason) + (has_last_resort ? " (last resort)" : "");
}

/// Explains the routes that fail. HAProxy's own failure is shown only once.
std::string show_failed_routes(const api::Edge& ingress) {
  std::string out;
  for (const api::EdgeApp& app : ingress.apps) {
    if (!app.status.has_failed() || !ingress.haproxy.answers) continue;
    out += '\n' + printable(app.app) + '\n' + show_diagnosis(app.status, "  ");
  }
  return out;
}

std::string show_apps(const std::vector<api::EdgeApp>& apps) {
  if (apps.empty()) return "no running app matches edge.groups\n";
  Rows rows{{"ROUTES", "APP", "INSTANCES", "REQUESTS", "5XX", "STATE"}};
  for (const api::EdgeApp& app : apps) {
    const auto errors = app.responses.find("5xx");
    const std::string canary =
        app.canary_percent ? " (" + std::to_string(*app.canary_percent) + "% canary)" : "";
    rows.push_back({join(app.routes), app.app + canary,
                    std::to_string(app.usable) + " of " + std::to_string(app.instances.size()),
                    std::to_string(app.sessions),
                    errors == app.responses.end() ? "" : std::to_string(errors->second),
                    describe_route_state(app)});
  }
  return table(rows);
}

std::string show_certificates(const api::Certificates& certificates) {
  Rows rows{{"CERTIFICATE", "HOSTS", "EXPIRES"}};
  for (const api::Certificate& certificate : certificates.served) {
    rows.push_back({certificate.file, join(certificate.hosts), certificate.ends});
  }
  std::string out = certificates.served.empty() ? "" : '\n' + table(rows);
  rows = {{"FILE", "USE"}};
  for (const auto& [file, why] : certificates.unused) rows.push_back({file, why});
  return certificates.unused.empty() ? out : out + '\n' + table(rows);
}

/// Any part of a message may come from a label, so each line is made printable as a whole.
std::string show_edge_problems(const api::Edge& ingress) {
  std::string out;
  const auto add = [&out](const std::string& line) { out += printable(line) + '\n'; };
  for (const api::RejectedCertificate& certificate : ingress.certificates.refused) {
    add(certificate.file + " is ignored: " + certificate.why);
  }
  for (const api::ShadowedRoute& route : ingress.shadowed) {
    if (route.role == "displaced") {
      add(route.goes_to + " serves " + route.what + " until " + route.app +
          " has a usable instance");
    } else if (route.intended) {
      add(route.app + " is the standby of " + route.goes_to + " for " + route.what);
    } else {
      add(route.app + " receives no requests for " + route.what + ": " + route.goes_to +
          " takes precedence");
    }
  }
  for (const api::RouteOverride& route : ingress.overrides) {
    add(route.label + " of " + route.by + " also applies to " + route.app +
        ", because their routes overlap");
  }
  if (ingress.internal_ports.has_value()) {
    add("service ports that accept only edge.internal_networks, unless a PORT label opens them: " +
        join(*ingress.internal_ports, ", ",
             [](std::uint64_t port) { return std::to_string(port); }));
  }
  for (const api::EdgeProblem& problem : ingress.problems) {
    add((problem.app.empty() ? "" : problem.app + ": ") + problem.label + ' ' + problem.what);
  }
  return out.empty() ? out : '\n' + out;
}

}  // namespace

int edge(const Target& target) {
  const auto response = ask_daemon(target, "/v1/edge");
  if (!response) return report_edge_error(target, response.error());
  const auto ingress = api::from_json<api::Edge>(*response);
  const std::string& error = ingress.haproxy.last_error;
  if (target.json) {
    print_json(*response);
  } else {
    print((error.empty() ? "" : printable(error) + "\n\n") + show_apps(ingress.apps) +
          show_failed_routes(ingress) + show_certificates(ingress.certificates) +
          show_edge_problems(ingress));
  }
  const auto has_failed = [](const api::EdgeApp& app) { return app.status.has_failed(); };
  const bool serves = ingress.haproxy.answers && std::ranges::none_of(ingress.apps, has_failed);
  return serves && error.empty() ? kGood : kTrouble;
}

}  // namespace muster::cli
