#include "daemon/diagnosis/app_monitor.hpp"

#include <algorithm>
#include <array>
#include <functional>
#include <utility>

#include <boost/json/serialize.hpp>

#include "api/status.hpp"
#include "base/io/bulk.hpp"
#include "base/io/periodic.hpp"
#include "base/io/task_group.hpp"
#include "base/io/worker.hpp"
#include "base/task_identity.hpp"
#include "daemon/cluster_state.hpp"
#include "daemon/diagnosis/app_status.hpp"
#include "daemon/gossip/gossip_module.hpp"
#include "daemon/health/node_rules.hpp"
#include "daemon/lb/lb_module.hpp"
#include "daemon/lb/listings.hpp"
#include "daemon/mesos/mesos_module.hpp"
#include "daemon/queries/query_module.hpp"
#include "daemon/scheduler.hpp"

namespace muster::daemon {
namespace {

constexpr std::chrono::seconds kSampleInterval{5};
constexpr std::size_t kSliceItems = 50;      // the control thread handles these without a pause
constexpr std::size_t kMaxFailingApps = 20;  // in /v1/status, and in the requests to Marathon
/// The kinds of problem that can make this node's connections to a working app fail.
constexpr std::array<std::string_view, 5> kNodeFaults{"address", "kernel", "cut_off", "gossip",
                                                      "state_old"};

/// Returns true for the facts that all nodes receive without a request.
bool is_shared(const api::AppFact& fact) {
  return fact.kind != "refused" && fact.kind != "backends";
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

AppMonitor::AppMonitor(const Dependencies& modules) : modules_{modules} {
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
      kSampleInterval, [this] { return sample(); }, FirstRun::immediately));
}

// ---- Facts ----

void AppMonitor::record(const ClusterDelta& delta) {
  const auto check_labels = [this](const Task& task) {
    auto errors = modules_.mesos.label_errors(task.id);
    // The app works as intended while Traefik serves it.
    std::erase_if(errors, [](const auto& error) { return error.kind == mesos::kTraefikLabelKind; });
    return errors.empty() ? Reason::ok : parse_reason(diagnose_label(errors.front()).reason);
  };
  tracker_.apply(delta, check_labels, Clock::now());
  has_settled_records_ = false;
  flow_names_.record(delta, modules_.runtime.config.node.own());
}

void AppMonitor::add_fact(api::AppFact fact) {
  const auto self = modules_.runtime.config.node.own();
  fact.node = address_ = self ? self->to_string() : "this node";
  local_.add(fact, Clock::now());
}

void AppMonitor::poll() {
  if (modules_.mesos.observer() == nullptr) return;
  for (const auto& [app, status] : modules_.mesos.observer()->take_task_failures()) {
    add_fact({.app = app, .kind = "task_failures", .detail = status, .failed = 1});
  }
}

asio::awaitable<std::vector<NodeCall>> AppMonitor::add_refusals() {
  std::vector<NodeCall> calls;
  if (!modules_.lb.is_running()) co_return calls;
  auto reading = on_worker_abandonable<std::vector<RefusedFlow>>(
      modules_.runtime.conntrack,
      [counter = refusals_] { return counter->take_sample(lb::nft::read_refusals()); });
  const std::vector<RefusedFlow> flows = co_await std::move(reading);
  std::size_t handled = 0;
  for (const RefusedFlow& flow : flows) {
    const std::string label = vip_label(flow_names_.label_of(flow.vip));
    const std::string caller = flow_names_.caller_of(flow);
    const bool is_app = caller.starts_with('/');
    const char* const kind = is_app ? "app" : caller.empty() ? "process" : "address";
    for (const std::string& id : tracker_.apps_of(label)) {
      add_fact({id, "refused", {}, caller, label, {}, flow.count, flow.count});
      calls.push_back({kind, is_app ? name_of(caller) : caller, label, name_of(id), 0, 0,
                       sample_rate(flow.count)});
    }
    if (++handled % kSliceItems == 0) co_await yield_to_others(modules_.runtime.control());
  }
  co_return calls;
}

void AppMonitor::add_backend_outages() {
  const lb::Balancer* const balancer = modules_.lb.running_balancer();
  if (balancer == nullptr || backend_outages_.empty() || !node_faults_.empty()) return;
  for (const auto& [label, failures] : balancer->failing_vips()) {
    if (!backend_outages_.contains(label.substr(0, label.rfind('/')))) continue;
    const char* const detail = failures.refusing > 0 ? "refused" : "timeout";
    for (const std::string& id : tracker_.apps_of(label)) {
      if (tracker_.apps().at(id).is_up) add_fact({id, "backends", {}, {}, label, detail});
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
    if (total > 0) add_fact({app, "route", {}, {}, route, detail, failed, total});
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
  calls_ = co_await add_refusals();
  add_backend_outages();
  add_ingress_traffic(std::move(totals));
  local_.expire(Clock::now());
  Facts own = local_facts();
  modules_.edge.set_route_errors(own);
  std::erase_if(own, std::not_fn(is_shared));
  sharing_.publish(own);
  co_await yield_to_others(modules_.runtime.control());
  if (modules_.state.delivered_complete()) update_records();
}

void AppMonitor::update_records() {
  const TimePoint now = Clock::now();
  const Facts facts = known_facts();
  for (const api::AppFact& fact : facts) {
    if (fact.kind == "task_failures") tracker_.add(fact.app, now);
  }
  tracker_.set_configured(modules_.scheduler.instance_counts(), now);
  tracker_.expire(now);
  const bool is_settled = facts.empty() && tracker_.unsettled().empty() && backend_outages_.empty();
  if (std::exchange(has_settled_records_, is_settled) && is_settled) return;
  const Records records = assess(facts, AppMetrics::kMaxApps);
  std::set<std::string> failing;
  for (const auto& [id, health] : records) {
    const bool lacks_tasks = health.usable < health.wanted || health.task_failures > 0;
    if (health.since_seconds && lacks_tasks && failing.size() < kMaxFailingApps) failing.insert(id);
  }
  for (const auto& [id, text] : modules_.scheduler.explain_launches(failing)) {
    if (!text.empty()) add_fact({.app = id, .kind = "marathon", .detail = text});
  }
  find_empty_vips(records, now);
  failed_routes_ = find_failed_routes(records, address_);
  metrics_->update(records, address_, vip_outages_, std::time(nullptr));
}

AppMonitor::Facts AppMonitor::known_facts() const {
  Facts facts = local_facts();
  std::ranges::move(sharing_.remote(), std::back_inserter(facts));
  return facts;
}

// ---- Records ----

AppMonitor::Records AppMonitor::assess(const Facts& facts, std::size_t extra) const {
  std::map<std::string, Facts> apps;
  for (const std::string& id : tracker_.unsettled()) apps.try_emplace(id);
  for (const api::AppFact& fact : facts) apps[fact.app].push_back(fact);
  for (const auto& entry : tracker_.apps()) {
    if (extra-- == 0) break;
    apps.try_emplace(entry.first);
  }
  const auto lost_agents = unreachable_agents_on_live_hosts(modules_.state.cluster());
  const std::set<TaskKey> canceled_tasks = modules_.scheduler.canceled_tasks();
  Records records;
  for (auto& [id, own] : apps) {
    const auto app = tracker_.apps().find(id);
    if (app == tracker_.apps().end()) continue;
    api::AppHealth health =
        assess_app(app->second, std::move(own), lost_agents, canceled_tasks, Clock::now());
    if (node_faults_.contains("cut_off") && health.status.reason == "host_down") {
      health.status.reason = "cut_off";
      health.status.cause = "this node is partitioned from the hosts of the app's tasks";
      health.status.next_step = "Restore this node's network connection; see `muster status`";
    }
    records.emplace(id, std::move(health));
  }
  return records;
}

api::AppHealth AppMonitor::health_of(const std::string& id, Facts facts) const {
  const auto app = tracker_.apps().find(id);
  if (app == tracker_.apps().end()) return {};
  std::erase_if(facts, [&id](const api::AppFact& fact) { return fact.app != id; });
  return assess_app(app->second, std::move(facts),
                    unreachable_agents_on_live_hosts(modules_.state.cluster()),
                    modules_.scheduler.canceled_tasks(), Clock::now());
}

api::Apps AppMonitor::list(const Facts& facts) const {
  api::Apps apps;
  for (const auto& [id, health] : assess(facts, tracker_.apps().size())) {
    const TrackedApp& app = tracker_.apps().at(id);
    for (const auto& [name, tasks] : app.tasks_by_name) {
      apps.push_back({id, name, static_cast<std::uint64_t>(tasks), health});
    }
    const bool matters = health.since_seconds || health.wanted > 0 || !health.callers.empty();
    if (app.tasks_by_name.empty() && matters) apps.push_back({id, name_of(id), 0, health});
  }
  return apps;
}

void AppMonitor::find_empty_vips(const Records& records, TimePoint now) {
  vip_outages_.clear();
  for (const auto& [id, health] : records) {
    const TrackedApp& app = tracker_.apps().at(id);
    if (!has_vip_outage(app, health)) continue;
    const TimePoint start = now - std::chrono::seconds{*health.since_seconds};
    for (const auto& entry : app.vips) vip_outages_.emplace(to_string(entry.first), start);
  }
  for (const auto& [id, app] : tracker_.apps()) {  // several apps may share a VIP
    if (vip_outages_.empty()) break;
    if (!app.is_up || (records.contains(id) && has_vip_outage(app, records.at(id)))) continue;
    for (const auto& entry : app.vips) vip_outages_.erase(to_string(entry.first));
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
  for (auto& [id, health] : assess(known_facts())) {
    const std::uint64_t tasks = tracker_.apps().at(id).tasks;
    if (tasks == 0 && health.wanted == 0) --status.apps.total;
    if (!health.since_seconds) continue;
    ++(health.status.has_failed() ? status.apps.failed : status.apps.degraded);
    status.apps.failing.push_back({id, name_of(id), tasks, std::move(health)});
  }
  std::ranges::stable_partition(status.apps.failing,
                                [](const auto& app) { return app.health.status.has_failed(); });
  status.apps.failing.resize(std::min(status.apps.failing.size(), kMaxFailingApps));
}

void AppMonitor::add_routes(Router& router) {
  modules_.gossip.queries().add(
      kFactsTopic, [this](const std::string& argument, const ClusterQueries::Respond& respond) {
        api::AppPart part{.facts = local_facts()};
        const auto others = std::ranges::stable_partition(part.facts, is_shared);
        if (argument != "all") part.facts.erase(others.begin(), others.end());
        part.facts.resize(std::min(part.facts.size(), FactRecords::kMaxPerSource));
        respond(json::serialize(api::to_json(part)));
      });
  router.get("/v1/apps", {.needs_state = true}, [this](const Request& request) {
    if (request.text("nodes") == "all") {
      return metrics::work_after([this] { return list_with_all_nodes(); });
    }
    return cacheable({[apps = list(known_facts())] { return list_response(apps); }, Cost::listing});
  });
}

asio::awaitable<Reply> AppMonitor::list_with_all_nodes() {
  auto querying = sharing_.query_all();
  Facts facts = co_await std::move(querying);
  std::ranges::move(local_facts(), std::back_inserter(facts));
  auto build = [apps = list(facts)] { return json_response(apps); };
  co_return cacheable({std::move(build), Cost::listing});
}

}  // namespace muster::daemon
