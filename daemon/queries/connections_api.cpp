// /v1/connections: the open TCP connections to backends, from all nodes. Autoscalers read it, and
// `muster drained` waits until there are none.

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "api/queries.hpp"
#include "base/io/worker.hpp"
#include "base/policy_labels.hpp"
#include "base/text.hpp"
#include "daemon/gossip/gossip_module.hpp"
#include "daemon/http/router.hpp"
#include "daemon/lb/drain.hpp"
#include "daemon/lb/lb_module.hpp"
#include "daemon/lb/listings.hpp"
#include "daemon/queries/connection_sums.hpp"
#include "daemon/queries/query_module.hpp"
#include "daemon/scheduler.hpp"
#include "daemon/state/cluster_state.hpp"
#include "host/docker_ports.hpp"
#include "lb/io/calls/open_connections.hpp"

namespace muster::daemon {
namespace {

constexpr const char* kConnectionsTopic = "connections";
constexpr std::size_t kEndpointsPerQuery = 20;  // fits into one query with the longest addresses
constexpr std::size_t kMaxQueriedBackends = 200;
constexpr std::size_t kMaxCountsBytes = 2'000;
/// Reading a million connections takes a second, and may have to wait for another node's query.
constexpr Duration kCountTimeout{5'000};

struct TaskLocation {
  std::vector<Endpoint> endpoints;
  std::vector<IpAddress> agent_addresses;
};

/// Remembers the tasks that clients have requested by ID, because a task's connections can outlive
/// its entry in the cluster state.
class RecentTasks {
 public:
  static constexpr Duration kRetention{3'600'000};
  static constexpr std::size_t kMaxTasks = 1'000;

  void add(const std::string& id, TaskLocation location) {
    const TimePoint now = Clock::now();
    std::erase_if(tasks_,
                  [now](const auto& entry) { return now - entry.second.first > kRetention; });
    if (tasks_.size() < kMaxTasks) tasks_[id] = {now, std::move(location)};
  }
  const TaskLocation* find(const std::string& id) const {
    const auto found = tasks_.find(id);
    return found == tasks_.end() ? nullptr : &found->second.second;
  }

 private:
  std::map<std::string, std::pair<TimePoint, TaskLocation>> tasks_;
};

struct TaskSelector {
  AppName app;
  VipFilter vip;
  std::set<std::string> ids;  // take precedence
};

struct SelectedBackends {
  BackendOwners owners;
  std::map<std::string, TaskLocation> by_id;  // the tasks that were selected by ID
  std::set<Endpoint> of_other_tasks;
  std::vector<std::string> in_service;  // the IDs of the tasks that receive new connections
  std::vector<std::string> drained;     // the IDs of those that would, but for a drain
};

TaskLocation locate_task(const Task& task, const VipFilter& vip) {
  TaskLocation location{{}, task.agent_addresses};
  for (const TaskPort& port : task.ports) {
    if (port.protocol == "udp" || !vip.matches(port)) continue;
    location.endpoints.insert(location.endpoints.end(), port.endpoints.begin(),
                              port.endpoints.end());
    // With network policy, clients bypass the host ports of a container that has a group.
    if (!port.container_port || !has_group_label(*task.edge_labels)) continue;
    for (const IpAddress& address : task.addresses) {
      location.endpoints.push_back({address, *port.container_port});
    }
  }
  return location;
}

/// Returns the tasks that may have taken over the endpoints of a task that has ended.
StoredTasks possible_successors(const TaskIndex& index, const TaskLocation& ended,
                                std::size_t limit) {
  StoredTasks tasks;
  std::set<IpAddress> addresses;
  for (const Endpoint& endpoint : ended.endpoints) addresses.insert(endpoint.address);
  for (const IpAddress& address : addresses) {
    // The address of a container can move to any node.
    if (!std::ranges::contains(ended.agent_addresses, address)) return index.all(limit);
    tasks.append_range(index.on_agent(address.to_string()));
  }
  return tasks;
}

/// Returns a superset of the selected tasks, or any more than `limit` tasks.
StoredTasks candidate_tasks(const TaskIndex& index, const RecentTasks& recent,
                            const TaskSelector& selector, std::size_t limit) {
  if (selector.ids.empty()) {
    return selector.app.empty() ? selector.vip.candidates(index, limit)
                                : index.app_candidates(selector.app, limit);
  }
  std::map<TaskKey, cluster::StoredTask::Ptr> tasks;  // the order decides who owns an endpoint
  for (const std::string& id : selector.ids) {
    StoredTasks found = index.with_id(id);
    if (const TaskLocation* const ended = found.empty() ? recent.find(id) : nullptr) {
      found = possible_successors(index, *ended, limit);
    }
    if (found.size() > kMaxLookupItems) return index.all(limit);
    for (auto& task : found) tasks.emplace(task->key(), std::move(task));
  }
  return convert_all(tasks, [](const auto& entry) { return entry.second; });
}

SelectedBackends select_backends(const StoredTasks& tasks, TaskSelector selector) {
  SelectedBackends found;
  const bool by_id = !selector.ids.empty();
  if (by_id) selector.vip = VipFilter{""};
  for (const auto& stored : tasks) selector.app.note(stored->id());
  for (const auto& stored : tasks) {
    Task task = stored->task();
    const std::string& id = task.id.str();
    TaskLocation location = locate_task(task, selector.vip);
    const bool selected = by_id ? selector.ids.contains(id)
                                : selector.app.matches(task.id, task.name, task.discovery_name) &&
                                      selector.vip.matches(task);
    if (!selected) {
      found.of_other_tasks.insert(location.endpoints.begin(), location.endpoints.end());
      continue;
    }
    for (const Endpoint& endpoint : location.endpoints) {
      found.owners.emplace(endpoint, BackendOwner{id, location.agent_addresses});
    }
    if (by_id) found.by_id[id] = std::move(location);
    const bool drained = task.exclusion == Exclusion::drained;
    if (drained) task.exclusion = Exclusion::none;
    if (backend_weight(task).value_or(0) > 0)
      (drained ? found.drained : found.in_service).push_back(id);
  }
  return found;
}

/// Returns this node's response in the format of ConnectionSums::add(). `argument` lists endpoints.
std::string encode_counts(const lb::OpenConnections& open, const std::string& argument) {
  std::set<Endpoint> endpoints;
  for (const auto& word : split(argument)) {
    if (const auto endpoint = Endpoint::parse(word)) endpoints.insert(*endpoint);
  }
  std::string text;
  for (const Endpoint& endpoint : endpoints) {
    const auto found = open.find(endpoint);
    if (found == open.end()) continue;
    text += to_string(endpoint) + ' ' + std::to_string(found->second.outgoing) + ' ' +
            std::to_string(found->second.incoming) + '\n';
  }
  return text;
}

/// Lists the selected tasks that can still receive new connections, with the reason.
std::vector<api::ReceivingTask> receiving_tasks(const SelectedBackends& backends,
                                                const std::vector<Member>& members) {
  std::vector<api::ReceivingTask> tasks;
  tasks.reserve(backends.in_service.size());
  for (const std::string& id : backends.in_service) {
    tasks.push_back({.task = id, .why = "it is not drained; run `muster drain`"});
  }
  const std::string addresses = join(undrained_nodes(members));
  if (addresses.empty()) return tasks;
  for (const std::string& id : backends.drained) {
    tasks.push_back({.task = id, .why = "the daemon is down on " + addresses});
  }
  return tasks;
}

api::Connections sum_connections(const SelectedBackends& selected,
                                 const std::vector<Member>& members,
                                 const std::vector<ClusterQueries::Responses>& rounds) {
  ConnectionSums sums{selected.owners};
  std::map<std::string, const NodeResponse*> by_address;  // a failure, if the node had any
  for (const auto& responses : rounds) {
    for (const NodeResponse& response : *responses) {
      if (response.status == MemberStatus::host_down) continue;  // it has no connections
      const NodeResponse*& node = by_address[response.address];
      if (node == nullptr || response.result != QueryResult::ok) node = &response;
      sums.add(response.address, response.text);
    }
  }
  std::size_t open = 0;
  std::vector<api::BackendConnections> backends;
  for (const auto& [endpoint, owner] : selected.owners) {
    open += sums.to(endpoint);
    backends.push_back(
        {.endpoint = to_string(endpoint), .task = owner.task, .open = sums.to(endpoint)});
  }
  bool complete = true;
  std::vector<api::NodeConnections> nodes;
  for (const auto& [address, node] : by_address) {
    const std::string failure = failure_reason(*node);
    const std::size_t count = sums.from(address);
    complete = complete && (failure.empty() || node->status == MemberStatus::left);
    if (failure.empty() && count == 0) continue;
    nodes.push_back({.address = address, .open = count, .why = failure});
  }
  return {.open = open,
          .complete = complete,
          .backends = std::move(backends),
          .receiving = receiving_tasks(selected, members),
          .nodes = std::move(nodes)};
}

asio::awaitable<Reply> query_connections(const QueryModule::Dependencies* modules,
                                         std::shared_ptr<RecentTasks> recent, TaskSelector selector,
                                         StoredTasks candidates) {
  asio::thread_pool& pool = modules->runtime.http_workers().of(cost_of(count_items(candidates)));
  auto select = [tasks = std::move(candidates), selector] {
    return select_backends(tasks, selector);
  };
  auto selecting = on_worker<SelectedBackends>(pool, std::move(select));
  SelectedBackends selected = co_await std::move(selecting);
  BackendOwners& owners = selected.owners;
  for (auto& [id, location] : selected.by_id) recent->add(id, std::move(location));
  for (const std::string& id : selector.ids) {
    if (selected.by_id.contains(id)) continue;
    const TaskLocation* const location = recent->find(id);
    if (location == nullptr) co_return text_reply(404, "no task has the ID " + id);
    for (const Endpoint& endpoint : location->endpoints) {
      if (selected.of_other_tasks.contains(endpoint)) continue;
      owners.emplace(endpoint, BackendOwner{id, location->agent_addresses});
    }
  }
  selected.of_other_tasks = {};  // it can be large, and the queries take long
  if (owners.size() > kMaxQueriedBackends) {
    co_return text_reply(400, "the query matches more than " + std::to_string(kMaxQueriedBackends) +
                                  " backends; select fewer with ?task=");
  }
  const gossip::MemberList members = modules->gossip.advertised_members();
  std::vector<ClusterQueries::Responses> rounds;
  for (auto next = owners.begin(); next != owners.end();) {
    ClusterQueries::Query query{.topic = kConnectionsTopic,
                                .max_response_bytes = kMaxCountsBytes,
                                .timeout = kCountTimeout};
    for (std::size_t n = 0; n < kEndpointsPerQuery && next != owners.end(); ++n, ++next) {
      query.argument += (n == 0 ? "" : " ") + to_string(next->first);
    }
    ClusterQueries::Responses responses = co_await modules->gossip.queries().run(std::move(query));
    rounds.push_back(std::move(responses));
  }
  const api::Connections body = sum_connections(selected, *members, rounds);
  co_return [body] { return json_response(body); };
}

Reply connections_reply(const QueryModule::Dependencies& modules,
                        const std::shared_ptr<RecentTasks>& recent, const Request& request) {
  TaskSelector selector{modules.scheduler.parse_app(request.text("app")),
                        VipFilter{request.text("vip"), modules.state.task_index()},
                        {}};
  const std::string ids = request.text("task");
  for (const auto& id : split(ids, ",")) selector.ids.emplace(id);
  if (selector.app.empty() && selector.vip.empty() && selector.ids.empty()) {
    return text_reply(400,
                      "missing parameter: specify ?vip=web.marathon:80, ?app=web or ?task=ID,ID");
  }
  StoredTasks tasks = candidate_tasks(modules.state.task_index(), *recent, selector,
                                      request.has_turn ? TaskIndex::kNoLimit : kMaxLookupItems);
  if (!request.has_turn && count_items(tasks) > kMaxLookupItems) return Queue::queries;
  constexpr std::size_t kPointersPerItem = 200;  // the request keeps no decoded task
  const std::size_t items = tasks.size() / kPointersPerItem;
  return metrics::work_after(
      [&modules, recent, selector, tasks = std::move(tasks)]() mutable {
        return query_connections(&modules, recent, selector, std::move(tasks));
      },
      items);
}

}  // namespace

void add_connections_route(Router& router, const QueryModule::Dependencies& modules) {
  const auto reader = std::make_shared<lb::ConnectionReader>(
      modules.runtime.control(), modules.runtime.conntrack,
      [&ports = modules.runtime.docker_ports, accepts = modules.runtime.config.lb.forward_accept] {
        return host::published_ports(host::DockerPortsCell::Reader{ports}.get(), accepts);
      });
  modules.gossip.queries().add(
      kConnectionsTopic,
      [reader, &modules](const std::string& argument, const ClusterQueries::Respond& respond) {
        // A drained task must not get a connection after the count.
        if (lb::Balancer* const balancer = modules.lb.running_balancer()) balancer->flush_burst();
        reader->read([argument, respond](const lb::OpenConnections& open) {
          respond(encode_counts(open, argument));
        });
      });
  router.get("/v1/connections", {.needs_state = true},
             [&modules, recent = std::make_shared<RecentTasks>()](const Request& request) {
               return connections_reply(modules, recent, request);
             });
}

}  // namespace muster::daemon
