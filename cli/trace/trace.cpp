#include <algorithm>
#include <optional>
#include <random>
#include <set>

#include "api/status.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/show/diagnosis.hpp"
#include "cli/show/find_vip.hpp"
#include "cli/table.hpp"
#include "cli/trace/container_path.hpp"
#include "cli/trace/packet_queues.hpp"
#include "cli/trace/probe.hpp"
#include "cli/trace/trace_app.hpp"
#include "cli/trace/trace_policy.hpp"
#include "cli/trace/trace_report.hpp"
#include "cli/trace/trace_url.hpp"
#include "dns/core/query.hpp"
#include "dns/core/text.hpp"

namespace muster::cli {
namespace {

using api::BackendState;

constexpr std::size_t kMaxTracedVips = 4;  // addresses of one app

// This node's own connections pass no such chain, so what is found is no verdict on them.
void check_firewall(const api::Strings& chains, TraceReport& steps) {
  if (chains.empty()) return;
  steps.add(
      Verdict::unknown, "firewall",
      join(chains) +
          " drops forwarded packets by default, so containers with their own IP address may not "
          "reach VIPs; set lb.forward_accept = true, or add the rule that `muster check` suggests");
}

// Returns the driver that the daemon balances with; "off": none.
std::string check_daemon(const Target& target, TraceReport& steps) {
  const auto response = ask_daemon(target, "/v1/status");
  if (!response) {
    steps.add(Verdict::bad, "daemon", response.error().line);
    return "off";
  }
  const auto status = api::from_json<api::Status>(*response);
  const std::string age = span(status.observation.last_event_seconds);
  const std::string state = age.empty() ? "" : ", last Mesos update " + age + " ago";
  if (status.ready) {
    steps.add(Verdict::good, "daemon", "ready" + state);
  } else {
    steps.add(Verdict::bad, "daemon", "not ready: " + join(status.not_ready) + state);
  }
  for (const api::Problem& problem : status.problems) {
    const bool is_ingress = problem.kind == "edge" || problem.kind == "certificates";
    const bool fails = problem.kind == "state_old" || (problem.level == "bad" && !is_ingress);
    steps.add(fails ? Verdict::bad : Verdict::warning, "daemon", problem.text);
  }
  check_firewall(*status.lb.dropping, steps);
  return status.lb.driver.empty() ? "off" : status.lb.driver;
}

// The addresses that the daemon's DNS server gives, as dig would print them.
void check_name(const Target& target, const std::string& name, const Endpoint& vip, Verdict failed,
                TraceReport& steps) {
  const auto server = dns_server_of(target.daemon);
  if (!server)
    return steps.add(Verdict::unknown, "name", "skipped: the daemon's DNS server is disabled");
  const std::string expected = vip.address.to_string();
  const auto wire = dns::Name::parse(name);
  if (!wire) return steps.add(Verdict::bad, "name", name + " is not a domain name");
  dns::QueryOptions query;
  query.id = static_cast<std::uint16_t>(std::random_device{}());
  const auto type = vip.address.is_v4() ? dns::type::kA : dns::type::kAaaa;
  const auto reply = ask_dns(*server, dns::make_query(*wire, type, query));
  const std::string from = " (server " + to_string(*server) + ')';
  if (!reply) {
    return steps.add(Verdict::bad, "name",
                     "no response from " + to_string(*server) + ": " + reply.error().message());
  }
  const bool right = dns::reply_text(*reply).find(expected + '\n') != std::string::npos;
  steps.check(right, "name",
              name + (right ? " resolves to " : " does not resolve to ") + expected + from);
  const auto system = system_resolve(name);
  if (std::ranges::find(system, vip.address) != system.end()) {
    return steps.add(Verdict::good, "resolver", "the system resolver returns the same address");
  }
  steps.add(failed, "resolver",
            "the system resolver " +
                (system.empty() ? std::string{"cannot resolve the name"}
                                : "returns " + system.front().to_string()) +
                "; run `muster resolv check` to see whether it uses muster");
}

void check_route(const Endpoint& vip, Verdict failed, TraceReport& steps) {
  const Probe route = route_to(vip);
  if (!route.accepted) {
    return steps.add(failed, "route",
                     "no route to " + vip.address.to_string() + ": " + route.error +
                         "; check the lb line of `muster status`");
  }
  const auto source = IpAddress::parse(route.source);
  if (source && source->is_loopback()) {
    return steps.add(
        failed, "route",
        "to " + vip.address.to_string() + " from " + route.source +
            ": backends cannot reply to a loopback source address; check node.address");
  }
  if (source == vip.address) {
    return steps.add(failed, "route",
                     "to " + vip.address.to_string() +
                         " uses the VIP as its source address, so remote backends cannot reply; "
                         "look for a conflicting address or route (ip route show table local " +
                         vip.address.to_string() + ")");
  }
  steps.add(Verdict::good, "route", "to " + vip.address.to_string() + " from " + route.source);
}

void check_kernel(const KernelView& view, const std::vector<BackendState>& states,
                  TraceReport& steps) {
  if (!view.problem.empty()) return steps.add(Verdict::unknown, "kernel", view.problem);
  std::set<std::string> there;
  for (const Endpoint& backend : view.backends) there.insert(to_string(backend));
  std::set<std::string> wanted;
  for (const BackendState& row : states) {
    if (row.takes_connections()) wanted.insert(row.endpoint);
  }
  if (there == wanted && view.balanced == !wanted.empty()) {
    return steps.add(Verdict::good, "kernel",
                     wanted.empty() ? "refuses connections, as expected for a VIP without backends"
                                    : "balances across " + plural(wanted.size(), "backend"));
  }
  std::string differs = view.balanced ? "" : "no load balancing rule for this VIP";
  for (const std::string& backend : wanted) {
    if (!there.contains(backend))
      differs += (differs.empty() ? "" : "; ") + backend + " is missing";
  }
  for (const std::string& backend : there) {
    if (!wanted.contains(backend))
      differs += (differs.empty() ? "" : "; ") + backend + " should not be present";
  }
  steps.add(Verdict::bad, "kernel", differs + "; the daemon repairs this within 30 s");
}

void report_probes(const std::vector<BackendState>& states, TraceReport& steps) {
  for (const BackendState& row : states) {
    if (row.probe.empty()) continue;
    steps.check(row.probe == "accepts connections", "backend", row.endpoint + ' ' + row.probe);
  }
}

void check_connection(const Vip& vip, Verdict failed, TraceReport& steps) {
  if (vip.protocol == Protocol::udp) {
    return steps.add(Verdict::unknown, "connect",
                     "skipped: UDP services cannot be tested with a generic probe");
  }
  const Probe probe = connect_to({vip.endpoint}, kConnectLimit).front();
  for (const std::string& rule :
       probe.accepted ? std::vector<std::string>{} : orphaned_queue_rules()) {
    steps.add(failed, "packets",
              "dropped by an NFQUEUE rule that has no listening process: " + rule);
  }
  steps.add(probe.accepted ? Verdict::good : failed, "connect",
            describe_connection(vip.endpoint, probe));
}

/// Whether backends in containers are reached at all.
void check_ways(ContainerTracer& ways, const std::vector<BackendState>& states,
                TraceReport& steps) {
  for (const BackendState& row : states) {
    const auto endpoint = Endpoint::parse(row.endpoint);
    if (row.takes_connections() && endpoint) ways.trace(endpoint->address, steps);
  }
}

/// With a port or without.
bool is_container(const ContainerTracer& ways, const std::string& what) {
  const auto endpoint = Endpoint::parse(what);
  const auto address = endpoint ? std::optional{endpoint->address} : IpAddress::parse(what);
  return address && ways.is_container_address(*address);
}

/// Follows a connection from this node to one address of a VIP. `denied` is the verdict if network
/// policy does not admit this node.
void trace_path(const Target& target, const TraceOptions& options, const api::VipReport& vip,
                Verdict denied, const std::string& driver, ContainerTracer& ways,
                TraceReport& steps) {
  const auto endpoint = Endpoint::parse(vip.address);
  if (!endpoint) return steps.add(Verdict::bad, "vip", vip.label + " has no address");
  const Vip key{vip.protocol == "udp" ? Protocol::udp : Protocol::tcp, *endpoint};
  // Where nobody balances yet the way to the VIP may be another program's, or none.
  const Verdict failed = vip.planned ? Verdict::unknown : Verdict::bad;
  const std::string whole = vip.vip;
  if (whole != vip.address)
    check_name(target, whole.substr(0, whole.rfind(':')), *endpoint, failed, steps);
  check_route(*endpoint, failed, steps);
  check_kernel(
      driver == "off"
          ? KernelView{.balanced = false,
                       .backends = {},
                       .problem = "skipped: load balancing is off on this node (lb.enabled)"}
          : options.kernel(key, driver),
      vip.backends, steps);
  check_ways(ways, vip.backends, steps);
  report_probes(vip.backends, steps);
  api::Strings backends;
  for (const BackendState& row : vip.backends) {
    if (vip.has_group && row.takes_connections()) backends.push_back(row.endpoint);
  }
  if (check_node_policy(target, backends, vip.protocol, denied, steps)) return;
  check_connection(key, failed, steps);
}

int trace_app(const Target& target, const TraceOptions& options, const api::App& app,
              ContainerTracer& ways) {
  TraceReport steps{target.json};
  const std::string driver = check_daemon(target, steps);
  report_app(app, steps);
  for (std::size_t i = 0; i < std::min(app.vips.size(), kMaxTracedVips); ++i) {
    trace_path(target, options, app.vips[i], Verdict::unknown, driver, ways, steps);
  }
  return steps.finish();
}

int trace_vips(const Target& target, const TraceOptions& options, const api::Vips& vips,
               ContainerTracer& ways) {
  std::set<std::string> labels;  // one VIP may have an address of each family, and a former one
  for (const api::Vip& vip : vips) labels.insert(label_of(vip));
  if (labels.size() > 1) {
    return complain("\"" + options.what + "\" is ambiguous: it matches " + join(labels) +
                        "; specify one of them",
                    kUsage);
  }
  TraceReport steps{target.json};
  const std::string driver = check_daemon(target, steps);
  const auto reports = fetch_reports(target, vips, true);
  if (!reports) return complain(target, reports.error());
  for (const api::VipReport& vip : *reports) {
    steps.add(
        Verdict::good, "label",
        vip.label + " is declared by " + (vip.apps.empty() ? "[[vip]]" : some_of(vip.apps, 3)));
    steps.add_diagnosis(
        "vip", vip.address, vip.status,
        describe_usable(vip.usable, vip.total, "backend") + (vip.planned ? " (planned only)" : ""));
    trace_path(target, options, vip, Verdict::bad, driver, ways, steps);
  }
  return steps.finish();
}

}  // namespace

int trace(const Target& target, const TraceOptions& options) {
  const std::string& what = options.what;
  if (what.find("://") != std::string::npos) return trace_url(target, what);
  // Earlier releases have no networks.
  ContainerTracer ways{fetch_or_empty<api::Networks>(target, "/v1/networks")};
  std::string unknown_app;
  if (what.starts_with('/') && what.find(':') == std::string::npos) {
    const auto app = fetch_app(target, what, true);
    if (app) return trace_app(target, options, *app, ways);
    if (app.error().status == kHttpNotFound) unknown_app = app.error().line;
  }
  const auto response = ask_daemon(target, "/v1/vips");
  if (!response) return complain(target, response.error());
  const auto vips = api::from_json<api::Vips>(*response);
  const auto found = find_vips(vips, what);
  if (!found.empty()) return trace_vips(target, options, found, ways);
  if (is_container(ways, what)) {
    TraceReport steps{target.json};
    (void)check_daemon(target, steps);
    if (Endpoint::parse(what) && check_node_policy(target, {what}, "tcp", Verdict::bad, steps)) {
      return steps.finish();
    }
    return trace_container(target, ways, what, steps);
  }
  return complain(unknown_app.empty() ? why_no_vip(target, vips, what) : unknown_app);
}

}  // namespace muster::cli
