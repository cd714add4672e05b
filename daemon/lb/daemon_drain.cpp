// The control socket's requests `drain` and `undrain`.

#include <chrono>
#include <spdlog/spdlog.h>
#include <string>
#include <utility>
#include <vector>

#include <boost/json/array.hpp>

#include "daemon/daemon_impl.hpp"
#include "daemon/lb/drain_support.hpp"

namespace muster::daemon {
namespace {

boost::json::object refuse_drain(const std::string& reason) {
  return {{"ok", false}, {"error", reason}};
}

std::string drain_argument(const boost::json::object& request, const char* key) {
  const boost::json::value* const value = request.if_contains(key);
  return value != nullptr && value->is_string() ? std::string{value->get_string()} : std::string{};
}

/// Task IDs are unique only within a framework. An empty `framework` matches all frameworks.
std::vector<TaskKey> find_drain_targets(const cluster::Table& view, const TaskId& id,
                                        const std::string& framework, bool drain) {
  std::vector<TaskKey> found;
  for (const auto& [framework_id, known] : view.frameworks()) {
    if (!framework.empty() && framework != known->name && framework != framework_id.str()) continue;
    TaskKey key{framework_id, id};
    // A drain can be undone while its task is missing, so that the task serves when it returns.
    if (view.tasks().contains(key) || (!drain && view.drains().contains(key))) {
      found.push_back(std::move(key));
    }
  }
  return found;
}

boost::json::array undrained_nodes_json(const Mesh* mesh) {
  boost::json::array nodes;
  if (mesh == nullptr) return nodes;
  const gossip::MemberList members = mesh->members();
  for (const UndrainedNode& node : undrained_nodes(*members)) {
    nodes.push_back(boost::json::object{{"address", node.address},
                                        {"reason", node.outdated ? "outdated" : "daemon_down"}});
  }
  return nodes;
}

}  // namespace

boost::json::object Daemon::Impl::control_drain(const boost::json::object& request, bool drain,
                                                Control::Peer peer) {
  const std::string id = drain_argument(request, "task");
  if (id.empty()) return refuse_drain("the request needs a task ID in the string field \"task\"");
  if (mesh_ != nullptr && !mesh_->signing_hindrance().empty()) {
    return refuse_drain("other nodes would reject the change: " + mesh_->signing_hindrance() +
                        "; run the command on a node that has a listed signing key");
  }
  const std::string framework = drain_argument(request, "framework");
  const auto keys = find_drain_targets(cluster_.view(), TaskId{id}, framework, drain);
  if (keys.empty()) {
    return refuse_drain(!complete_
                            ? "this node has not received the cluster state yet; try again"
                            : "no task " + (framework.empty() ? "" : "of " + framework + ' ') +
                                  "has the ID " + id + "; `muster tasks` lists the IDs");
  }
  if (keys.size() > 1) {
    return refuse_drain("several frameworks have a task " + id + "; select one with --framework");
  }
  const auto delta =
      cluster_.set_drained(keys.front(), drain, Clock::now(), std::chrono::system_clock::now());
  if (!delta) {
    return refuse_drain("the limit of " + std::to_string(cluster::kMaxDrains) +
                        " drained and undrained tasks is reached; stop some of these tasks first");
  }
  spdlog::info("control: user {} (pid {}) {} task {}", peer.uid, peer.pid,
               drain ? "drained" : "undrained", id);
  deliver(*delta);
  if (saver_ != nullptr) saver_->changed();  // The delta is empty if the task is out of service.
  return {{"ok", true},
          {"task", id},
          {"drained", drain},
          {"gossip", mesh_ != nullptr},
          {"ignored_by", undrained_nodes_json(mesh_.get())}};
}

}  // namespace muster::daemon
