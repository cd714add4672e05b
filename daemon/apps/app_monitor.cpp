#include "daemon/apps/app_monitor.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include <boost/asio/post.hpp>
#include <boost/json/serialize.hpp>

#include "api/status.hpp"
#include "base/io/bulk.hpp"
#include "base/io/periodic.hpp"
#include "base/io/task_group.hpp"
#include "base/io/worker.hpp"
#include "base/task_identity.hpp"
#include "daemon/gossip/gossip_module.hpp"
#include "daemon/health/node_rules.hpp"
#include "daemon/lb/lb_module.hpp"
#include "daemon/lb/listings.hpp"
#include "daemon/mesos/mesos_module.hpp"
#include "daemon/policy/policy_module.hpp"
#include "daemon/queries/query_module.hpp"
#include "daemon/scheduler.hpp"
#include "daemon/state/cluster_state.hpp"
#include "lb/core/vip_table.hpp"

namespace muster::daemon {
namespace {

constexpr std::chrono::seconds kSampleInterval{5};
constexpr Duration kTickInterval{1'000};
constexpr std::size_t kSliceItems = 50;  // the control thread handles these without a pause
/// An app's row takes a quarter of the memory of a diagnosed task.
constexpr std::size_t kAppsPerItem = 4;
/// A longer list is built in slices, and its request counts toward the limit of waiting clients.
constexpr std::size_t kMaxAppsWithoutPause = 1'000;
constexpr std::size_t kMaxFailingApps = 20;  // in /v1/status, and in the requests to Marathon
constexpr std::size_t kMaxImpairments = 20;
/// The kinds of problem that can make this node's connections to a working app fail.
constexpr std::array<std::string_view, 5> kNodeFaults{"address", "kernel", "cut_off", "gossip",
                                                      "state_old"};

Reason failure_of(const lb::Balancer::Failures& failures) {
  return failures.refusing > 0 ? Reason::connection_refused : Reason::connection_timeout;
}

std::set<AgentId> unreachable_agents_on_live_hosts(const cluster::Cluster& cluster) {
  std::set<AgentId> agents = cluster.view().unseen();
  std::erase_if(agents, [&cluster](const AgentId& id) {
    const auto agent = cluster.view().agent(id);
    return agent != nullptr && cluster.liveness().down().covers(*agent);
  });
  return agents;
}

/// A lower value means that the counter has started again.
std::uint64_t counter_increase(std::uint64_t before, std::uint64_t now) {
  return now >= before ? now - before : now;
}

double sample_rate(std::uint64_t count) {
  return static_cast<double>(count) / static_cast<double>(kSampleInterval.count());
}

}  // namespace

AppMonitor::AppMonitor(const Dependencies& modules)
    : modules_{modules}, labels_{modules.mesos, modules.runtime.config} {
  modules_.runtime.exposition.add(metrics_);
  modules_.queries.add_call_source([this]() -> LocalCalls::Reader {
    return [calls = calls_](std::vector<NodeCall>& out) {
      out.insert(out.end(), calls.begin(), calls.end());
    };
  });
}

void AppMonitor::start(TaskGroup& tasks) {
  sharing_.start(tasks);
  tasks.spawn(every(
      kTickInterval, [this] { return tick(); }, FirstRun::immediately));
}

asio::awaitable<void> AppMonitor::pause() const {
  return yield_to_others(modules_.runtime.control());
}

// ---- Facts ----

void AppMonitor::record(const ClusterDelta& delta) {
  const auto check_labels = [this](const Task& task) { return labels_.parser_error(task).reason; };
  tracker_.apply(delta, check_labels, Clock::now());
  labels_.apply(delta);
  has_settled_records_ = false;
  if (!delta.tasks.empty()) changed_at_ = Clock::now();
  const std::size_t failing_routes = route_facts_.size();
  erase_resolved_routes();
  if (route_facts_.size() != failing_routes) modules_.edge.set_route_errors(route_facts_);
  flow_names_.record(delta, modules_.runtime.config.node.own());
}

void AppMonitor::add_fact(AppFact fact) {
  fact.node = address_;
  local_.add(fact, Clock::now());
}

void AppMonitor::poll() {
  const TimePoint now = Clock::now();
  if (auto* const observer = modules_.mesos.observer()) {
    const auto failures = observer->take_task_failures();
    for (const mesos::TaskFailure& failure : failures) {
      add_fact({.app = failure.app,
                .kind = FactKind::task_failures,
                .detail = failure.status,
                .failed = 1});
      task_failures_.add(failure, now);
    }
    if (!failures.empty()) sharing_.publish(export_facts(false));
  }
  for (std::string& line : task_failures_.take_lines(sharing_.remote(), now)) {
    modules_.state.changes().note("failed", std::move(line), std::chrono::system_clock::now());
  }
}

asio::awaitable<std::vector<NodeCall>> AppMonitor::add_refusals() {
  std::vector<NodeCall> calls;
  if (!modules_.lb.is_running()) co_return calls;
  auto reading = on_worker_abandonable<std::vector<RefusedFlow>>(
      modules_.runtime.conntrack,
      [counter = refusals_] { return counter->take_sample(lb::nft::read_refusals()); });
  std::vector<RefusedFlow> flows = co_await std::move(reading);
  const std::size_t refused = flows.size();
  // The failures of backends become no facts here, because outlier detection reports them.
  if (lb::Balancer* const balancer = modules_.lb.running_balancer()) {
    std::ranges::move(to_flows(balancer->take_failed_connections()), std::back_inserter(flows));
  }
  std::size_t handled = 0;
  for (const RefusedFlow& flow : flows) {
    const std::string label = vip_label(flow_names_.label_of(flow.vip));
    const std::string caller = flow_names_.caller_of(flow);
    const bool is_app = caller.starts_with('/');
    const char* const kind = is_app ? "app" : caller.empty() ? "process" : "address";
    for (const std::string& id : tracker_.apps_of(label)) {
      if (handled < refused) {
        add_fact({id, FactKind::refused, {}, caller, label, {}, flow.count, flow.count});
      }
      calls.push_back({kind, is_app ? name_of(caller) : caller, label, name_of(id), 0, 0,
                       sample_rate(flow.count)});
    }
    if (++handled % kSliceItems == 0) co_await pause();
  }
  co_return calls;
}

asio::awaitable<void> AppMonitor::add_backend_outages() {
  const lb::Balancer* const balancer = modules_.lb.running_balancer();
  if (balancer == nullptr || backend_outages_.empty() || !node_faults_.empty()) co_return;
  co_await pause();
  const auto failing = balancer->failing_vips();
  std::size_t handled = 0;
  for (const auto& [label, failures] : failing) {
    if (handled++ % kSliceItems == 0) co_await pause();
    if (!backend_outages_.contains(label.substr(0, label.rfind('/')))) continue;
    const char* const detail = failures.refusing > 0 ? "refused" : "timeout";
    for (const std::string& id : tracker_.apps_of(label)) {
      if (tracker_.apps().at(id).is_up)
        add_fact({id, FactKind::backends, {}, {}, label, detail, 0, 0, failure_of(failures)});
    }
  }
}

void AppMonitor::add_ingress_traffic(RouteTotals totals) {
  const auto previous = std::exchange(routes_, std::move(totals));
  for (const auto& [port, now] : routes_) {
    const auto known = previous.find(port);
    if (known == previous.end()) continue;
    const edge::TrafficTotals& before = known->second;
    const auto errors_of = [](const edge::TrafficTotals& counts) {
      return counts.responses.contains("5xx") ? counts.responses.at("5xx") : 0;
    };
    // In HTTP mode, a connect error is also a 5xx response.
    const auto unconnected = counter_increase(before.connect_errors, now.connect_errors);
    const auto failed = std::max(unconnected, counter_increase(errors_of(before), errors_of(now)));
    const auto total = std::max(failed, counter_increase(before.sessions, now.sessions));
    if (total + now.open == 0) continue;
    const auto [app, route] = modules_.edge.identify(port);
    const char* const detail = unconnected * 2 > failed ? "connect errors" : "5xx responses";
    if (total > 0) add_fact({app, FactKind::route, {}, {}, route, detail, failed, total});
    calls_.push_back(
        {"edge", "edge", route, name_of(app), now.open, sample_rate(total), sample_rate(failed)});
  }
}

/// Returns the name under which the service map shows an app.
std::string AppMonitor::name_of(const std::string& id) const {
  const auto app = tracker_.apps().find(id);
  const bool has_task = app != tracker_.apps().end() && !app->second.tasks_by_name.empty();
  return has_task ? app->second.tasks_by_name.begin()->first : marathon_task_name(id);
}

asio::awaitable<void> AppMonitor::sample() {
  auto read = [stats = modules_.edge.stats()] {
    return stats != nullptr ? stats->read() : RouteTotals{};
  };
  auto reading = on_worker_abandonable<RouteTotals>(modules_.runtime.conntrack, read);
  RouteTotals totals = co_await std::move(reading);
  std::vector<NodeCall> refusals = co_await add_refusals();
  const TimePoint sampled_at = Clock::now();  // the pauses must not expire this sample
  co_await add_backend_outages();
  calls_ = std::move(refusals);
  add_ingress_traffic(std::move(totals));
  local_.expire(sampled_at);
  route_facts_ = local_facts();
  erase_resolved_routes();
  modules_.edge.set_route_errors(route_facts_);
}

void AppMonitor::erase_resolved_routes() {
  std::erase_if(route_facts_, [this, now = Clock::now()](const AppFact& fact) {
    if (fact.kind != FactKind::route) return true;
    const auto app = tracker_.apps().find(fact.app);
    return app != tracker_.apps().end() && is_resolved(app->second, fact, now);
  });
}

void AppMonitor::sample_conditions() {
  // All nodes reject the same VIP addresses, so one of them reports those.
  AppFactList unserved = labels_.list(
      modules_.state.cluster().leading() ? modules_.lb.running_balancer() : nullptr, tracker_);
  std::ranges::move(modules_.edge.unserved_routes(), std::back_inserter(unserved));
  std::ranges::move(modules_.policy.closed_tasks(), std::back_inserter(unserved));
  const lb::Balancer* const balancer = modules_.lb.running_balancer();
  const bool is_publisher = modules_.state.cluster().leading();
  if (balancer != nullptr && (is_publisher || !modules_.runtime.config.lb.outside.empty())) {
    std::ranges::move(find_masquerading_apps(*balancer, tracker_, address_, is_publisher),
                      std::back_inserter(unserved));
  }
  for (AppFact& fact : unserved) fact.node = address_;
  if (modules_.state.cluster().leading() && !node_faults_.contains("cut_off")) {
    std::ranges::move(find_lost_ingress(tracker_, modules_.edge.edge_nodes()),
                      std::back_inserter(unserved));
  }
  has_outage_condition_ = !std::ranges::all_of(unserved, &AppFact::is_partial);
  local_.replace(FactKind::unserved, std::move(unserved), Clock::now());
}

void AppMonitor::sample_scheduler() {
  AppFactList explanations;
  for (const auto& [id, text] : modules_.scheduler.explain_launches(launching_)) {
    if (!text.empty()) explanations.push_back({id, FactKind::marathon, address_, {}, {}, text});
  }
  local_.replace(FactKind::marathon, std::move(explanations), Clock::now());
  AppFactList unqueued;
  for (const std::string& id : modules_.scheduler.unqueued_apps()) {
    const auto app = tracker_.apps().find(id);
    if (app == tracker_.apps().end() || !app->second.may_await_deployment()) continue;
    unqueued.push_back({id, FactKind::not_queued, address_});
  }
  local_.replace(FactKind::not_queued, std::move(unqueued), Clock::now());
}

/// Samples the counters every five seconds. While there is a failure, the other steps also follow
/// each change of a task, so that a repair ends the failure within about a second.
asio::awaitable<void> AppMonitor::tick() {
  const TimePoint now = Clock::now();
  const auto self = modules_.runtime.config.node.own();
  address_ = self ? self->to_string() : "this node";
  const bool is_due = now >= next_sample_;
  const bool has_failure =
      has_outage_condition_ || !vip_outages_.empty() || !failed_routes_.empty();
  const bool needs_update = is_due || (has_failure && now - changed_at_ < 3 * kTickInterval);
  if (is_due) {
    next_sample_ = now + kSampleInterval - kTickInterval / 2;
    co_await sample();
  }
  if (!needs_update && launching_.empty()) co_return;
  co_await pause();
  if (needs_update) sample_conditions();
  sample_scheduler();
  sharing_.publish(export_facts(false));
  co_await pause();
  if (needs_update && modules_.state.delivered_complete()) co_await update_records();
}

/// Returns this node's shared facts, and optionally the others after them.
std::vector<api::AppFact> AppMonitor::export_facts(bool with_unshared) const {
  AppFactList facts = local_facts();
  const auto is_shared = [](const AppFact& fact) { return traits_of(fact.kind).is_shared; };
  const auto others = std::ranges::stable_partition(facts, is_shared);
  if (!with_unshared) facts.erase(others.begin(), others.end());
  facts.resize(std::min(facts.size(), FactRecords::kMaxPerSource));
  const TimePoint now = Clock::now();
  auto exported = convert_all(facts, [now](const auto& fact) { return to_api(fact, now); });
  std::ranges::move(task_failures_.shared_facts(now), std::back_inserter(exported));
  return exported;
}

asio::awaitable<void> AppMonitor::update_records() {
  const auto instance_counts = modules_.scheduler.instance_counts();
  co_await pause();
  const TimePoint now = Clock::now();
  AppFactList facts = known_facts();
  for (const AppFact& fact : facts) tracker_.observe(fact, now);
  tracker_.set_configured(instance_counts, now);
  tracker_.expire(now);
  const bool is_settled = facts.empty() && tracker_.unsettled().empty() && backend_outages_.empty();
  if (std::exchange(has_settled_records_, is_settled) && is_settled) co_return;
  co_await pause();
  FactsByApp apps = select_apps(std::move(facts), AppMetrics::kMaxApps);
  const HealthContext shared = context();
  AppRecords records;
  launching_.clear();
  for (auto& [id, own] : apps) {
    if (records.size() % kSliceItems == 0) co_await pause();
    const TrackedApp& app = tracker_.apps().at(id);
    const AppRecord& record = records[id] = assess_app(app, std::move(own), shared);
    const bool lacks_tasks = record.usable < record.wanted || record.task_failures > 0;
    // One app is enough to have the launch queue read for all.
    const bool may_wait = launching_.empty() && app.may_await_deployment();
    const bool needs_cause = may_wait || (record.verdict().is_fault() && lacks_tasks);
    if (needs_cause && launching_.size() < kMaxFailingApps) launching_.insert(id);
  }
  co_await pause();
  find_empty_vips(records, now);
  co_await pause();
  failed_routes_ = find_failed_routes(records, address_);
  metrics_->update(records, address_, vip_outages_, std::time(nullptr));
}

AppFactList AppMonitor::local_facts(const std::string& id) const {
  AppFactList facts = local_.list(id);
  std::erase_if(facts, [this](const AppFact& fact) {
    const auto app = tracker_.apps().find(fact.app);
    return app != tracker_.apps().end() && is_obsolete(app->second, fact);
  });
  return facts;
}

AppFactList AppMonitor::known_facts() const {
  AppFactList facts = local_facts();
  append_facts(sharing_.remote(), Clock::now(), facts);
  return facts;
}

// ---- Records ----

HealthContext AppMonitor::context() const {
  return {.now = Clock::now(),
          .lost_agents = unreachable_agents_on_live_hosts(modules_.state.cluster()),
          .canceled_tasks = modules_.scheduler.canceled_tasks(),
          .is_failing_last_resort =
              [this](const TaskKey& key) { return modules_.scheduler.is_failing_last_resort(key); },
          .edge_nodes = modules_.edge.edge_nodes(),
          .is_partitioned = node_faults_.contains("cut_off")};
}

AppMonitor::FactsByApp AppMonitor::select_apps(AppFactList facts, std::size_t extra) const {
  FactsByApp apps;
  for (const auto& entry : tracker_.apps()) {
    if (extra-- == 0) break;
    apps.try_emplace(apps.end(), entry.first);
  }
  for (const std::string& id : tracker_.unsettled()) apps.try_emplace(id);
  for (AppFact& fact : facts) {
    if (tracker_.apps().contains(fact.app)) apps[fact.app].push_back(std::move(fact));
  }
  return apps;
}

AppRecord AppMonitor::record_of(const std::string& id, AppFactList facts) const {
  const auto app = tracker_.apps().find(id);
  if (app == tracker_.apps().end()) return {};
  std::erase_if(facts, [&id](const AppFact& fact) { return fact.app != id; });
  return assess_app(app->second, std::move(facts), context());
}

api::Apps AppMonitor::list_named(const std::set<std::string>& names) const {
  FactsByApp apps;
  for (const std::string& name : names) {
    for (const std::string& id : tracker_.apps_named(name)) apps.try_emplace(id);
  }
  for (const std::string& id : tracker_.unsettled()) {  // includes the apps without tasks
    if (names.contains(marathon_task_name(id))) apps.try_emplace(id);
  }
  for (auto& [id, own] : apps) own = local_facts(id);
  AppFactList remote;
  append_facts(sharing_.remote(), Clock::now(), remote);
  for (const AppFact& fact : remote) {
    if (const auto app = apps.find(fact.app); app != apps.end()) app->second.push_back(fact);
  }
  api::Apps rows = list(std::move(apps), context());
  std::erase_if(rows, [&names](const api::AppSummary& row) { return !names.contains(row.name); });
  return rows;
}

api::Apps AppMonitor::list(FactsByApp apps, const HealthContext& shared) const {
  api::Apps rows;
  for (auto& [id, facts] : apps) {
    const auto app = tracker_.apps().find(id);
    if (app == tracker_.apps().end()) continue;
    const api::AppHealth health = to_api(assess_app(app->second, std::move(facts), shared));
    for (const auto& [name, tasks] : app->second.tasks_by_name) {
      rows.push_back({id, name, static_cast<std::uint64_t>(tasks), health});
    }
    const bool matters = health.since_seconds || health.wanted > 0 || !health.callers.empty();
    if (app->second.tasks == 0 && matters) rows.push_back({id, name_of(id), 0, health});
  }
  return rows;
}

void AppMonitor::find_empty_vips(const AppRecords& records, TimePoint now) {
  const auto is_served = [&](const VipLabel& vip) {  // several apps may share a VIP
    return std::ranges::any_of(tracker_.apps_of(vip_label(vip)), [&](const std::string& id) {
      const TrackedApp& app = tracker_.apps().at(id);
      return app.is_up && app.vips.contains(vip) &&
             !(records.contains(id) && has_vip_outage(app, records.at(id)));
    });
  };
  vip_outages_.clear();
  for (const auto& [id, record] : records) {
    const TrackedApp& app = tracker_.apps().at(id);
    if (!has_vip_outage(app, record)) continue;
    const TimePoint start = now - std::chrono::seconds{*record.fault_seconds()};
    for (const auto& entry : app.vips) {
      if (!is_served(entry.first)) vip_outages_.emplace(to_string(entry.first), start);
    }
  }
  for (const auto& outage : backend_outages_) {
    if (now - outage.second >= kVipOutageDelay) vip_outages_.insert(outage);
  }
}

void AppMonitor::check_health(HealthReport& report) {
  lb::Balancer* const balancer = modules_.lb.running_balancer();
  if (balancer != nullptr) backend_outages_ = balancer->check_outages();
  HealthReport node{.now = report.now, .findings = report.findings};
  if (!backend_outages_.empty()) {  // this check runs after those of the modules
    check_state_source(modules_.state.cluster().status(report.now), modules_.mesos.master_status(),
                       modules_.gossip.health(), node);
  }
  node_faults_.clear();
  for (const Finding& finding : node.findings) {
    if (std::ranges::count(kNodeFaults, finding.kind) > 0) node_faults_.insert(finding.kind);
  }
  check_vip_outages(vip_outages_, report);
  check_failed_routes(failed_routes_, report);
}

void AppMonitor::add_status(api::Status& status, TimePoint /*now*/) const {
  status.apps.total = tracker_.apps().size();
  status.policy = modules_.policy.is_on();
  const HealthContext shared = context();
  std::vector<api::AppSummary>& failing = status.apps.failing;
  for (auto& [id, facts] : select_apps(known_facts(), 0)) {
    const TrackedApp& app = tracker_.apps().at(id);
    const AppRecord record = assess_app(app, std::move(facts), shared);
    if (app.tasks == 0 && record.wanted == 0) --status.apps.total;
    for (const auto& [reason, count] : record.impaired) {
      status.impaired.push_back({id, "", std::string{to_string(reason)}, count});
    }
    if (!record.verdict().is_fault()) continue;
    ++(record.verdict().has_failed() ? status.apps.failed : status.apps.degraded);
    failing.push_back({id, name_of(id), app.tasks, to_api(record)});
  }
  std::ranges::stable_partition(failing, [](auto& app) { return app.health.status.has_failed(); });
  failing.resize(std::min(failing.size(), kMaxFailingApps));

  std::vector<api::Impairment>& entries = status.impaired;
  if (const lb::Balancer* const balancer = modules_.lb.running_balancer()) {
    for (const auto& [label, failures] : balancer->failing_vips()) {
      entries.push_back(
          {"", label, std::string{to_string(failure_of(failures))}, failures.backends});
    }
  }
  std::ranges::move(modules_.edge.rejected_apps(), std::back_inserter(entries));
  std::ranges::stable_sort(entries, {},
                           [](const auto& entry) { return parse_reason(entry.reason); });
  status.more_impaired = entries.size() - std::min(entries.size(), kMaxImpairments);
  entries.resize(entries.size() - status.more_impaired);
}

void AppMonitor::add_routes(Router& router) {
  modules_.gossip.queries().add(
      kFactsTopic, [this](const std::string& argument, const ClusterQueries::Respond& respond) {
        api::AppPart part{.facts = export_facts(argument == "all")};
        asio::post(modules_.runtime.workers, [part = std::move(part), respond] {
          respond(json::serialize(api::to_json(part)));
        });
      });
  router.get("/v1/apps", {.needs_state = true}, [this](const Request& request) -> Reply {
    const bool asks_all_nodes = request.text("nodes") == "all";
    const std::string text = request.text("name");
    const lb::Balancer* const balancer = modules_.lb.running_balancer();
    const std::size_t vips = balancer == nullptr ? 0 : balancer->table().size();
    const bool is_large = std::max(tracker_.apps().size(), vips) > kMaxLookupItems;
    if (is_large && (asks_all_nodes || text.empty()) && !request.has_turn) return Queue::queries;
    if (asks_all_nodes || (text.empty() && tracker_.apps().size() > kMaxAppsWithoutPause)) {
      return metrics::work_after([this, asks_all_nodes] { return list_reply(asks_all_nodes); },
                                 tracker_.apps().size() / kAppsPerItem);
    }
    std::set<std::string> names;
    for (const std::string_view name : split(text, ",")) names.emplace(name);
    api::Apps apps = text.empty()
                         ? list(select_apps(known_facts(), kMaxAppsWithoutPause), context())
                         : list_named(names);
    return cacheable({[apps = std::move(apps)] { return list_response(apps); }, Cost::some});
  });
}

asio::awaitable<Reply> AppMonitor::list_reply(bool asks_all_nodes) {
  std::vector<api::AppFact> remote = sharing_.remote();
  if (asks_all_nodes) remote = co_await sharing_.query_all();
  AppFactList facts = local_facts();
  append_facts(remote, Clock::now(), facts);
  co_await pause();
  FactsByApp selected = select_apps(std::move(facts), tracker_.apps().size());
  const HealthContext shared = context();
  api::Apps apps;
  apps.reserve(selected.size());
  while (!selected.empty()) {
    co_await pause();
    FactsByApp slice;
    while (!selected.empty() && slice.size() < kSliceItems) {
      slice.insert(selected.extract(selected.begin()));
    }
    std::ranges::move(list(std::move(slice), shared), std::back_inserter(apps));
  }
  const Cost cost = cost_of(apps.size());
  auto build = [apps = std::move(apps), asks_all_nodes] {
    return asks_all_nodes ? json_response(apps) : list_response(apps);
  };
  co_return cacheable({std::move(build), cost});
}

}  // namespace muster::daemon
