#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "dev/apps/app.hpp"

/// What a Mesos master knows, in the emulator's own words. Deliberately shares nothing with
/// mesos/: a parser and the emulator it is tested against must not share a mistake.
namespace muster::dev {

/// Nanoseconds since 1970, as the operator API gives them; /state shows the same as seconds.
using WallTime = std::int64_t;

enum class MesosState : std::uint8_t {
  staging,
  starting,
  running,
  killing,
  finished,
  failed,
  killed,
  lost,
  unreachable,
};

std::string_view to_string(MesosState) noexcept;  // "TASK_RUNNING"
bool is_terminal(MesosState) noexcept;

struct PortForward {
  std::uint16_t host_port;
  std::uint16_t container_port;
  std::string protocol;
};

struct MesosNetwork {
  std::vector<std::string> addresses;  // IPv6 carries its prefix length, as Mesos' CNI leaves it
  std::string name;                    // empty for host networking
  std::vector<PortForward> forwards;
  std::optional<std::vector<Label>> labels = {};  // Marathon sets them even if there are none
};

struct MesosContainer {
  bool docker = false;
  std::string image;         // of a Docker container
  std::string network_name;  // empty for the host network and for Docker's bridge
  std::vector<PortForward> forwards;
  std::vector<MesosNetwork> further_networks = {};                // without addresses
  std::map<std::string, std::vector<Label>> network_labels = {};  // by network name
  std::string docker_network = {};                                // "HOST", "BRIDGE" or "USER"
  bool in_pod = false;  // belongs to a pod's executor or to one of its tasks
};

/// The executor of a pod's instance. It runs one task per container.
struct MesosExecutor {
  std::string id;
  ExecutorResources resources;  // in addition to those of its tasks
  std::vector<std::uint16_t> ports;
  std::vector<Label> labels;
  MesosContainer container;
};

struct MesosVolume {
  std::string id;
  std::string container_path;
  double size = 0;  // MiB
};

/// Marathon reserves all resources of an instance that has a persistent volume.
struct MesosReservation {
  std::string instance_id;
  std::vector<MesosVolume> volumes = {};
};

struct MesosPort {
  std::uint16_t number;
  std::optional<std::string> name;
  std::string protocol;
  std::vector<Label> labels;
};

struct MesosHealthCheck {
  HealthKind kind = HealthKind::http;
  bool tls = false;
  double delay_seconds = 0;
  double interval_seconds = 0;
  double timeout_seconds = 0;
  double grace_period_seconds = 0;
  unsigned consecutive_failures = 0;
  std::uint16_t port = 0;
  std::string path;
  std::string command;
};

struct MesosAgent {
  std::string id;
  std::string hostname;
  std::string address;
  std::uint16_t port = 5051;
  double cpus = 0;
  double mem = 0;
  double disk = 0;
  std::vector<Label> attributes{};
};

/// What the scheduler hands over at launch.
struct MesosTask {
  std::string id;
  std::string name;
  std::string agent_id;
  double cpus = 0;
  double mem = 0;
  double disk = 0;
  std::vector<std::uint16_t> ports;
  std::vector<Label> labels;
  std::string discovery_name;
  std::vector<MesosPort> discovery_ports;
  std::optional<MesosContainer> container;
  std::optional<MesosHealthCheck> health_check;
  bool has_discovery = true;
  std::optional<MesosExecutor> executor = {};  // set only for the tasks of a pod
  std::string role = "*";
  std::optional<MesosReservation> reservation = {};
  std::optional<HealthKind> general_check = {};
  std::optional<double> kill_grace_seconds = {};
};

enum class StatusReason : std::uint8_t {
  none,
  health_check_updated,
  agent_removed,
  framework_removed,
};

/// One status update, as an executor or the master sends it.
struct MesosStatus {
  MesosState state = MesosState::staging;
  WallTime time = 0;
  std::string message{};
  bool from_master = false;
  StatusReason reason = StatusReason::none;
  std::optional<bool> healthy{};
  /// The task is already running, because this update had to wait for an acknowledgement.
  bool is_overtaken = false;
  // The container's part; all empty in an update of the master's own.
  std::string container_id{};
  std::string parent_container_id{};  // the executor's container, for the tasks of a pod
  std::vector<MesosNetwork> networks{};
  std::int64_t executor_pid = 0;
  std::string uuid{};  // base64; filled in by Master
};

}  // namespace muster::dev
