#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <random>
#include <set>

#include "api/status.hpp"
#include "base/id.hpp"
#include "base/io/local_addresses.hpp"
#include "base/text.hpp"
#include "base/vip_query.hpp"
#include "cli/ask.hpp"
#include "cli/show/diagnosis.hpp"
#include "cli/show/find_vip.hpp"
#include "cli/show/return_mode.hpp"
#include "cli/table.hpp"
#include "cli/trace/container_path.hpp"
#include "cli/trace/probe.hpp"
#include "cli/trace/trace_app.hpp"
#include "cli/trace/trace_host.hpp"
#include "cli/trace/trace_node.hpp"
#include "cli/trace/trace_policy.hpp"
#include "cli/trace/trace_report.hpp"
#include "cli/trace/trace_url.hpp"
#include "dns/core/query.hpp"
#include "dns/core/text.hpp"

namespace muster::cli {
namespace {

using api::BackendState;
/// Returns an error message. It is called only on failure, because suggestions need all VIPs.
using ErrorText = std::function<std::string()>;

constexpr std::size_t kMaxTracedVips = 4;  // addresses of one app
constexpr std::size_t kMaxRequests = 16;   // to the backends of a VIP, or to edge nodes

bool is_url(const std::string& text) {
  return text.find("://") != std::string::npos;
}

/// Starts a trace to a VIP. Returns the daemon's driver, or "off".
std::string check_daemon(const Target& target, Traffic traffic, TraceReport& steps) {
  const api::Status status = check_node(target, traffic, steps);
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

void report_probes(const api::VipReport& vip, TraceReport& steps) {
  api::Strings untested;
  for (const BackendState& row : vip.backends) {
    if (!row.probe.empty()) {
      steps.check(*row.probe_passed, "backend", row.endpoint + ' ' + row.probe);
    } else if (row.takes_connections() || row.state == "ejected") {
      untested.push_back(row.endpoint);
    }
  }
  if (untested.empty() || vip.planned || vip.protocol != "tcp") return;
  steps.add(Verdict::unknown, "backend",
            some_of(untested, 3) +
                " not tested: the daemon reached its limit of probes, or could not open a socket");
}

/// `states` is empty unless the destination is a VIP with backends.
void check_connection(const Vip& vip, const std::vector<BackendState>& states, Verdict failed,
                      TraceReport& steps) {
  if (vip.protocol == Protocol::udp) {
    steps.skip("whether the app responds to datagrams");
    return steps.add(Verdict::unknown, "connect",
                     "skipped: UDP services cannot be tested with a generic probe");
  }
  const Probe probe = connect_to({vip.endpoint}, kConnectLimit).front();
  std::vector<Endpoint> backends;
  for (const BackendState& row : states) {
    const auto endpoint = Endpoint::parse(row.endpoint);
    if (row.takes_connections() && endpoint) backends.push_back(*endpoint);
  }
  if (states.empty()) backends = {vip.endpoint};
  if (!probe.accepted) advise_on_firewall(vip.endpoint, backends, steps);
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

/// Sends the URL's request to each backend, and then to the VIP. Without a URL, adds a hint.
void check_vip_requests(const api::VipReport& vip, const Endpoint& address,
                        const std::optional<Url>& url, TraceReport& steps) {
  if (vip.protocol != "tcp") return;
  if (!url) return steps.skip("requests (for HTTP, run: muster trace http://" + vip.vip + "/)");
  std::vector<Endpoint> backends;
  for (const BackendState& row : vip.backends) {
    const auto endpoint = Endpoint::parse(row.endpoint);
    if (row.takes_connections() && endpoint) backends.push_back(*endpoint);
  }
  if (backends.size() > kMaxRequests) {
    steps.skip(plural(backends.size() - kMaxRequests, "further backend"));
    backends.erase(backends.begin() + kMaxRequests, backends.end());
  }
  check_requests(backends, *url, "request", steps);
  check_requests({address}, *url, "answer", steps);
}

/// Masquerading still serves the clients, so it only warns. It is normal for an IPv6 address
/// without IPv6 clients.
void report_return_mode(const api::VipReport& vip, TraceReport& steps) {
  if (!vip.direct_return.has_value()) return;
  const api::DirectReturn& mode = *vip.direct_return;
  const Verdict otherwise = *mode.reason == "ipv6" ? Verdict::unknown : Verdict::warning;
  steps.add(mode.is_direct() ? Verdict::good : otherwise, "outside",
            vip.address + " uses " + describe_return_mode(mode));
  if (mode.is_direct()) steps.skip("the tunnel between other nodes (run: muster connectivity)");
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
  report_return_mode(vip, steps);
  check_ways(ways, vip.backends, steps);
  report_probes(vip, steps);
  api::Strings backends;
  for (const BackendState& row : vip.backends) {
    if (vip.has_group && row.takes_connections()) backends.push_back(row.endpoint);
  }
  if (check_node_policy(target, backends, vip.protocol, denied, steps)) return;
  check_connection(key, vip.backends, failed, steps);
  check_vip_requests(vip, *endpoint, is_url(options.what) ? parse_url(options.what) : std::nullopt,
                     steps);
}

int trace_app(const Target& target, const TraceOptions& options, const api::App& app,
              ContainerTracer& ways) {
  TraceReport steps{target.json};
  const std::string driver =
      check_daemon(target, app.routes.empty() ? Traffic::vip : Traffic::vip_and_ingress, steps);
  report_app(app, steps);
  if (!app.routes.empty()) steps.skip("requests through the ingress (trace their URL)");
  if (app.vips.size() > kMaxTracedVips) steps.skip("further VIPs");
  for (std::size_t i = 0; i < std::min(app.vips.size(), kMaxTracedVips); ++i) {
    trace_path(target, options, app.vips[i], Verdict::unknown, driver, ways, steps);
  }
  return steps.finish();
}

void report_declarations(const api::VipReport& vip, TraceReport& steps) {
  api::Strings owners;
  if (!vip.apps.empty()) owners.push_back(some_of(vip.apps, 3));
  if (vip.has_entry.has_value() || owners.empty()) owners.emplace_back("[[vip]]");
  steps.add(Verdict::good, "label", vip.label + " is declared by " + join(owners, " and by "));
  std::map<std::string, std::vector<const BackendState*>> by_source;
  for (const BackendState& row : vip.backends) {
    if (row.source.has_value()) by_source[*row.source].push_back(&row);
  }
  for (const auto& [source, rows] : by_source) {
    const bool has_records = rows.front()->reason != "no_records";
    steps.add(has_records ? Verdict::good : Verdict::warning, "source",
              source + (has_records ? " has " : " has no records, and last had ") +
                  plural(rows.size(), "backend"));
  }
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
  const std::string driver = check_daemon(target, Traffic::vip, steps);
  const auto reports = fetch_reports(target, vips, true);
  if (!reports) return complain(target, reports.error());
  for (const api::VipReport& vip : *reports) {
    report_declarations(vip, steps);
    steps.add_diagnosis(
        "vip", vip.address, vip.status,
        describe_usable(vip.usable, vip.total, "backend") + (vip.planned ? " (planned only)" : ""));
    trace_path(target, options, vip, Verdict::bad, driver, ways, steps);
  }
  return steps.finish();
}

/// Sends a request for an app's virtual host to the edge nodes that route it.
int trace_virtual_host(const Target& target, const api::App& app, const Url& url) {
  TraceReport steps{target.json};
  check_node(target, Traffic::other, steps);
  report_app(app, steps);
  std::set<Endpoint> edges;
  for (const api::AppRoute& route : app.routes) {
    for (const std::string& node : route.nodes) {
      const auto address = IpAddress::parse(node);
      if (address && edges.size() < kMaxRequests) edges.insert({*address, url.port});
    }
  }
  check_requests({edges.begin(), edges.end()}, url, "answer", steps);
  steps.skip("the path's route and each instance's response (run this command on an edge node)");
  return steps.finish();
}

/// Returns the task that has this port on its host. Prefers a task that is in service.
std::optional<api::Task> find_task(const Target& target, const Endpoint& endpoint) {
  const auto declares = [text = to_string(endpoint)](const api::TaskPort& port) {
    return std::ranges::count(port.endpoints, text) > 0;
  };
  std::optional<api::Task> found;
  for (api::Task& task : fetch_or_empty<api::Tasks>(
           target, "/v1/tasks?node=" + escaped(endpoint.address.to_string()))) {
    if (std::ranges::any_of(task.ports, declares) && (!found || task.reason == "ok")) found = task;
  }
  return found;
}

/// Traces a task, a container or an external server. `unknown` is the error if it is none of them.
int trace_server(const Target& target, const Url& url, bool sends_request, ContainerTracer& ways,
                 const ErrorText& unknown) {
  const bool has_port = sends_request || url.has_port;
  const auto literal = IpAddress::parse(trim(url.host, "[]"));
  // Any other address is probably a mistyped VIP, or is meant for this node's ingress.
  if (literal && !ways.is_container_address(*literal) && !find_task(target, {*literal, url.port}) &&
      (!sends_request || literal->is_loopback() ||
       std::ranges::count(local_addresses(), *literal) > 0)) {
    return complain(unknown());
  }
  TraceReport steps{target.json};
  check_node(target, Traffic::other, steps);
  const auto address = check_lookup(target, url.host, steps);
  if (!address) {
    steps.finish();
    if (!sends_request) return complain(unknown());
    return complain("cannot resolve " + url.host + ". If it is an ingress host: " + unknown());
  }
  const Endpoint server{*address, url.port};
  if (has_port && check_node_policy(target, {to_string(server)}, "tcp", Verdict::bad, steps)) {
    return steps.finish();
  }
  if (const auto task = has_port ? find_task(target, server) : std::nullopt) {
    steps.add(Verdict::good, "task", to_string(server) + " belongs to " + task->id);
    if (const auto app = fetch_app(target, task->app, true)) report_app_status(*app, steps);
  }
  if (ways.is_container_address(*address)) check_container(target, ways, *address, steps);
  const Probe route = route_to(server);
  steps.check(route.accepted, "route",
              route.accepted ? "to " + address->to_string() + " from " + route.source
                             : "no route to " + address->to_string() + ": " + route.error);
  if (has_port) {
    check_connection({Protocol::tcp, server}, {}, Verdict::bad, steps);
  } else {
    steps.add(Verdict::unknown, "connect",
              "skipped: no port given; use " + url.host + ":PORT to test a connection");
  }
  if (sends_request) {
    check_requests({server}, url, "answer", steps);
  } else {
    steps.skip("requests (for HTTP, trace the URL)");
  }
  return steps.finish();
}

/// Traces a URL or a host that is not a VIP. `no_vip` explains that, unless it is a URL.
int trace_host(const Target& target, const Url& url, bool sends_request, ContainerTracer& ways,
               const ErrorText& no_vip) {
  const bool is_address = IpAddress::parse(trim(url.host, "[]")).has_value();
  const api::App owner = is_address ? api::App{} : fetch_host_owner(target, url.host);
  // A bare host name is for the ingress only if an app declares it.
  if (!sends_request && owner.app.empty()) return trace_server(target, url, false, ways, no_vip);
  const auto traced = trace_route(target, url);
  if (traced) return *traced;
  if (!owner.app.empty()) return trace_virtual_host(target, owner, url);
  return trace_server(target, url, true, ways, [&traced] { return traced.error(); });
}

/// Returns the failing app that declared this VIP before its tasks ended, or an empty string.
std::string former_owner(const Target& target, const std::string& name) {
  const VipQuery wanted = VipQuery::parse(name);
  for (const api::AppSummary& app :
       fetch_or_empty<api::Status>(target, "/v1/status").apps.failing) {
    for (const std::string& label : app.health.vips) {
      const VipQuery vip = VipQuery::parse(label);
      if (wanted.match(vip.host, vip.port, vip.protocol) != VipQuery::Match::none) return app.id;
    }
  }
  return {};
}

}  // namespace

int trace(const Target& target, const TraceOptions& options) {
  const std::string& what = options.what;
  const bool is_bare_ipv6 = what.find(':') != std::string::npos && IpAddress::parse(what);
  const auto url = parse_url(is_bare_ipv6 ? '[' + what + ']' : what);
  if (is_url(what) && !url) {
    return complain("expected a URL like https://www.example.org/api", kUsage);
  }
  ContainerTracer ways{fetch_or_empty<api::Networks>(target, "/v1/networks")};
  const bool is_address = url && IpAddress::parse(trim(url->host, "[]"));
  const bool has_vip_domain = url && trim(url->host, ".").ends_with(kVipSuffix);
  // A client's URL has the whole name of a VIP, so a short name must not match.
  if (is_url(what) && !is_address && !has_vip_domain)
    return trace_host(target, *url, true, ways, {});
  std::string unknown_app;
  if (what.starts_with('/') && what.find(':') == std::string::npos) {
    const auto app = fetch_app(target, what, true);
    if (app) return trace_app(target, options, *app, ways);
    constexpr unsigned kFirstServerError = 500;
    const unsigned status = app.error().status;
    if (status == 0 || status >= kFirstServerError) return complain(target, app.error());
    if (status == kHttpNotFound) unknown_app = app.error().line;
  }
  const std::string name =
      is_url(what) ? url->host + ':' + std::to_string(url->port.number()) + "/tcp" : what;
  const auto response = ask_for_matching_vips(target, name);
  if (!response && !(is_url(what) && is_address)) return complain(target, response.error());
  const auto vips = response ? api::from_json<api::Vips>(*response) : api::Vips{};
  const auto found = find_vips(vips, name);
  if (!found.empty()) return trace_vips(target, options, found, ways);
  if (const std::string owner = former_owner(target, name); !owner.empty()) {
    if (const auto app = fetch_app(target, owner)) return trace_app(target, options, *app, ways);
  }
  const auto no_vip = [&] { return unknown_app.empty() ? why_no_vip(target, name) : unknown_app; };
  if (!url || has_vip_domain || (!is_address && url->host.find('.') == std::string::npos)) {
    return complain(no_vip());
  }
  return trace_host(target, *url, is_url(what), ways, no_vip);
}

}  // namespace muster::cli
