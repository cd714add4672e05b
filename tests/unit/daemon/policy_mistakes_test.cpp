// Follows policy labels from Mesos's JSON to the callers that a container admits.

#include <algorithm>
#include <optional>
#include <random>
#include <set>
#include <string>
#include <vector>

#include <boost/json/serialize.hpp>
#include <boost/json/value.hpp>
#include <doctest/doctest.h>

#include "base/policy_labels.hpp"
#include "daemon/policy/container_index.hpp"
#include "daemon/policy/label_counter.hpp"
#include "daemon/policy/policy_settings.hpp"
#include "daemon/policy/task_policy.hpp"
#include "mesos/core/snapshot.hpp"
#include "network/core/cni.hpp"
#include "tests/support/lb_samples.hpp"
#include "tests/support/seeds.hpp"
#include "tests/unit/mesos/cluster_text.hpp"

namespace muster::daemon {
namespace {

enum class AppKind : std::uint8_t { mesos, docker, pod };

/// An app with one container in the network `dcos`.
struct LabeledApp {
  AppKind kind = AppKind::mesos;
  Labels task = {};
  Labels network = {};
  Labels pod = {};

  IpAddress address() const {
    return testing::ip(kind == AppKind::docker ? "9.0.1.130" : "9.0.1.2");
  }
};

std::string labels_text(const Labels& labels) {
  return join(labels, ",", [](const auto& label) {
    return boost::json::serialize(
        boost::json::object{{"key", label.first}, {"value", label.second}});
  });
}

Task parse_app(const LabeledApp& app, bool is_on_overlay = true) {
  const std::string uuid = "5a5e072c-03cc-11f2-9901-e60131989980";
  const std::string executor = R"("executor_id":"instance-db.)" + uuid + '"';
  const bool is_pod = app.kind == AppKind::pod;
  const std::string network = R"({"name":"dcos","labels":[)" + labels_text(app.network) +
                              R"(],"ip_addresses":[{"ip_address":")" + app.address().to_string() +
                              R"("}]})";
  const std::string container = std::string{R"({"type":")"} +
                                (app.kind == AppKind::docker ? "DOCKER" : "MESOS") +
                                R"(","network_infos":[)" + network + "]}";
  const std::string id = is_pod ? "db.instance-" + uuid + ".main.1" : "db.1";
  const std::string labels = labels_text(app.task);
  const std::string extra = is_pod ? ',' + executor : "";
  mesos::testing::TaskText task{.id = id, .labels = labels, .extra = extra};
  if (is_on_overlay) task.networks = network;
  if (is_on_overlay && !is_pod) task.container = container;
  std::string state = mesos::testing::state_v0(mesos::testing::task_v0(task));
  state.insert(state.rfind("}]}"),
               R"(,"executors":[{)" + executor + R"(,"labels":[)" + labels_text(app.pod) + "]}]");
  const auto snapshot = mesos::parse_state(state);
  REQUIRE(snapshot.has_value());
  return snapshot->observation.tasks.at(0);
}

network::NodeFile overlay_node() {
  network::NodeFile node;
  node.networks.push_back({.name = "dcos",
                           .cluster = *Prefix::parse("9.0.0.0/8"),
                           .cluster6 = {},
                           .subnets = {*Prefix::parse("9.0.1.0/24")},
                           .subnet6 = {},
                           .docker = true,
                           .name_server = {}});
  return node;
}

PolicyLabelUse use_of(const Task& task) {
  PolicyLabelCounter counter;
  counter.apply(testing::added(task));
  return counter.use(overlay_node(), true);
}

/// Returns the file of a node with the default configuration, whose cluster has only this task.
network::NodeFile default_node(const Task& task) {
  network::NodeFile node = overlay_node();
  set_policy_settings(Config{}, use_of(task), {}, node);
  return node;
}

/// Returns the container with the labels in effect, or nothing if its launch fails.
std::optional<network::ContainerFile> launch(const LabeledApp& app, const Task& task,
                                             const network::NodeFile& node) {
  ContainerIndex index{node, {testing::ip("10.0.0.1")}};
  network::MembershipChanges unused;
  index.apply(testing::added(task), {}, unused);
  const network::TaskLabelsByAddress labels = index.consume_task_labels().value();
  if (app.kind == AppKind::docker) {
    return docker_containers(node, labels, true, {{{"veth1", {app.address()}}}}, {}).at(0);
  }
  const auto call = network::cni::decode_config(R"({"name":"dcos","args":{"cni":{"labels":[)" +
                                                labels_text(app.network) + "]}}}");
  REQUIRE(call.has_value());
  if (!call->policy_error.empty()) return std::nullopt;
  std::vector<network::ContainerFile> files{{"dcos", "c", "eth0", app.address(), {}, {}, {}}};
  if (call->policy) {
    files[0].group = call->policy->group;
    files[0].allow = allow_label(*call->policy);
  }
  merge_task_labels(network::task_labeled_containers(files, labels, true, {}), files);
  return files[0];
}

std::vector<network::Caller> sample_callers() {
  std::vector<network::Caller> callers{{.address = testing::ip("10.0.0.2"), .is_node = true},
                                       {testing::ip("10.0.0.3"), "", false, true, true},
                                       {testing::ip("192.0.2.7")},
                                       {testing::ip("fd00::7")}};
  for (const char* group : {"", "db", "web", "ops-1", "on"}) {
    callers.push_back({testing::ip("9.0.2.2"), group});
  }
  return callers;
}

void add_admitted(const std::string& place, const std::optional<network::Policy>& policy,
                  std::set<std::string>& admitted) {
  for (const network::Caller& caller : sample_callers()) {
    for (const std::uint64_t port : {80U, 5432U}) {
      if (policy && !policy->audit &&
          !allowed_by(*policy, {}, caller, Protocol::tcp, testing::port(port))) {
        continue;
      }
      admitted.insert(place + ' ' + caller.address.to_string() + ' ' + caller.group + ':' +
                      std::to_string(port));
    }
  }
}

/// Returns the connections that pass the container's own node, and those that pass the check of the
/// ingress and of the nodes that relay outside clients.
std::set<std::string> admitted_connections(const LabeledApp& app) {
  const Task task = parse_app(app);
  const network::NodeFile node = default_node(task);
  const bool is_on = node.policy_mode == network::PolicyMode::enforce;
  std::set<std::string> admitted;
  if (const auto container = launch(app, task, node)) {
    add_admitted("local", is_on ? policy_of(node, *container) : std::nullopt, admitted);
    add_admitted("remote", is_on ? policy_at(node, task, app.address()) : std::nullopt, admitted);
  }
  return admitted;
}

class MistakeGenerator {
 public:
  explicit MistakeGenerator(std::uint64_t seed) : random_{seed} {}

  LabeledApp valid_app() {
    LabeledApp app{static_cast<AppKind>(random_() % 3)};
    while (places_of(app).empty()) {
      app.task = valid_labels();
      app.network = valid_labels();
      if (app.kind == AppKind::pod) app.pod = valid_labels();
    }
    return app;
  }

  LabeledApp with_mistake(LabeledApp app) {
    Labels& labels = *pick(places_of(app));
    auto label = labels.extract(std::next(labels.begin(), static_cast<long>(below(labels.size()))));
    if (below(2) == 0) {
      label.key() = misspelled(label.key());
    } else if (label.key() == kGroupLabel) {
      label.mapped() =
          pick<std::string>({"", " ", "DB", "db,web", "1db", "audit", "-", "*", "${GROUP}",
                             std::string(64, 'a'), std::string(5000, 'a')});
    } else {
      label.mapped() += pick<std::string>({", Web", ", web:0", ", web:http", "; *", ", 10.1.2.3/16",
                                           ", @all", ", *:80/sctp", std::string(20'000, 'a')});
    }
    labels.insert(std::move(label));
    return app;
  }

 private:
  std::size_t below(std::size_t limit) { return random_() % limit; }

  template <class T>
  T pick(const std::vector<T>& choices) {
    return choices[below(choices.size())];
  }

  static std::vector<Labels*> places_of(LabeledApp& app) {
    std::vector<Labels*> places{&app.task, &app.network, &app.pod};
    std::erase_if(places, [](const Labels* labels) { return labels->empty(); });
    return places;
  }

  Labels valid_labels() {
    if (below(2) == 0) return {};
    Labels labels{{std::string{kGroupLabel}, pick<std::string>({"db", "web", "ops-1"})}};
    std::vector<std::string> entries(below(3));
    for (std::string& entry : entries) {
      entry =
          pick<std::string>({"web", "web:80", "ops-1:5432", "@edge:80", "@nodes", "*:80", "audit",
                             "192.0.2.0/24", "192.0.2.7:80", "fd00::/8", "[fd00::/8]:5432"});
    }
    if (!entries.empty()) labels.emplace(kAllowLabel, join(entries));
    return labels;
  }

  /// Makes up to four edits after `MUSTER_`.
  std::string misspelled(const std::string& key) {
    constexpr std::size_t kPrefixSize = 7;
    constexpr std::string_view kCharacters = "AEILOPRSUWa0_- ";
    std::string name = key.substr(kPrefixSize);
    for (std::size_t edits = 1 + below(4); edits > 0; --edits) {
      const std::size_t at = below(name.size() + 1);
      const std::size_t removed = below(2);
      name.replace(at, removed, removed == 0 ? 1 : below(2),
                   kCharacters[below(kCharacters.size())]);
    }
    return key.substr(0, kPrefixSize) + name;
  }

  std::mt19937_64 random_;
};

TEST_CASE("one mistake in a policy label admits no caller that was denied") {
  testing::for_each_seed(2000, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    MistakeGenerator generator{seed};
    const LabeledApp valid = generator.valid_app();
    const LabeledApp broken = generator.with_mistake(valid);
    INFO("task: ", labels_text(broken.task), "; network: ", labels_text(broken.network),
         "; pod: ", labels_text(broken.pod));
    const std::set<std::string> before = admitted_connections(valid);
    REQUIRE_FALSE(before.empty());
    for (const std::string& connection : admitted_connections(broken)) {
      REQUIRE_MESSAGE(before.contains(connection), connection);
    }
  });
}

TEST_CASE("an unknown label that cannot be a policy label changes nothing") {
  const std::set<std::string> everyone = admitted_connections({});
  const Labels harmless{{"MUSTER_SINGEL", "true"},
                        {"MUSTER_SINGLE", "maybe"},
                        {"MUSTER_VERSION", "1.2"},
                        {"MUSTER_OWNER", "Team A"},
                        {"MUSTER_URL", "https://example.org"},
                        {"MASTER_GROUP", "db"},
                        {"CLUSTER_GROUP", "db"}};
  for (const auto& label : harmless) {
    CAPTURE(label.first);
    const LabeledApp app{.task = {label}};
    CHECK(admitted_connections(app) == everyone);
    CHECK_FALSE(use_of(parse_app(app)).has_labels);
  }
  LabeledApp app{.task = {{"MUSTER_GROUP", "db"}, {"MUSTER_ALLOW", "web"}}};
  const std::set<std::string> before = admitted_connections(app);
  app.task.emplace("MUSTER_TEAM", "ops-1");
  CHECK(admitted_connections(app) == before);
  CHECK_FALSE(use_of(parse_app({.task = {{"MUSTER_TEAM", "ops-1"}}}, false)).has_labels);
}

TEST_CASE("an unknown label of a task with an executor counts only in the overlay") {
  const auto parse = [](std::string_view state, const std::string& address) {
    const std::string network = R"({"ip_addresses":[{"ip_address":")" + address + R"("}]})";
    const auto snapshot = mesos::parse_state(mesos::testing::state_v0(
        mesos::testing::task_v0({.state = state,
                                 .networks = network,
                                 .labels = R"({"key":"MUSTER_ENV","value":"prod"})",
                                 .extra = R"(,"executor_id":"thermos-1")"})));
    REQUIRE(snapshot.has_value());
    return snapshot->observation.tasks.at(0);
  };
  const PolicyLabelUse launching = use_of(parse("TASK_STAGING", "10.0.0.1"));
  CHECK_FALSE(launching.has_labels);
  CHECK(launching.task_label_networks.contains("*"));  // for a node whose policy is on
  CHECK_FALSE(has_group_label(*parse("TASK_RUNNING", "10.0.0.1").edge_labels));
  const Task bridged = parse("TASK_RUNNING", "172.17.0.2");
  CHECK_FALSE(use_of(bridged).has_labels);
  CHECK(describe_labeled_app(bridged).contains("MUSTER_ENV"));
  CHECK(use_of(parse("TASK_RUNNING", "9.0.1.2")).has_labels);
  CHECK_FALSE(
      use_of(parse_app({.kind = AppKind::pod, .pod = {{"MUSTER_ENV", "prod"}}}, false)).has_labels);
}

TEST_CASE("only the labels that muster-cni does not see count as task labels") {
  using Names = std::set<std::string>;
  const Labels group{{"MUSTER_GROUP", "db"}};
  const auto networks_of = [](const LabeledApp& app, bool is_on_overlay = true) {
    return use_of(parse_app(app, is_on_overlay)).task_label_networks;
  };
  CHECK(networks_of({.task = group}) == Names{"dcos"});
  CHECK(networks_of({.kind = AppKind::docker, .network = group}) == Names{"dcos"});
  CHECK(networks_of({.kind = AppKind::pod, .pod = group}) == Names{"*"});
  CHECK(networks_of({.network = group}).empty());
  CHECK(networks_of({.task = group, .network = group}).empty());
  CHECK(networks_of({.task = group}, false).empty());
  CHECK(networks_of({.kind = AppKind::pod, .pod = group}, false).empty());
}

}  // namespace
}  // namespace muster::daemon
