#include "daemon/diagnosis/diagnosis_module.hpp"

#include <algorithm>
#include <array>
#include <functional>
#include <set>
#include <unordered_set>
#include <utility>

#include <boost/asio/post.hpp>
#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>

#include "base/io/exceptions.hpp"
#include "base/io/local_addresses.hpp"
#include "base/nearest.hpp"
#include "base/policy_labels.hpp"
#include "base/task_identity.hpp"
#include "base/task_origin.hpp"
#include "daemon/diagnosis/app_directory.hpp"
#include "daemon/diagnosis/port_inspection.hpp"
#include "daemon/edge/edge_module.hpp"
#include "daemon/gossip/gossip_module.hpp"
#include "daemon/health/health_module.hpp"
#include "daemon/lb/dry_run.hpp"
#include "daemon/lb/lb_module.hpp"
#include "daemon/mesos/mesos_module.hpp"
#include "daemon/policy/policy_module.hpp"
#include "daemon/queries/query_module.hpp"
#include "daemon/scheduler.hpp"
#include "daemon/self_test/self_test_module.hpp"
#include "daemon/state/cluster_state.hpp"
#include "lb/core/vip_table.hpp"

namespace muster::daemon {
namespace {

constexpr const char* kAppTopic = "app";
constexpr const char* kPortTopic = "port";
constexpr std::size_t kMaxAppIdBytes = 450;  // an ID and a name fit into one query
constexpr std::size_t kMaxPartRows = 20;     // of each kind in one node's response
constexpr Duration kFullProbeTimeout = BackendProber::kTimeout + Duration{500};
/// A refusal takes one round trip, and `muster wait` ignores timeouts.
constexpr Duration kRefusalTimeout{300};

/// The kinds of problem that make this node's view of a VIP unreliable or its VIPs unusable.
constexpr std::array<std::string_view, 6> kStateProblems{"kernel", "cluster_conflict", "cut_off",
                                                         "gossip", "state_old",        "self_test"};

/// `name` identifies the app in the rows of /v1/policy.
void add_policy_of_app(const api::Policy& policy, const std::string& name, api::AppPart& part) {
  for (const api::PolicyApp& app : policy.apps) {
    if (app.app == name) part.policy.push_back(app);
  }
  for (const api::PolicyDenial& denial : policy.denied) {
    if (denial.kind == "probe") continue;
    if (denial.from == name || denial.to == name) part.denied.push_back(denial);
  }
}

/// Replaces the app names in the denials with app IDs.
void use_app_ids(std::vector<api::AppPart>& parts, const AppMonitor& apps) {
  std::set<std::string> names;
  for (const api::AppPart& part : parts) {
    for (const api::PolicyDenial& row : part.denied) names.insert({row.from, row.to});
  }
  if (names.empty()) return;
  std::map<std::string, std::string> ids;
  for (const api::AppSummary& app : apps.list_named(names)) {
    const auto [entry, is_new] = ids.emplace(app.name, app.id);
    if (!is_new) entry->second = app.name;  // the name is ambiguous
  }
  for (api::AppPart& part : parts) {
    for (api::PolicyDenial& row : part.denied) {
      if (ids.contains(row.from)) row.from = ids.at(row.from);
      if (ids.contains(row.to)) row.to = ids.at(row.to);
    }
  }
}

EndpointProbes::Targets probe_targets(const DiagnosisInput& input) {
  EndpointProbes::Targets targets;
  for (const DiagnosisInput::KnownVip& vip : input.vips) {
    if (vip.status.vip.protocol != Protocol::tcp) continue;
    // A static backend has no labels, but may be a protected container.
    const bool is_protected = std::ranges::any_of(vip.tasks, [](const auto& task) {
      return has_group_label(*task->edge_labels) || !has_agent(*task);
    });
    for (const auto& backend : vip.status.backends) {
      if (backend.weight > 0 || backend.rests) targets[backend.endpoint] |= is_protected;
    }
  }
  // Another node's response cannot make this node connect to anything but the app's own tasks.
  std::set<std::string> routed;
  for (const api::AppPart& part : input.parts) {
    for (const api::AppRoute& route : part.routes) {
      routed.insert(route.endpoints.begin(), route.endpoints.end());
    }
  }
  for (const auto& task : input.tasks) {
    for (const TaskPort& port : task->ports) {
      for (const Endpoint& endpoint : port.endpoints) {
        if (!routed.contains(to_string(endpoint))) continue;
        targets[endpoint] |= has_group_label(*task->edge_labels);
      }
    }
  }
  return targets;
}

/// Returns the tasks of the app and of its VIPs, each once.
TaskList distinct_tasks(const DiagnosisInput& input) {
  TaskList tasks = input.tasks;
  std::unordered_set<std::shared_ptr<const Task>> seen{tasks.begin(), tasks.end()};
  for (const DiagnosisInput::KnownVip& vip : input.vips) {
    for (const auto& task : vip.tasks) {
      if (seen.insert(task).second) tasks.push_back(task);
    }
  }
  return tasks;
}

/// Counts the backends, or the tasks if those are more.
std::size_t count_diagnosed(const DiagnosisInput& input) {
  std::size_t backends = 0;
  for (const DiagnosisInput::KnownVip& vip : input.vips) backends += vip.tasks.size();
  return std::max(input.tasks.size(), backends);
}

/// A port on a task's host, which that host can inspect.
struct HostPort {
  Endpoint endpoint;
  Protocol protocol = Protocol::tcp;
};

/// Returns a port whose probe has failed. Otherwise, returns a UDP port, which has no probe, or a
/// port that has passed its probe, as that of a frozen process does.
std::optional<HostPort> choose_port_to_inspect(const TaskList& tasks, const NodeFindings& node) {
  std::optional<HostPort> chosen;
  for (const auto& task : tasks) {
    for (const TaskPort& port : task->ports) {
      if (port.container_port || task_reason(*task) != Reason::ok) continue;
      for (const Endpoint& endpoint : port.endpoints) {
        if (std::ranges::count(task->agent_addresses, endpoint.address) == 0) continue;
        if (node.probe_reason(endpoint) != Reason::ok) return HostPort{endpoint};
        if (std::ranges::count(port.vips, Protocol::udp, &VipLabel::protocol) > 0) {
          chosen = {endpoint, Protocol::udp};
        } else if (!chosen && node.probes.contains(endpoint)) {
          chosen = {endpoint};
        }
      }
    }
  }
  return chosen;
}

HttpResponse planned_vips_response(const ClusterDelta& cluster, const VipFilter& filter,
                                   const NodeFindings& node, lb::Policy default_policy) {
  api::VipReports reports;
  for (const lb::Balancer::VipStatus& vip : plan_local_vips(cluster, default_policy)) {
    if (!filter.matches(vip)) continue;
    TaskList tasks;
    const VipFilter declares{vip_label(vip)};
    for (const Change<Task>& task : cluster.tasks) {
      if (declares.matches(*task.after)) tasks.push_back(task.after);
    }
    reports.emplace_back(diagnose_vip(vip, tasks, node).report).planned = true;
  }
  return json_response(reports);
}

}  // namespace

DiagnosisModule::DiagnosisModule(const Dependencies& modules)
    : modules_{modules}, probes_{modules.runtime.control()} {
  modules_.queries.set_serving_checks(
      {.failure = [this](const TaskList& tasks) { return serving_failure(tasks); },
       .refusal = [this](TaskList tasks) { return refusal(std::move(tasks)); },
       .health =
           [&apps = modules_.apps](const std::string& id) {
             return to_api(apps.record_of(id, apps.known_facts()));
           }});
}

// ---- Facts ----

NodeFindings DiagnosisModule::node_findings() const {
  NodeFindings findings{.canceled_tasks = modules_.scheduler.canceled_tasks()};
  for (const HealthTracker::Problem& problem : modules_.health.tracker().problems()) {
    if (std::ranges::count(kStateProblems, problem.kind) == 0) continue;
    const bool has_failed = problem.kind == "kernel" ||
                            (problem.kind == "self_test" && modules_.self_test.host_vips_fail());
    if (problem.kind == "self_test" && !has_failed) continue;
    const std::string kind{problem.kind};
    insert_finding({.severity = severity_of(!has_failed),
                    .cause = problem.text,
                    .next_step = "Fix this node's problem " + kind +
                                 " first; see `muster status` and the runbook",
                    .other_code = kind},
                   findings.problems);
  }
  return findings;
}

/// `statuses` must come from the running balancer. All VIPs share one decoded copy of each task.
void DiagnosisModule::set_vips(std::vector<lb::Balancer::VipStatus> statuses,
                               DiagnosisInput& input) const {
  std::map<TaskKey, std::shared_ptr<const Task>> decoded;
  for (const auto& task : input.tasks) decoded.emplace_hint(decoded.end(), key_of(*task), task);
  const lb::Balancer* const balancer = modules_.lb.running_balancer();
  for (lb::Balancer::VipStatus& status : statuses) {
    TaskList tasks;
    auto next = decoded.begin();  // the keys are sorted, so the next one is usually adjacent
    for (const TaskKey& key : balancer->table().tasks_of(status.vip)) {
      if (next == decoded.end() || next->first != key) next = decoded.try_emplace(key).first;
      std::shared_ptr<const Task>& task = next++->second;
      if (task == nullptr) task = modules_.state.view().task(key);
      if (task != nullptr) tasks.push_back(task);
    }
    input.vips.push_back({std::move(status), std::move(tasks)});
  }
}

void DiagnosisModule::add_check_results(DiagnosisInput& input) const {
  for (const auto& task : distinct_tasks(input)) {
    modules_.scheduler.add_health_reason(key_of(*task), input.node.check_results);
  }
}

void DiagnosisModule::add_vips(DiagnosisInput& input) const {
  std::map<VipLabel, bool> has_endpoint;
  for (const auto& task : input.tasks) {
    for (const TaskPort& port : task->ports) {
      for (const VipLabel& label : port.vips) has_endpoint[label] |= !port.endpoints.empty();
    }
  }
  std::map<std::string, VipLabel> declared;
  std::set<std::string> with_endpoint;
  for (const auto& [label, is_reachable] : has_endpoint) {
    const std::string& text = declared.emplace(vip_label(label), label).first->first;
    if (is_reachable) with_endpoint.insert(text);
  }
  if (declared.empty()) return;
  const lb::Balancer* const balancer = modules_.lb.running_balancer();
  input.balances = balancer != nullptr;
  if (input.balances) {
    const auto labels = convert_all(declared, [](const auto& entry) { return entry.second; });
    auto statuses = balancer->vips_of(labels);
    // A name's former address may now belong to another name.
    std::erase_if(statuses, [&](const auto& vip) { return !declared.contains(vip_label(vip)); });
    set_vips(std::move(statuses), input);
  }
  for (const DiagnosisInput::KnownVip& vip : input.vips) with_endpoint.erase(vip_label(vip.status));
  for (const std::string& text : with_endpoint) {
    const std::string reason{input.balances ? balancer->table().whose(declared.at(text)) : ""};
    input.rejected_vips.emplace(
        text, reason.empty() ? "it has no address yet, or a limit is reached" : reason);
  }
}

/// Returns nothing if neither Mesos nor the scheduler knows the app.
std::optional<DiagnosisInput> DiagnosisModule::local_input(const std::string& name) const {
  const cluster::Table& view = modules_.state.view();
  DiagnosisInput input{
      .id = name.starts_with('/') ? name : '/' + name,
      .tasks = tasks_of_app(modules_.state.task_index(), modules_.scheduler.parse_app(name))};
  if (input.tasks.empty()) {
    const AppRecord record = modules_.apps.record_of(input.id, modules_.apps.known_facts());
    bool is_known = record.verdict().is_fault() || record.wanted > 0;
    for (const auto& entry : view.frameworks()) {
      input.is_suspended |= modules_.scheduler.is_suspended(entry.first, input.id);
      is_known |= modules_.scheduler.find_app(entry.first, input.id) != nullptr;
    }
    if (!is_known && !input.is_suspended) return std::nullopt;
  } else {
    const std::string first = app_id_of(*input.tasks.front());
    const auto is_same_app = [&first](const auto& task) { return app_id_of(*task) == first; };
    if (std::ranges::all_of(input.tasks, is_same_app)) input.id = first;  // unlike a pod
  }
  add_vips(input);
  const Config& config = modules_.runtime.config;
  if (config.dns.enabled) input.naming = config.dns.naming;
  input.domain = config.dns.domain;
  input.node = node_findings();
  add_check_results(input);
  return input;
}

/// `argument` is the app's ID, a newline and its name. Most nodes have nothing to add.
void DiagnosisModule::send_local_part(const std::string& argument,
                                      const ClusterQueries::Respond& respond) const {
  const std::size_t newline = argument.find('\n');
  const std::string app = argument.substr(0, newline);
  api::AppPart part;
  const AppName name = modules_.scheduler.parse_app(app);
  if (name.prefix().empty()) return respond(std::nullopt);
  if (modules_.mesos.has_label_errors()) {
    for (const auto& task : tasks_of_app(modules_.state.task_index(), name)) {
      for (const auto& error : modules_.mesos.label_errors(task->id)) {
        const api::Diagnosis label = to_api(diagnose_label(error));
        const bool is_new = std::ranges::count(part.labels, label) == 0;
        if (is_new && part.labels.size() < kMaxPartRows) part.labels.push_back(label);
      }
    }
  }
  modules_.edge.describe_app(app, part);
  for (const AppFact& fact : modules_.apps.local_facts(app)) {
    if (part.facts.size() < kMaxPartRows) part.facts.push_back(to_api(fact, Clock::now()));
  }
  add_policy_of_app(modules_.policy.local_part(), argument.substr(newline + 1), part);
  if (part.routes.size() > kMaxPartRows) part.routes.resize(kMaxPartRows);
  if (part.denied.size() > kMaxPartRows) part.denied.resize(kMaxPartRows);
  respond(json::serialize(api::to_json(part)));
}

/// `argument` has an endpoint, the client's address and, for UDP, the word "udp". Only the
/// endpoint's host inspects it, and only for one query at a time.
void DiagnosisModule::inspect_port(const std::string& argument,
                                   const ClusterQueries::Respond& respond) {
  const auto words = split(argument);
  const auto port = words.size() >= 2 ? Endpoint::parse(words[0]) : std::nullopt;
  const auto client = port ? IpAddress::parse(words[1]) : std::nullopt;
  if (!port || !client) return respond(std::nullopt);
  const bool is_local = std::ranges::count(local_addresses(), port->address) > 0;
  if (!is_local || is_inspecting_->exchange(true)) return respond(std::string{});
  const Protocol protocol = words.back() == "udp" ? Protocol::udp : Protocol::tcp;
  asio::post(modules_.runtime.conntrack, [=, is_inspecting = is_inspecting_] {
    PortFault fault;
    run_isolated("a port inspection", [&] {
      const auto state = read_port_state(*port, protocol, *client);
      if (state) fault = explain_port(*port, protocol, *state);
    });
    *is_inspecting = false;
    const api::Diagnosis response{.cause = fault.cause, .next_step = fault.next_step};
    respond(json::serialize(api::to_json(response)));
  });
}

asio::awaitable<void> DiagnosisModule::probe_and_inspect(DiagnosisInput* input) {
  NodeFindings& node = input->node;
  node.probes = co_await probes_.run(probe_targets(*input), kFullProbeTimeout);
  const auto port = choose_port_to_inspect(distinct_tasks(*input), node);
  const auto self = modules_.runtime.config.node.own();
  if (!port || !self) co_return;
  node.inspected_endpoint = to_string(port->endpoint);
  node.inspected_protocol = port->protocol;
  ClusterQueries::Query query{.topic = kPortTopic,
                              .argument = node.inspected_endpoint + ' ' + self->to_string() +
                                          (port->protocol == Protocol::udp ? " udp" : "")};
  const ClusterQueries::Responses responses =
      co_await modules_.gossip.queries().run(std::move(query));
  for (const NodeResponse& response : *responses) {
    if (response.result != QueryResult::ok || response.text.empty()) continue;
    ErrorCode ignored;
    node.inspection = api::from_json<api::Diagnosis>(json::parse(response.text, ignored));
  }
}

// ---- Routes ----

void DiagnosisModule::add_routes(Router& router) {
  ClusterQueries& queries = modules_.gossip.queries();
  queries.add(kAppTopic, std::bind_front(&DiagnosisModule::send_local_part, this));
  queries.add(kPortTopic, std::bind_front(&DiagnosisModule::inspect_port, this));
  router.get("/v1/diagnosis/app", {.needs_state = true},
             [this](const Request& request) { return app_reply(request); });
  router.get("/v1/diagnosis/vips", {.needs_state = true},
             [this](const Request& request) { return vips_reply(request); });
}

Reply DiagnosisModule::app_reply(const Request& request) {
  std::string name{trim(request.text("app"))};
  if (name.empty() && !request.text("host").empty()) {
    name = app_with_host(modules_.state.task_index(), request.text("host"));
    if (name.empty()) return text_reply(404, "no app has this virtual host");
  }
  if (AppName{name}.prefix().empty() || name.size() > kMaxAppIdBytes) {
    return text_reply(400, "app: expected an app, like ?app=/shop/api");
  }
  if (!request.has_turn &&
      is_large_app(modules_.state.task_index(), modules_.lb.running_balancer(), AppName{name})) {
    return Queue::queries;
  }
  auto input = local_input(name);
  if (!input) {
    const bool is_slow = modules_.apps.tracker().apps().size() > kMaxLookupItems;
    return is_slow && !request.has_turn ? Queue::queries : unknown_app_reply(name);
  }
  const std::size_t items = count_diagnosed(*input);
  return metrics::work_after(
      [this, known = std::move(*input), probe = request.text("probe") == "true"]() mutable {
        return complete_app(std::move(known), probe);
      },
      items);
}

Reply DiagnosisModule::unknown_app_reply(const std::string& name) const {
  api::Strings ids;
  for (const auto& [id, app] : modules_.apps.tracker().apps()) {
    if (app.tasks > 0 || app.wanted() > 0) ids.push_back(id);
  }
  return [name, apps = std::move(ids)] {
    const auto similar = nearest(name.starts_with('/') ? name : '/' + name, apps);
    const std::string hint = similar
                                 ? "did you mean " + *similar + '?'
                                 : "check its deployment in the scheduler, or run `muster tasks`";
    return text_response("no app named " + in_quotes(name) + " has a task; " + hint + '\n', 404);
  };
}

asio::awaitable<Reply> DiagnosisModule::complete_app(DiagnosisInput input, bool probe) {
  const std::string name = input.tasks.empty() ? "" : app_name_of(*input.tasks.front());
  ClusterQueries::Query query{
      .topic = kAppTopic,
      .argument = input.id.substr(0, kMaxAppIdBytes) + '\n' + name.substr(0, kMaxAppIdBytes)};
  const ClusterQueries::Responses responses =
      co_await modules_.gossip.queries().run(std::move(query));
  const EdgeNodeList edge_nodes = modules_.edge.edge_nodes();
  const std::set<std::string> groups = edge_groups_of(input.tasks);
  for (const NodeResponse& response : *responses) {
    if (response.result == QueryResult::ok) {
      ErrorCode ignored;
      auto part = api::from_json<api::AppPart>(json::parse(response.text, ignored));
      for (api::AppRoute& route : part.routes) route.nodes = {response.address};
      input.parts.push_back(std::move(part));
      continue;
    }
    const auto node = std::ranges::find(edge_nodes, response.node, &Member::id);
    input.lacks_edge_part |= node != edge_nodes.end() && node->may_have_any_group(groups);
    if (response.status != MemberStatus::left) {
      input.unheard.push_back({response.address, failure_reason(response)});
    }
  }
  if (probe) co_await probe_and_inspect(&input);
  use_app_ids(input.parts, modules_.apps);
  AppFactList seen;
  for (const api::AppPart& part : input.parts) append_facts(part.facts, Clock::now(), seen);
  input.record = modules_.apps.record_of(input.id, std::move(seen));
  const Cost cost = std::max(cost_of(count_diagnosed(input)), Cost::some);
  auto build = [all = std::move(input)] { return json_response(diagnose_app(all)); };
  co_return Reply{std::move(build), cost};
}

Reply DiagnosisModule::vips_reply(const Request& request) {
  const VipFilter filter{request.text("vip"), modules_.state.task_index()};
  if (filter.empty()) return text_reply(400, "vip: expected a VIP, like ?vip=web.marathon:80");
  DiagnosisInput input{.id = {}, .node = node_findings()};
  if (modules_.lb.balancer() == nullptr) {
    if (!request.has_turn) return Queue::lists;
    for (const auto& task : filter.candidates(modules_.state.task_index())) {
      modules_.scheduler.add_health_reason(task->key(), input.node.check_results);
    }
    return {[cluster = deferred_snapshot(modules_.state.view()), filter, node = input.node,
             policy = modules_.runtime.config.lb.policy] {
              return planned_vips_response(cluster(), filter, node, policy);
            },
            Cost::listing};
  }
  if (const lb::Balancer* const balancer = modules_.lb.running_balancer()) {
    const std::vector<Vip> vips = filter.select(*balancer);
    if (!request.has_turn && count_backends(*balancer, vips) > kMaxDiagnosedItems) {
      return Queue::queries;
    }
    set_vips(balancer->statuses_of(vips), input);
    add_check_results(input);
  }
  const std::size_t items = count_diagnosed(input);
  return metrics::work_after(
      [this, input = std::move(input), probe = request.text("probe") == "true"]() mutable {
        return complete_vips(std::move(input), probe);
      },
      items);
}

asio::awaitable<Reply> DiagnosisModule::complete_vips(DiagnosisInput input, bool probe) {
  if (probe) co_await probe_and_inspect(&input);
  const lb::Balancer* const balancer = modules_.lb.running_balancer();
  const Cost cost = std::max(cost_of(count_diagnosed(input)), Cost::some);
  auto build = [all = std::move(input), recount = balancer ? balancer->recount() : nullptr] {
    auto vips =
        convert_all(all.vips, [](const DiagnosisInput::KnownVip& vip) { return vip.status; });
    if (recount) recount(vips);
    api::VipReports reports;
    reports.reserve(vips.size());
    for (std::size_t i = 0; i < vips.size(); ++i) {
      reports.push_back(diagnose_vip(vips[i], all.vips[i].tasks, all.node).report);
    }
    return json_response(reports);
  };
  co_return Reply{std::move(build), cost};
}

// ---- `muster wait` ----

/// Returns why this node cannot serve the VIPs of these tasks, or an empty string.
std::string DiagnosisModule::serving_failure(const TaskList& tasks) const {
  DiagnosisInput input{.id = {}, .tasks = tasks, .node = node_findings()};
  if (!input.node.problems.empty()) return "has a problem: " + input.node.problems.front().cause;
  add_vips(input);
  for (const auto& [label, reason] : input.rejected_vips) {
    if (input.balances) return "ignores the VIP " + label + ": " + reason;
  }
  for (const DiagnosisInput::KnownVip& vip : input.vips) {
    const auto [verdict, reasons, report] = diagnose_vip(vip.status, vip.tasks, input.node);
    // Replaced tasks are not meant to serve, as after scaling an app to zero.
    if (!verdict.has_failed() || report.total == 0) continue;
    return "cannot serve " + report.label + ": " + verdict.cause;
  }
  return {};
}

/// Probes the tasks' backends. Returns a reason if one of them refuses connections.
asio::awaitable<std::string> DiagnosisModule::refusal(TaskList tasks) {
  DiagnosisInput input{.id = {}, .tasks = std::move(tasks)};
  add_vips(input);
  input.node.probes = co_await probes_.run(probe_targets(input), kRefusalTimeout);
  for (const api::AppInstance& instance : diagnose_app(input).instances) {
    if (parse_reason(instance.reason) == Reason::connection_refused) {
      co_return instance.task + " is " + instance.why;
    }
  }
  co_return std::string{};
}

}  // namespace muster::daemon
