#include <algorithm>
#include <optional>
#include <random>
#include <set>

#include "api/status.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/show/backend_states.hpp"
#include "cli/show/find_vip.hpp"
#include "cli/table.hpp"
#include "cli/trace/container_path.hpp"
#include "cli/trace/packet_queues.hpp"
#include "cli/trace/probe.hpp"
#include "cli/trace/trace_report.hpp"
#include "cli/trace/trace_url.hpp"
#include "dns/core/query.hpp"
#include "dns/core/text.hpp"

namespace muster::cli {
namespace {

using api::BackendState;

constexpr std::size_t kMaxProbed = 16;  // backends called one by one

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

void check_connections(const Vip& vip, const std::vector<BackendState>& states, Verdict failed,
                       TraceReport& steps) {
  if (vip.protocol == Protocol::udp) {
    return steps.add(Verdict::unknown, "connect",
                     "skipped: UDP services cannot be tested with a generic probe");
  }
  std::vector<Endpoint> targets{vip.endpoint};
  for (const BackendState& row : states) {
    const auto endpoint = Endpoint::parse(row.endpoint);
    // Whether one that did not answer does by now is what people come to see.
    const bool tried = row.takes_connections() || row.state == "ejected";
    if (tried && endpoint && targets.size() <= kMaxProbed) targets.push_back(*endpoint);
  }
  const auto probes = connect_to(targets, kConnectLimit);
  for (std::size_t i = 1; i < probes.size(); ++i) {
    steps.check(probes[i].accepted, "backend", describe_connection(targets[i], probes[i]));
  }
  for (const std::string& rule :
       probes[0].accepted ? std::vector<std::string>{} : orphaned_queue_rules()) {
    steps.add(failed, "packets",
              "dropped by an NFQUEUE rule that has no listening process: " + rule);
  }
  steps.add(probes[0].accepted ? Verdict::good : failed, "connect",
            describe_connection(vip.endpoint, probes[0]));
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
  return address && ways.is_overlay_address(*address);
}

int trace_one(const Target& target, const TraceOptions& options, const api::Vip& vip,
              const std::string& driver, ContainerTracer& ways, TraceReport& steps) {
  const std::string label = label_of(vip);
  const auto response = ask_daemon(target, "/v1/tasks?vip=" + escaped(label));
  if (!response) return complain(target, response.error());
  const auto tasks = api::from_json<api::Tasks>(*response);
  const std::size_t declared = tasks.size();
  steps.check(
      declared > 0, "label",
      std::to_string(declared) + (declared == 1 ? " task declares " : " tasks declare ") + label);
  const auto states = backend_states(vip, tasks);
  const auto in = std::ranges::count_if(states, &BackendState::takes_connections);
  const std::string take =
      *vip.planned ? " backends would receive connections" : " backends receive connections";
  steps.check(in > 0 && !vip.quarantined, "vip",
              vip.address + ", " + std::to_string(in) + " of " + std::to_string(states.size()) +
                  take +
                  (in == static_cast<std::ptrdiff_t>(states.size())
                       ? ""
                       : "; for details run: muster vip " + label) +
                  (vip.quarantined ? "; the kernel rejected this VIP" : ""));
  const auto endpoint = Endpoint::parse(vip.address);
  if (!endpoint) return complain("the daemon returned no address for " + label);
  const Vip key{vip.protocol == "udp" ? Protocol::udp : Protocol::tcp, *endpoint};
  // Where nobody balances yet the way to the VIP may be another program's, or none.
  const Verdict failed = *vip.planned ? Verdict::unknown : Verdict::bad;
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
      states, steps);
  check_ways(ways, states, steps);
  check_connections(key, states, failed, steps);
  return kGood;
}

}  // namespace

int trace(const Target& target, const TraceOptions& options) {
  if (options.what.find("://") != std::string::npos) return trace_url(target, options.what);
  const auto response = ask_daemon(target, "/v1/vips");
  if (!response) return complain(target, response.error());
  const auto vips = api::from_json<api::Vips>(*response);
  const auto found = find_vips(vips, options.what);
  // Earlier releases have no networks.
  ContainerTracer ways{fetch_or_empty<api::Networks>(target, "/v1/networks")};
  if (found.empty() && is_container(ways, options.what)) {
    TraceReport steps{target.json};
    (void)check_daemon(target, steps);
    return trace_container(ways, options.what, steps);
  }
  if (found.empty()) return complain(why_no_vip(target, vips, options.what));
  std::set<std::string> labels;  // one VIP may have an address of each family, and a former one
  for (const api::Vip& vip : found) labels.insert(label_of(vip));
  if (labels.size() > 1) {
    return complain("\"" + options.what + "\" is ambiguous: it matches " + join(labels) +
                        "; specify one of them",
                    kUsage);
  }
  TraceReport steps{target.json};
  const std::string driver = check_daemon(target, steps);
  int done = kGood;
  for (const api::Vip& vip : found) {
    if (done == kGood) done = trace_one(target, options, vip, driver, ways, steps);
  }
  const int verdict = steps.finish();
  return done != kGood ? done : verdict;
}

}  // namespace muster::cli
