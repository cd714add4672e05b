#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/problems.hpp"
#include "base/task.hpp"
#include "mesos/core/vip_label.hpp"

namespace muster::mesos {

// Bounds of one task. Far above what schedulers make; what is beyond is left out with a Problem.
inline constexpr std::size_t kMaxPorts = 256;
inline constexpr std::size_t kMaxHostPorts = 1024;
inline constexpr std::size_t kMaxVipsPerPort = 256;
inline constexpr std::size_t kMaxLabels = 1024;
inline constexpr std::size_t kMaxAddresses = 32;
inline constexpr std::size_t kMaxMappings = 256;
inline constexpr std::size_t kMaxStatuses = 64;
inline constexpr std::size_t kMaxText = 1024;  // octets of an id or a name

/// What the label `network-scope` of a port says its number is.
enum class PortScope : std::uint8_t { undeclared, host, container };

/// A label that is about a VIP, as written.
struct KeyedValue {
  std::string key;
  std::string value;
};

/// A port as DiscoveryInfo declares it.
struct DeclaredPort {
  std::string name;
  std::string protocol;  // lower-cased
  Port number;
  PortScope scope = PortScope::undeclared;
  std::string network_name;               // the label `network-name`; empty: not declared
  std::vector<KeyedValue> vips;           // its VIP labels
  std::vector<KeyedValue> policies;       // the same, each under the key of its VIP
  std::vector<KeyedValue> canaries = {};  // labels `VIP_0_CANARY_PERCENT`, keyed like policies
};

/// `host_port` of the agent leads to `container_port` in the container.
struct PortMapping {
  Port host_port;
  Port container_port;
  std::optional<Protocol> protocol;  // none: both
  friend auto operator<=>(const PortMapping&, const PortMapping&) = default;
};

struct ContainerAddress {
  IpAddress address;
  std::string network;  // name of its NetworkInfo; may be empty
  friend auto operator<=>(const ContainerAddress&, const ContainerAddress&) = default;
};

/// Which of a task's ports a label of the task is about.
struct PortChoice {
  std::size_t index = 0;  // among its host ports, from 0; of no meaning if it is named
  std::string name = {};  // the port's, or its number in the container; in small letters
  friend bool operator==(const PortChoice&, const PortChoice&) = default;
};

/// A task label `vip_port0: tcp://…` or `vip_port_http: tcp://…`.
struct ChosenVip {
  PortChoice port;
  Protocol protocol;
  std::string value;
};

/// A task label `vip_port0_policy` or `vip_port0_canary_percent`.
struct ChosenPolicy {
  PortChoice port;
  std::string value;
};

/// On a `bridge`, other nodes reach a container only through port mappings.
enum class NetworkMode : std::uint8_t { unknown, host, container, bridge };

/// The CNI network that Marathon uses for `container/bridge` by default.
inline constexpr std::string_view kMesosBridgeNetwork = "mesos-bridge";

/// What one TaskStatus adds to a task.
struct StatusInfo {
  TaskState state = TaskState::staging;
  std::optional<bool> healthy;
  bool has_networks = false;  // network_infos were there, so addresses and mappings say something
  std::vector<ContainerAddress> addresses;
  std::vector<PortMapping> mappings;
  std::uint64_t time_ms = 0;  // Unix time; 0 if the status has none
  Labels groups = {};         // the policy group of each network, by group_key()
};

/// A task as a master tells it, before it is joined with its agent and framework: what is needed
/// to build the Task again when one of the three changes.
struct TaskInfo {
  AgentId agent;
  std::string name;
  std::string discovery_name;
  std::string pod_executor;  // the executor's ID; empty unless the task is a container of a pod
  TaskState state = TaskState::staging;
  bool has_health_check = false;
  std::optional<bool> healthy;  // of the newest status
  NetworkMode network = NetworkMode::unknown;
  std::vector<DeclaredPort> ports;
  std::vector<Port> host_ports;
  std::vector<ChosenVip> chosen_vips;
  std::vector<ChosenPolicy> chosen_policies;
  std::vector<KeyedValue> vips;                 // labels `VIP_0` of the task itself
  std::vector<KeyedValue> policies;             // the same, each under the key of its VIP
  std::vector<PortMapping> container_mappings;  // of the container
  std::vector<PortMapping> status_mappings;     // of the newest RUNNING status; for pods
  std::vector<ContainerAddress> addresses;      // of the newest RUNNING status that has any
  Shared<Labels> edge_labels;
  std::optional<bool> single;             // the label MUSTER_SINGLE
  bool first_status_running = false;      // the oldest known status is TASK_RUNNING
  std::uint64_t first_status_ms = 0;      // Unix time of that status; 0 if unknown
  std::vector<KeyedValue> canaries = {};  // like `policies`
  std::vector<ChosenPolicy> chosen_canaries = {};
  std::string misspelled_canary_key = {};  // of a label of the task or of a port
};

/// Adds policy groups, by group_key(). A network keeps the first group that was reported for it.
void add_groups(TaskInfo& task, Labels groups);

/// Takes a newer status into the task; the task's state is not touched, as that of a status can
/// be behind it (TASK_UPDATED has both).
void merge_status(TaskInfo& task, StatusInfo status);

/// Joins a task with what is known about its agent and framework. Appends to `problems`, unless
/// null, what was wrong with its VIP labels. `vips` is for many tasks.
Task make_task(const TaskKey& key, TaskInfo info, const Agent& agent, const Framework& framework,
               Problems* problems, VipReader& vips);
Task make_task(const TaskKey& key, TaskInfo info, const Agent& agent, const Framework& framework,
               Problems* problems);

/// The ports of a task with their endpoints and VIPs: mappings, `vip_port<N>` and discovery
/// brought together, by the rules of dcos_net_mesos_listener. `canaries` receives the task's canary
/// percentages, by canary_key().
std::vector<TaskPort> make_ports(const TaskInfo& info, const std::vector<IpAddress>& agent,
                                 const std::string& framework_name, const std::string& task_id,
                                 Problems* problems, VipReader& vips, Labels* canaries = nullptr);

}  // namespace muster::mesos
