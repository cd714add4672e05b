// `/v1/connections`: the tcp connections that are open to backends now, from all nodes together. An
// autoscaler goes by them, and `muster drained` waits until there is none.

#include <charconv>
#include <map>
#include <set>
#include <sstream>
#include <utility>

#include "base/io/worker.hpp"
#include "daemon/gossip/cluster_query.hpp"
#include "daemon/gossip/mesh.hpp"
#include "daemon/http/api_parts.hpp"
#include "daemon/lb/drain_support.hpp"
#include "daemon/lb/listings.hpp"
#include "daemon/queries/connection_sums.hpp"
#include "daemon/queries/open_connections.hpp"

namespace muster::daemon {
namespace {

constexpr const char* kConnections = "connections";
/// Endpoints of one question: with the longest addresses they fit into it.
constexpr std::size_t kMostAsked = 20;
constexpr std::size_t kMostBackends = 200;
constexpr std::size_t kMaxCounts = 2'000;
/// A table of a million connections takes a second, and another node may have asked just before.
constexpr Duration kCountPatience{5'000};

/// How long after it ended a task can still be asked for.
constexpr Duration kRemember{3'600'000};
constexpr std::size_t kMostRemembered = 1'000;

/// Where tasks are that somebody has asked for: a task that ends takes its endpoints out of the
/// state, and its connections may stay.
class FormerTasks {
 public:
  void keep(const std::string& id, TaskPlace at) {
    const TimePoint now = Clock::now();
    std::erase_if(tasks_, [now](const auto& one) { return now - one.second.first > kRemember; });
    if (tasks_.size() < kMostRemembered) tasks_[id] = {now, std::move(at)};
  }
  const TaskPlace* find(const std::string& id) const {
    const auto found = tasks_.find(id);
    return found == tasks_.end() ? nullptr : &found->second.second;
  }

 private:
  std::map<std::string, std::pair<TimePoint, TaskPlace>> tasks_;
};

/// `10.0.0.1:31000 from here, from elsewhere`, a line each, of those that have any.
std::string counts_in(const OpenConnections& open, const std::set<Endpoint>& wanted) {
  std::string word;
  for (const Endpoint& at : wanted) {
    const auto found = open.to.find(at);
    if (found == open.to.end()) continue;
    word += to_string(at) + ' ' + std::to_string(found->second.from_here) + ' ' +
            std::to_string(found->second.from_elsewhere) + '\n';
  }
  return word;
}

std::set<Endpoint> endpoints_in(const std::string& text) {
  std::set<Endpoint> out;
  std::istringstream in{text};
  for (std::string one; in >> one;) {
    if (const auto at = Endpoint::parse(one)) out.insert(*at);
  }
  return out;
}

Answer summed(const Owners& owners, const std::vector<Questions::Outcome>& outcomes,
              json::array receiving) {
  ConnectionSums sums{owners};
  std::map<std::string, const NodeSaid*> nodes;
  for (const auto& outcome : outcomes) {
    for (const NodeSaid& said : *outcome) {
      // Connections of a node that was stopped on purpose, or died, are not looked at.
      if (said.status == MemberStatus::host_down) continue;
      const NodeSaid*& node = nodes[said.at];
      if (node == nullptr || said.said != Said::answer) node = &said;
      sums.add(said.at, said.text);
    }
  }
  std::size_t open = 0;
  json::array backends;
  for (const auto& [at, owner] : owners) {
    open += sums.to(at);
    backends.push_back(
        json::object{{"endpoint", to_string(at)}, {"task", owner.task}, {"open", sums.to(at)}});
  }
  bool complete = true;
  json::array of_nodes;
  for (const auto& [at, node] : nodes) {
    const std::string why = why_not(*node);
    const std::size_t from_it = sums.from(at);
    complete = complete && (why.empty() || node->status == MemberStatus::left);
    if (why.empty() && from_it == 0) continue;
    of_nodes.push_back(json::object{{"address", at}, {"open", from_it}, {"why", why}});
  }
  return [out = json::object{{"open", open},
                             {"complete", complete},
                             {"backends", std::move(backends)},
                             {"receiving", std::move(receiving)},
                             {"nodes", std::move(of_nodes)}}] { return as_json(out); };
}

boost::asio::awaitable<Answer> ask_connections(Questions& questions, Owners owners,
                                               json::array receiving) {
  std::vector<Questions::Outcome> outcomes;
  for (auto at = owners.begin(); at != owners.end();) {
    std::string about;
    for (std::size_t n = 0; n < kMostAsked && at != owners.end(); ++n, ++at) {
      about += (about.empty() ? "" : " ") + to_string(at->first);
    }
    Questions::Question question{.topic = kConnections,
                                 .about = std::move(about),
                                 .most = kMaxCounts,
                                 .patience = kCountPatience};
    Questions::Outcome said = co_await questions.ask(std::move(question));
    outcomes.push_back(std::move(said));
  }
  co_return summed(owners, outcomes, std::move(receiving));
}

TaskPlace place_of(const Task& task, const VipFilter& vip) {
  TaskPlace out{{}, task.agent_addresses};
  for (const TaskPort& port : task.ports) {
    if (port.protocol == "udp" || !vip.takes(port)) continue;
    out.endpoints.insert(out.endpoints.end(), port.endpoints.begin(), port.endpoints.end());
  }
  return out;
}

/// Ids, separated by commas.
std::set<std::string> ids_in(const std::string& text) {
  std::set<std::string> ids;
  std::istringstream in{text};
  for (std::string id; std::getline(in, id, ',');) {
    if (!id.empty()) ids.insert(id);
  }
  return ids;
}

std::string asked_for(const HttpRequest& request, const char* name) {
  const auto found = request.query.find(name);
  return found == request.query.end() ? std::string{} : found->second;
}

/// Whose connections somebody asks for.
struct Which {
  AppName app;
  VipFilter vip;
  std::set<std::string> ids;
};

struct Backends {
  Owners asked;
  std::map<std::string, TaskPlace> by_id;  // of those that were asked for by it
  std::set<Endpoint> taken;                // by tasks that nobody asks about
  std::vector<std::string> in_service;     // the IDs of the selected tasks that take connections
  std::vector<std::string> drained;        // the IDs of those that only a drain keeps out
};

void note_service(Task task, Backends& found) {
  const bool drained = task.exclusion == Exclusion::drained;
  if (drained) task.exclusion = Exclusion::none;
  if (backend_weight(task).value_or(0) == 0) return;
  (drained ? found.drained : found.in_service).push_back(task.id.str());
}

/// Lists the selected tasks that can still receive new connections, with the reason.
json::array receiving_tasks(const Backends& found, const Mesh* mesh) {
  json::array tasks;
  for (const std::string& id : found.in_service) {
    tasks.push_back(json::object{{"task", id}, {"why", "it is not drained; run `muster drain`"}});
  }
  if (mesh == nullptr || found.drained.empty()) return tasks;
  std::string addresses;
  const gossip::MemberList members = mesh->members();
  for (const UndrainedNode& node : undrained_nodes(*members)) {
    addresses += (addresses.empty() ? "" : ", ") + node.address;
  }
  if (addresses.empty()) return tasks;
  for (const std::string& id : found.drained) {
    tasks.push_back(json::object{
        {"task", id}, {"why", "the daemon is down or too old to drain it on " + addresses}});
  }
  return tasks;
}

Backends backends_of(const std::vector<cluster::StoredTask::Ptr>& tasks, const Which& which) {
  Backends found;
  const VipFilter all_ports{""};
  AppName app = which.app;
  for (const auto& kept : tasks) app.note(kept->id());
  for (const auto& kept : tasks) {
    const Task task = kept->task();
    const std::string& id = task.id.str();
    const bool named = which.ids.contains(id);
    const bool wanted =
        which.ids.empty() ? app.matches(task.id, task.name) && which.vip.takes(task) : named;
    TaskPlace at = place_of(task, which.ids.empty() ? which.vip : all_ports);
    if (!wanted) {
      found.taken.insert(at.endpoints.begin(), at.endpoints.end());
      continue;
    }
    for (const Endpoint& endpoint : at.endpoints) {
      found.asked.emplace(endpoint, BackendOwner{id, at.agent});
    }
    note_service(task, found);
    if (named) found.by_id[id] = std::move(at);
  }
  return found;
}

Answer refuse_connections(std::string why, unsigned status) {
  return [text = std::move(why) + '\n', status] { return as_text(text, status); };
}

/// All tasks are looked at: not on the control thread.
boost::asio::awaitable<Answer> answer_of(ApiSources from,
                                         std::vector<cluster::StoredTask::Ptr> tasks, Which which) {
  static FormerTasks former;  // of the control thread
  auto look = [tasks = std::move(tasks), which] { return backends_of(tasks, which); };
  auto looking = on_worker<Backends>(from.answers, std::move(look));
  Backends found = co_await std::move(looking);
  Owners& owners = found.asked;
  for (auto& [id, at] : found.by_id) former.keep(id, std::move(at));
  for (const std::string& id : which.ids) {
    if (found.by_id.contains(id)) continue;
    const auto* at = former.find(id);
    if (at == nullptr) co_return refuse_connections("no task has the ID " + id, 404);
    for (const Endpoint& endpoint : at->endpoints) {
      if (!found.taken.contains(endpoint)) owners.emplace(endpoint, BackendOwner{id, at->agent});
    }
  }
  if (owners.size() > kMostBackends) {
    co_return refuse_connections("the query matches more than " + std::to_string(kMostBackends) +
                                     " backends; select fewer with ?task=",
                                 400);
  }
  auto asking =
      ask_connections(from.questions, std::move(owners), receiving_tasks(found, from.mesh));
  co_return co_await std::move(asking);
}

}  // namespace

void answer_connections(const ApiSources& from) {
  const auto reader = std::make_shared<ConnectionReader>(from.control, from.counts);
  from.questions.add(
      kConnections, [reader](const std::string& about, const Questions::Reply& reply) {
        reader->read([wanted = endpoints_in(about), reply](const OpenConnections& open) {
          reply(counts_in(open, wanted));
        });
      });
}

Answer connections_answer(const ApiSources& from, const HttpRequest& request) {
  const AppName app = app_name(from, asked_for(request, "app"));
  const VipFilter vip{asked_for(request, "vip"), from.cluster.view()};
  std::set<std::string> ids = ids_in(asked_for(request, "task"));
  if (app.empty() && ids.empty() && vip.empty()) {
    return refuse_connections(
        "missing parameter: specify ?vip=web.marathon:80, ?app=web or ?task=ID,ID", 400);
  }
  return metrics::work_after(
      [from, tasks = from.cluster.view().list(), which = Which{app, vip, std::move(ids)}] {
        return answer_of(from, tasks, which);
      });
}

}  // namespace muster::daemon
