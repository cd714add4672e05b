#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"

namespace muster::dev {

struct Label {
  std::string key;
  std::string value;
  friend bool operator==(const Label&, const Label&) = default;
};

enum class NetworkMode : std::uint8_t { host, bridge, container };

/// One entry of portDefinitions or portMappings.
struct AppPort {
  /// Host networking with requirePorts, or a portMapping with a fixed hostPort: this port and no
  /// other. Empty means: any free one.
  std::optional<std::uint16_t> fixed_host_port;
  /// False for a portMapping without hostPort: reachable at the container's own address only.
  bool wants_host_port = true;
  /// portMappings only; 0 means "the same as the host port".
  std::optional<std::uint16_t> container_port;
  /// Marathon's own number for load balancers, 0 if any will do. No instance listens on it.
  std::uint16_t service_port = 0;
  std::optional<std::string> name;
  std::vector<std::string> protocols{"tcp"};  // "udp,tcp" is two
  std::vector<Label> labels;
  std::string network_name = {};  // the first of `networkNames`; empty: the app's first network
  bool in_discovery = true;       // false for a pod's endpoint without `protocol`
  friend bool operator==(const AppPort&, const AppPort&) = default;
};

enum class HealthKind : std::uint8_t { http, tcp, command };

struct AppHealthCheck {
  HealthKind kind = HealthKind::http;
  /// False for Marathon's own HTTP and TCP checks: their results never reach Mesos.
  bool by_mesos = true;
  bool tls = false;  // of kind http: HTTPS
  std::string path = "/";
  bool has_path = false;  // whether the definition sets `path`
  std::optional<std::size_t> port_index;
  std::optional<std::uint16_t> port;
  std::string command;
  double delay_seconds = 15;
  double grace_period_seconds = 300;
  double interval_seconds = 60;
  double timeout_seconds = 20;
  unsigned max_consecutive_failures = 3;  // with 0, only Marathon's own checks never kill
  friend bool operator==(const AppHealthCheck&, const AppHealthCheck&) = default;
};

/// Marathon runs this check against new tasks during a deployment, until it passes once.
struct AppReadinessCheck {
  std::string name = "readinessCheck";
  bool tls = false;
  std::string path = "/";
  std::size_t port_index = 0;
  double interval_seconds = 30;
  double timeout_seconds = 10;
  std::vector<unsigned> ready_statuses{200};
  friend bool operator==(const AppReadinessCheck&, const AppReadinessCheck&) = default;
};

struct AppContainer {
  bool docker = false;  // else the Mesos containerizer
  std::string image;
  friend bool operator==(const AppContainer&, const AppContainer&) = default;
};

/// One container of a pod. All containers of an instance share a network namespace.
struct PodContainer {
  std::string name;
  std::size_t first_port = 0;  // its endpoints are a range of App::ports
  std::size_t port_count = 0;
  std::vector<Label> labels = {};
  double cpus = 0.1;
  double mem = 32;
  double disk = 0;
  std::optional<std::size_t> health_check = {};  // an index in App::checks
  friend bool operator==(const PodContainer&, const PodContainer&) = default;
};

/// The resources of a pod's executor, with Marathon's defaults.
struct ExecutorResources {
  double cpus = 0.1;
  double mem = 32;
  double disk = 10;
  friend bool operator==(const ExecutorResources&, const ExecutorResources&) = default;
};

struct PersistentVolume {
  std::string container_path;
  double size = 0;  // MiB
  friend bool operator==(const PersistentVolume&, const PersistentVolume&) = default;
};

/// The JSON object that an app was read from, which a partial update starts with. Its spelling does
/// not affect the comparison of apps.
struct AppSource {
  std::string json;
  friend bool operator==(const AppSource&, const AppSource&) { return true; }
};

/// A Marathon app definition, as far as a launcher of local processes can honour it.
struct App {
  std::string id;  // absolute: "/product/web"
  std::string cmd;
  std::vector<std::string> args;  // used when cmd is empty
  /// There is no command that could run here: a server in its place listens on the app's ports.
  bool stand_in = false;
  std::string version;  // when it was last changed, as Marathon says it; empty: now
  std::vector<Label> env;
  unsigned instances = 1;
  double cpus = 1;
  double mem = 128;
  double disk = 0;
  unsigned gpus = 0;
  std::string role = "*";
  std::vector<PersistentVolume> volumes = {};
  ExecutorResources executor_resources = {};  // used only by pods
  NetworkMode network = NetworkMode::host;
  std::string network_name;
  std::vector<std::string> further_networks;                      // for eth1, eth2 and so on
  std::map<std::string, std::vector<Label>> network_labels = {};  // by network name
  std::vector<AppPort> ports;
  std::vector<Label> labels;
  std::optional<AppContainer> container;
  std::vector<PodContainer> containers;  // empty unless this is a pod
  bool has_discovery = true;             // false: tasks have no DiscoveryInfo
  std::string id_template;               // for task IDs; empty: Marathon's format
  std::string name_template;             // for task names; empty: Marathon's format
  /// In the order of the definition. See mesos_checks() for those that Mesos runs.
  std::vector<AppHealthCheck> checks;
  /// The field `check`, whose result has no effect on a task's health.
  std::optional<AppHealthCheck> general_check;
  std::optional<AppReadinessCheck> readiness_check;
  double kill_grace_seconds = 3;
  bool has_kill_grace = false;  // whether the definition sets it
  double backoff_seconds = 1;
  double backoff_factor = 1.15;
  double max_launch_delay_seconds = 300;
  /// The app has a persistent volume, so each instance keeps its ID and its node.
  bool resident = false;
  bool replaces_unreachable = true;
  double inactive_after_seconds = 0;  // until an unreachable instance is replaced
  double expunge_after_seconds = 0;   // until Marathon forgets it
  bool kills_oldest_first = false;
  /// The upgradeStrategy, as fractions of `instances`.
  double minimum_health_capacity = 1;
  double maximum_over_capacity = 1;
  AppSource source = {};
  friend bool operator==(const App&, const App&) = default;
};

/// Where a definition is wrong and what would have been right.
struct AppError {
  std::string where;  // "/portDefinitions/0/port", or "line 3, column 7" when it is not JSON
  std::string what;   // "expected a whole number from 0 to 65535, not \"http\""
  friend bool operator==(const AppError&, const AppError&) = default;
};

struct AppFile {
  std::vector<App> apps;
  /// What was understood and has no effect here, each "path: why".
  std::vector<std::string> notices;
  /// What runs here, but would fail or be rejected on a real cluster. Each is "path: reason".
  std::vector<std::string> warnings;
};

/// How to treat an unknown field that resembles a known one. Marathon ignores it.
enum class Typos : std::uint8_t { reject, ignore };

/// Reads what a file holds, in any encoding that Marathon takes: one app, an array of apps, a group
/// {"apps": [...], "groups": [...]}, or what Marathon's API answers.
/// A definition that cannot run here is an error. One that can run, but that Marathon rejects, gets
/// a warning. A field without effect gets a notice.
/// With `stand_ins` no app's own command runs.
Result<AppFile, AppError> parse_apps(std::string_view octets, bool stand_ins = false,
                                     Typos typos = Typos::reject);

/// `notices` with one line for those that only differ in which item of a list they are about.
std::vector<std::string> merge_similar_notices(const std::vector<std::string>& notices);

/// Returns false for pods and for tasks of other schedulers, which /v2/apps does not list.
inline bool is_marathon_app(const App& app) noexcept {
  return app.containers.empty() && app.id_template.empty();
}

/// Replaces `{n}` with the instance number and `{uuid}` with `uuid`.
std::string expand_task_template(std::string text, unsigned instance, const std::string& uuid);

/// The check that Mesos runs; null if there is none.
const AppHealthCheck* mesos_check(const App& app) noexcept;

/// Returns the indices of all checks that Mesos runs: at most one for an app, and one for each
/// container of a pod.
std::vector<std::size_t> mesos_checks(const App& app);

/// What an app will do, for people: a line that begins with its id, and some below it.
std::string describe(const App& app);

/// `/a/b` as Marathon names its tasks and their discovery: `b.a`.
std::string marathon_name(std::string_view app_id);

}  // namespace muster::dev
