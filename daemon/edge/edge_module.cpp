#include "daemon/edge/edge_module.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <spdlog/spdlog.h>
#include <utility>

#include "api/status.hpp"
#include "base/gossip_tags.hpp"
#include "base/io/either.hpp"
#include "base/io/task_group.hpp"
#include "base/policy_labels.hpp"
#include "base/shown_text.hpp"
#include "base/task_identity.hpp"
#include "daemon/apps/app_health.hpp"
#include "daemon/config.hpp"
#include "daemon/dns/dns_module.hpp"
#include "daemon/edge/edge_api.hpp"
#include "daemon/edge/edge_certificates.hpp"
#include "daemon/edge/edge_health.hpp"
#include "daemon/gossip/gossip_module.hpp"
#include "daemon/scheduler.hpp"
#include "daemon/state/cluster_state.hpp"
#include "dns/core/access.hpp"
#include "edge/io/certificate_watch.hpp"
#include "edge/io/config_directory.hpp"
#include "edge/io/edge.hpp"
#include "host/assigned_addresses.hpp"
#include "host/port_owner.hpp"

namespace muster::daemon {
namespace {

/// The scheduler usually responds within a second. Until then, HAProxy's state is kept, because the
/// results of the scheduler's health checks are unknown.
constexpr Duration kSchedulerTimeout{15'000};
/// The saved state is older than HAProxy's, so it is used only if no update arrives in this time.
constexpr Duration kFirstUpdateTimeout{60'000};
constexpr Duration kFirstUpdateSettleTime{1'000};  // lets the first update be applied completely
/// A large delta is applied in slices, all within this time.
constexpr Duration kConflictSearchTime{30'000};
constexpr Duration kHealthPortRetry{5'000};
/// Open to all clients and host names, because external load balancers request it.
constexpr const char* kHealthCheckPath = "/_haproxy_health_check";

/// Returns the name under which clients reach an app: its first host and path, or its port.
std::string public_name(const edge::PortRules& rules) {
  if (rules.hosts.empty()) return rules.port ? ':' + std::to_string(rules.port->number()) : "";
  return rules.hosts.front() + (rules.paths.empty() ? "" : rules.paths.front().text);
}

bool is_internal_client(const std::optional<IpAddress>& client,
                        const std::vector<Prefix>& networks) {
  if (!client) return false;
  if (client->is_loopback() || dns::AccessList{networks}.allows(*client)) return true;
  auto own = host::AssignedAddresses::read();
  return own && own->interface_of(*client).has_value();
}

void report_moves(const edge::RouteMoves& moves, RecentChanges& changes) {
  for (const auto& [apps, routes] : moves) {
    std::string text =
        printable("ingress traffic moved from " + apps.first + " to " + apps.second + ": " +
                  some_of(std::vector(routes.begin(), routes.end()), kMaxListed));
    spdlog::warn("edge: {}", text);
    changes.note("other", std::move(text), std::chrono::system_clock::now());
  }
}

}  // namespace

EdgeModule::EdgeModule(Runtime& runtime, ClusterState& state, GossipModule& gossip,
                       const Scheduler& scheduler, DnsModule& dns)
    : runtime_{runtime}, state_{state}, gossip_{gossip}, scheduler_{scheduler}, dns_{dns} {
  const Config& config = runtime.config;
  if (!config.edge.enabled) return;
  edge::EdgeOptions options = config::edge_options(config);
  internal_networks_ = options.settings.trust.internal_networks;
  options.find_app = [&scheduler](const FrameworkId& framework, const std::string& id) {
    return edge::ScheduledApp{scheduler.find_app(framework, id),
                              scheduler.is_suspended(framework, id),
                              scheduler.has_app_list(framework)};
  };
  options.suspended_apps = [&scheduler] { return scheduler.suspended_apps(); };
  options.on_route_moves = [&state](const edge::RouteMoves& moves) {
    report_moves(moves, state.changes());
  };
  edge_ = std::make_unique<edge::Edge>(runtime.control(), runtime.disk, std::move(options),
                                       runtime.registry);
  runtime.exposition.add(edge_->stats_collector());
  closed_rule_files_ = &metrics::gauge(runtime.registry, "muster_edge_closed_rule_files",
                                       "Invalid files with access rules, whose ports are closed");
  certificates_ = std::make_unique<edge::CertificateWatch>(
      runtime.control(), runtime.disk, config.edge.certificates, runtime.registry,
      [this] { edge_->set_certificate_files(certificates_->report()->copies); });
  if (config.edge.health_port == 0) return;
  for (const IpAddress& address : config.edge.settings.addresses) {
    add_health_listener({address, *Port::from(config.edge.health_port)});
  }
}

EdgeModule::~EdgeModule() = default;

void EdgeModule::remove_stale_config() const {
  const std::filesystem::path& directory = runtime_.config.edge.settings.directory;
  // With a different state directory, the files belong to another daemon, such as in muster-dev.
  if (edge_ != nullptr || directory.parent_path() != runtime_.config.state.directory) return;
  if (!edge::remove_main_file(directory)) return;
  spdlog::warn(
      "edge: the [edge] section was removed, so HAProxy will not start again; a running HAProxy "
      "keeps serving stale routes until you run `systemctl stop muster-edge`");
}

void EdgeModule::start(TaskGroup& tasks) {
  directory_.start(tasks);
  if (edge_ == nullptr) return;
  serving_since_ = Clock::now();
  tasks.spawn(edge_->run());
  tasks.spawn(serve_health_port(&tasks));
}

void EdgeModule::apply(const ClusterDelta& delta) {
  if (edge_ == nullptr) return;
  edge_->apply(delta);
  changed_at_ = Clock::now();
}

void EdgeModule::set_policy_check(edge::PolicyCheck check) {
  if (edge_ != nullptr) edge_->set_policy_check(std::move(check));
}

std::vector<std::string> EdgeModule::apps_denied_by_policy() const {
  std::vector<std::string> apps;
  if (edge_ == nullptr) return apps;
  for (const auto& [app, problems] : edge_->apps().problems()) {
    if (std::ranges::count(problems, kAllowLabel, &edge::LabelProblem::label) > 0)
      apps.push_back(app);
  }
  return apps;
}

void EdgeModule::poll() {
  if (edge_ != nullptr) {
    closed_rule_files_->Set(static_cast<double>(edge_->closed_rule_files().size()));
    certificates_->refresh();
    update_internal_networks();
    update_knowledge();
  }
  update_dns_names();
  directory_.poll();
}

/// A reload of the configuration can add an overlay network.
void EdgeModule::update_internal_networks() {
  std::vector<Prefix> networks = config::internal_networks(runtime_.config);
  if (networks == internal_networks_) return;
  internal_networks_ = networks;
  edge_->set_internal_networks(std::move(networks));
}

/// Reports to the ingress how complete the cluster state is.
void EdgeModule::update_knowledge() {
  const TimePoint now = Clock::now();
  const bool fresh = state_.confirmed_at() > serving_since_ && !state_.is_processing() &&
                     state_.view().all_confirmed();
  if (first_update_ == TimePoint{} && fresh) first_update_ = now;
  const bool settled =
      first_update_ != TimePoint{} && now - first_update_ >= kFirstUpdateSettleTime;
  const auto uptime = now - runtime_.started;
  edge::ClusterKnowledge known = edge::ClusterKnowledge::all;
  if (!state_.is_complete() || (!settled && uptime < kFirstUpdateTimeout)) {
    known = edge::ClusterKnowledge::nothing;
  } else if (scheduler_.connection() == Scheduler::Connection::unreachable) {
    known = uptime < kSchedulerTimeout ? edge::ClusterKnowledge::nothing
                                       : edge::ClusterKnowledge::without_marathon;
  }
  edge_->set_knowledge(known);
}

/// Updates `edge.mesos`, which resolves to all healthy edge nodes.
void EdgeModule::update_dns_names() {
  const bool serves = edge_ != nullptr && edge_->is_ready();
  gossip_.set_tag(kEdgeTag, serves ? "yes" : "");
  std::set<IpAddress> addresses;
  for (const Member& member : gossip_.members_with_tag(kEdgeTag)) {
    if (!member.endpoints.empty()) addresses.insert(member.endpoints.front().address);
  }
  const auto own = runtime_.config.node.own();
  if (!gossip_.enabled() && serves && own) addresses.insert(*own);
  ClusterDelta delta = dns_names_.update(addresses);
  if (delta.empty()) return;
  delta.complete = state_.delivered_complete();
  dns_.apply(delta);
}

std::shared_ptr<const edge::StatsCollector> EdgeModule::stats() const {
  return edge_ == nullptr ? nullptr : edge_->stats_collector();
}

std::pair<std::string, std::string> EdgeModule::identify(const edge::AppPort& port) const {
  const auto served = edge_->apps().ports().find(port);
  if (served == edge_->apps().ports().end()) return {port.app, ""};
  return {app_of_port(port, served->second, state_.view()), public_name(served->second.rules)};
}

void EdgeModule::set_route_errors(const AppFactList& facts) {
  route_errors_.clear();
  if (facts.empty()) return;
  std::multimap<std::string, const AppFact*> by_route;
  for (const AppFact& fact : facts) by_route.emplace(fact.target, &fact);
  for (const auto& [port, served] : edge_->apps().ports()) {
    for (auto [entry, end] = by_route.equal_range(public_name(served.rules)); entry != end;
         ++entry) {
      const AppFact& fact = *entry->second;
      if (identify(port).first == fact.app) route_errors_.emplace(port, to_api(assess_route(fact)));
    }
  }
}

AppFactList EdgeModule::unserved_routes() const {
  if (edge_ == nullptr) return {};
  return find_unserved_routes(*edge_, *certificates_, state_.view(), !route_conflicts_.empty());
}

// ---- The health port, which is compatible with marathon-lb's port 9090 ----

void EdgeModule::add_health_listener(const Endpoint& endpoint) {
  metrics::HttpOptions options{.listen = endpoint,
                               .allowed_hosts = runtime_.config.metrics.allowed_hosts,
                               .machine_name = true,
                               .any_host_paths = {kHealthCheckPath}};
  options.allowed_hosts.push_back('.' + runtime_.config.dns.domain);
  auto server = std::make_unique<metrics::HttpServer>(
      runtime_.control(), runtime_.http_workers(), std::move(options), runtime_.registry,
      [this](const metrics::HttpRequest& request) { return handle_health_request({request}); });
  health_listeners_.push_back({std::move(server), endpoint});
}

Reply EdgeModule::handle_health_request(const Request& request) const {
  if (request.path != kHealthCheckPath && !is_internal_client(request.client, internal_networks_)) {
    return text_reply(403, "forbidden: the client is not in edge.internal_networks");
  }
  if (request.path == "/haproxy" && asks_for_csv_statistics(request)) {
    return request.has_turn ? haproxy_stats_reply(*edge_, state_.view()) : Queue::lists;
  }
  if (request.path == "/_haproxy_getpids") {
    if (!edge_->status().responsive) return text_reply(503, "HAProxy is not responding");
    return haproxy_pids_reply(runtime_.config.edge.master_socket);
  }
  if (request.path != kHealthCheckPath) return text_reply(404, "not found: " + request.path);
  if (!state_.is_complete() || !edge_->status().responsive) return text_reply(503, "not ready");
  if (certificates_->has_lost_certificates()) return text_reply(503, "certificates are missing");
  if (edge_->is_ready()) return text_reply(200, "ok");
  if (!edge_->closed_rule_files().empty()) return text_reply(503, "access rules are invalid");
  return text_reply(503, "another process is using port " +
                             std::to_string(edge_->unavailable_http_ports().front().number()));
}

/// Returns true if the health port is open on all addresses.
bool EdgeModule::open_health_port(TaskGroup& tasks) {
  health_port_error_.clear();
  for (HealthListener& listener : health_listeners_) {
    if (listener.open) continue;
    const std::string endpoint = to_string(listener.endpoint);
    const auto done = listener.server->start();
    listener.open = done.has_value();
    if (listener.open) {
      if (listener.error) {
        spdlog::info("edge: the health port is available again; listening on {}", endpoint);
      }
      tasks.spawn(listener.server->run());
      continue;
    }
    // Look up the port's owner only once, because that reads all of /proc.
    if (std::exchange(listener.error, done.error()) != done.error()) {
      listener.message = "cannot listen on " + endpoint + ": " + done.error().message() +
                         host::bind_advice(done.error(), {listener.endpoint}, "edge.health_port");
      spdlog::warn("edge: {}", listener.message);
    }
    health_port_error_ = listener.message;
  }
  return health_port_error_.empty();
}

/// Retries until the port is free. Other software, such as Prometheus, has the same default port.
asio::awaitable<void> EdgeModule::serve_health_port(TaskGroup* tasks) {
  while (!open_health_port(*tasks)) {
    co_await sleep_for(kHealthPortRetry);
    co_await leave_if_cancelled();
  }
}

// ---- API and health ----

void EdgeModule::add_routes(Router& router) {
  router.get("/v1/edge", {.needs_state = true, .watchable = true}, [this](const Request& request) {
    if (edge_ != nullptr)
      return edge_reply(*edge_, *certificates_, health_port_error_, state_.view(), route_errors_,
                        request);
    return text_reply(404,
                      "this node is not an edge node: its configuration has no [edge] section");
  });
}

void EdgeModule::add_status(api::Status& status, TimePoint /*now*/) const {
  status.edge = edge_ != nullptr;
}

std::optional<self_test::IngressPlan> EdgeModule::self_test_plan() const {
  if (edge_ == nullptr) return std::nullopt;
  const edge::Edge::Status& status = edge_->status();
  const edge::Proxy& proxy = edge_->proxy();
  const bool is_current = status.responsive && status.pending_reload.empty() &&
                          !proxy.has_structural_changes() &&
                          proxy.accepts_digest(status.config_digest);
  if (!is_current) return self_test::IngressPlan{};
  const edge::MainSettings& settings = proxy.settings();
  self_test::IngressPlan plan{.open_ports = edge_->open_ports(),
                              .https_port = settings.https,
                              .is_at_connection_limit = status.is_at_connection_limit};
  std::ranges::copy_if(settings.addresses, std::back_inserter(plan.addresses), &IpAddress::is_v4);
  const edge::ServicePorts service_ports = proxy.service_ports(edge_->apps());
  for (const Port port : plan.open_ports) {
    const bool in_range = settings.ports.contains(port) && !service_ports.excluded.contains(port);
    if (in_range || service_ports.extra.contains(port)) plan.routed_ports.insert(port);
  }
  if (!plan.routed_ports.empty()) plan.sampled_ports.insert(*plan.routed_ports.rbegin());
  // These two are tested even if HAProxy has skipped them for another program.
  const std::uint16_t https = settings.crt_list.empty() ? 0 : settings.https;
  for (const std::uint16_t number : {settings.http, https}) {
    if (const auto port = Port::from(number)) plan.sampled_ports.insert(*port);
  }
  plan.routed_ports.insert(plan.sampled_ports.begin(), plan.sampled_ports.end());
  // A listener in edge.d may use the same port on a more specific address.
  for (const edge::NodeListener& other : settings.node_listeners) {
    std::erase_if(plan.routed_ports, [&other](Port port) { return other.ports.contains(port); });
  }
  return plan;
}

void EdgeModule::describe_app(const std::string& app, api::AppPart& part) const {
  if (edge_ == nullptr) return;
  part.edge_groups = runtime_.config.edge.scope.groups;
  describe_app_routes(*edge_, *certificates_, state_.view(), route_errors_, app, part);
}

std::vector<api::Impairment> EdgeModule::rejected_apps() const {
  std::vector<api::Impairment> apps;
  if (edge_ == nullptr) return apps;
  const auto add = [&apps](const std::string& app, Reason reason) {
    const std::string code{to_string(reason)};
    const bool is_listed = !apps.empty() && apps.back().app == app && apps.back().reason == code;
    if (!is_listed) apps.push_back({app, "", code, 0});
  };
  for (const auto& entry : edge_->proxy().excluded_ports())
    add(entry.first.app, Reason::route_rejected);
  for (const auto& entry : edge_->proxy().closed_ports())
    add(entry.first.app, Reason::route_rejected);
  for (const auto& [app, problems] : edge_->apps().problems()) {
    const bool lacks_group = !problems.empty() && problems.front().label == "HAPROXY_GROUP";
    add(app, lacks_group ? Reason::no_edge_group : Reason::label_invalid);
  }
  return apps;
}

void EdgeModule::check_health(HealthReport& report) {
  if (edge_ == nullptr) return;
  const edge::Edge::Status& status = edge_->status();
  EdgeHealth health{.responsive = status.responsive,
                    .error = status.error,
                    .disk_error = status.disk_error,
                    .unavailable_ports = edge_->unavailable_http_ports(),
                    .health_port_error = health_port_error_};
  if (!health.unavailable_ports.empty()) {
    health.unavailable_reason = status.unavailable_binds.at({health.unavailable_ports.front(), {}});
  }
  health.has_failed_installation = certificates_->has_failed_installation();
  if (certificates_->has_lost_certificates()) {
    health.emptied_directory = runtime_.config.edge.certificates;
  }
  for (const auto& entry : edge_->proxy().excluded_ports()) {
    health.rejected_apps.insert(entry.first.app);
  }
  for (const auto& entry : edge_->proxy().closed_ports())
    health.closed_apps.insert(entry.first.app);
  for (const auto& [file, reason] : status.rejected_files) health.rejected_files.insert(file);
  for (const auto& [file, what] : status.line_problems)
    health.files_with_ignored_lines.insert(file);
  health.access_rules_error = access_rules_error(*edge_);
  health.unenforced_rule_files = edge_->proxy().settings().closed_at_start;
  health.is_at_connection_limit = status.is_at_connection_limit;
  health.is_retrying = status.is_retrying;
  health.has_closed_rules = !edge_->closed_rule_files().empty();
  health.is_scheduler_unreachable = scheduler_.connection() == Scheduler::Connection::unreachable;
  check_edge(health, report);
  // The search visits every route, so an idle node without conflicts skips it.
  if (!route_conflicts_.empty() || report.now - changed_at_ < kConflictSearchTime) {
    route_conflicts_ = route_conflicts(*edge_);
  }
  check_route_conflicts(route_conflicts_, report);
  check_edge_certificates(*certificates_, edge_->apps(), report);
}

}  // namespace muster::daemon
