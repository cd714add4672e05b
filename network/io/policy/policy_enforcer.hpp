#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include <boost/asio/any_io_executor.hpp>

#include "network/core/docker_containers.hpp"
#include "network/core/new_containers.hpp"
#include "network/io/policy/policy_table.hpp"

namespace muster::network {

/// Maintains the policy tables for the daemon on a dedicated thread. It applies changes of the
/// cluster, repairs other processes' changes, ends connections that are no longer allowed, and
/// reads the denials. Call it only from the control thread.
class PolicyEnforcer {
 public:
  struct Settings {
    NodeFile node;          // with the mode `off`, the tables are removed
    std::string directory;  // shared with muster-cni
    NodeAddresses nodes;
    std::set<IpAddress> edges;
    std::set<IpAddress> relays;  // of the nodes whose check of outside clients is trusted
    std::set<IpAddress> own;     // this node's addresses
    bool nodes_complete = false;
    bool containers_complete = false;  // see PolicyPeers
    bool has_recent_tasks = false;     // a task that Mesos has just launched would be known
    friend bool operator==(const Settings&, const Settings&) = default;
  };

  /// Sent about once a second while policy is on.
  struct Report {
    std::string error;      // empty if the tables are up to date
    bool repaired = false;  // another process had changed them
    std::shared_ptr<const std::vector<ContainerFile>> containers;  // never null
    DockerLinks docker_links = {};
    std::set<IpAddress> closed_without_file = {};
    std::set<IpAddress> admitted = {};  // see admitted_docker_addresses()
    // These are the increases since the previous report.
    PolicyCounts counts;
    std::map<Denial, std::uint64_t> denials;  // 0 for a connection that was found open
    bool lost_denials = false;                // the kernel had no room for some
  };

  /// `was_on`: policy was on when the daemon last ran, so missing tables have been flushed.
  /// `task_label_networks` are those of that run's node file.
  PolicyEnforcer(boost::asio::any_io_executor control, std::function<void(Report)> on_report,
                 bool was_on, std::vector<std::string> task_label_networks);
  /// Leaves the tables in place.
  ~PolicyEnforcer();
  PolicyEnforcer(const PolicyEnforcer&) = delete;
  PolicyEnforcer& operator=(const PolicyEnforcer&) = delete;

  void configure(Settings settings);
  /// Replaces all containers of other nodes, together with the settings.
  void configure(Settings settings, Memberships containers, RemoteContainers protected_containers);
  void update(MembershipChanges changes, RemoteChanges protected_containers);
  void set_task_labels(TaskLabelsByAddress labels, WaitingTasks waiting);

 private:
  class Worker;
  std::unique_ptr<Worker> worker_;
};

}  // namespace muster::network
