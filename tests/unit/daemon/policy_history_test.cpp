// Checks over generated histories of tasks and containers that doubt never opens a container.

#include <algorithm>
#include <map>
#include <random>
#include <set>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "base/policy_labels.hpp"
#include "daemon/policy/closed_containers.hpp"
#include "network/core/addresses.hpp"
#include "network/core/docker_containers.hpp"
#include "tests/support/lb_samples.hpp"
#include "tests/support/seeds.hpp"

namespace muster::daemon {
namespace {

using Callers = std::set<std::string>;  // groups
using Tasks = std::map<TaskId, Task>;

const Callers kAllCallers{"a", "b", "x", "y", "z"};

Task labeled_task(const std::string& id, const IpAddress& address, const std::string& group,
                  const std::string& allow) {
  Task task = testing::task(id, {}, {});
  task.addresses = {address};
  task.agent_addresses = {testing::ip("10.0.0.1")};
  if (!group.empty()) {
    task.edge_labels = Shared{Labels{{group_key(""), group}, {allow_key(""), allow}}};
  }
  return task;
}

Task random_task(std::mt19937_64& random, const std::string& id, const IpAddress& address) {
  const std::vector<std::string> groups{"", "a", "a", "b"};
  const std::vector<std::string> lists{"x", "y", "z"};
  const std::string& group = groups[random() % groups.size()];
  return labeled_task(id, address, group, lists[random() % lists.size()]);
}

/// Returns the callers that the task's own labels name.
Callers callers_of(const Task& task) {
  Callers callers;
  for (const auto& [key, value] : *task.edge_labels) callers.insert(value);
  return callers;
}

/// The steps of a daemon from its task records to the saved labels of its containers.
class PolicyNode {
 public:
  explicit PolicyNode(bool default_deny) {
    settings_.node.policy_mode = network::PolicyMode::enforce;
    settings_.node.policy_default_deny = default_deny;
    settings_.node.networks.push_back({.name = "dcos",
                                       .cluster = *Prefix::parse("9.0.0.0/8"),
                                       .cluster6 = {},
                                       .subnets = {*Prefix::parse("9.0.1.0/24")},
                                       .subnet6 = {},
                                       .docker = true,
                                       .name_server = {}});
    settings_.own = {testing::ip("10.0.0.1")};
    restart({});
  }

  /// Replaces the view with a saved one.
  void restart(const Tasks& saved) {
    local_.emplace(LocalPolicy{settings_, ContainerIndex{settings_.node, settings_.own}});
    view_.clear();
    observe(saved);
  }

  void observe(const Tasks& tasks) {
    network::MembershipChanges unused;
    for (const auto& [id, task] : view_) {
      if (!tasks.contains(id)) local_->index.apply(testing::removed(task), {}, unused);
    }
    for (const auto& [id, task] : tasks) {
      const auto old = view_.find(id);
      if (old != view_.end() && old->second == task) continue;
      local_->index.apply(
          old == view_.end() ? testing::added(task) : testing::changed(old->second, task), {},
          unused);
    }
    view_ = tasks;
    if (auto labels = local_->index.consume_task_labels()) labels_ = *std::move(labels);
  }

  void save(const std::vector<network::ContainerFile>& files, const network::DockerLinks& links,
            bool is_current) {
    auto all = network::task_labeled_containers(files, labels_, is_current, saved_);
    for (const auto& file : docker_containers(settings_.node, labels_, is_current, links, saved_)) {
      all.push_back(file);
    }
    local_->docker_links = links;
    saved_.clear();
    for (const auto& file : all) saved_.push_back(*network::decode_container_file(encode(file)));
    local_->containers = std::make_shared<const std::vector<network::ContainerFile>>(saved_);
  }

  Callers unlabeled_callers() const {
    return settings_.node.policy_default_deny ? Callers{} : kAllCallers;
  }

  Callers admitted(const IpAddress& address) const {
    const network::ContainerFile* const file = local_->find_container(address);
    const auto policy = file == nullptr ? std::nullopt : policy_of(settings_.node, *file);
    if (!policy) return unlabeled_callers();
    Callers callers;
    for (const std::string& group : kAllCallers) {
      const network::Caller caller{testing::ip("9.0.2.2"), group};
      if (allowed_by(*policy, {}, caller, Protocol::tcp, *Port::from(80))) callers.insert(group);
    }
    return callers;
  }

  /// Returns the tasks at the address whose agent is reachable.
  std::vector<Task> reported(const IpAddress& address) const {
    std::vector<Task> tasks;
    for (const auto& [id, task] : view_) {
      if (task.addresses.front() == address && !task.host_down) tasks.push_back(task);
    }
    return tasks;
  }

  bool reports_conflict() const {
    const auto problems = describe_closed_containers(*local_);
    return std::ranges::any_of(
        problems, [](const std::string& text) { return text.contains("conflicting"); });
  }

  LocalPolicy& local() { return *local_; }

 private:
  network::PolicyEnforcer::Settings settings_;
  std::optional<LocalPolicy> local_;
  Tasks view_;
  network::TaskLabelsByAddress labels_;
  std::vector<network::ContainerFile> saved_;
};

/// Docker containers replace each other at one address, while Mesos reports them late or never.
class DockerHistory {
 public:
  explicit DockerHistory(std::uint64_t seed) : random_{seed}, node_{seed % 2 == 0} {}

  void step() {
    change();
    snapshots_.push_back(mesos_);
    const bool is_current = random_() % 6 != 0;
    if (is_current) {
      node_.observe(mesos_);
    } else {
      node_.restart(snapshots_[random_() % snapshots_.size()]);
    }
    std::vector<network::DockerLink> links;
    if (running_) links.push_back({"veth" + running_->id.str(), {address_}});
    node_.save({}, links, is_current);
    if (random_() % 4 == 0) node_.save({}, std::nullopt, is_current);
    if (running_) check(is_current);
    if (!running_ && node_.reported(address_).empty()) CHECK(node_.local().containers->empty());
  }

 private:
  void change() {
    const auto action = random_() % 6;
    if (action == 0) {
      running_.reset();
      expected_.reset();
      claimed_.clear();
      if (random_() % 4 != 0) running_ = random_task(random_, std::to_string(++count_), address_);
    } else if (action <= 2 && running_) {
      mesos_.insert_or_assign(running_->id, *running_);
    } else if (!mesos_.empty()) {
      const auto task = std::next(mesos_.begin(), static_cast<long>(random_() % mesos_.size()));
      task->second.host_down = !task->second.host_down;
      if (action >= 4) mesos_.erase(task);
    }
  }

  void check(bool is_current) {
    const std::vector<Task> tasks = node_.reported(address_);
    const Callers admitted = node_.admitted(address_);
    const bool conflicts = std::ranges::any_of(
        tasks, [&](const Task& task) { return task.edge_labels != tasks.front().edge_labels; });
    for (const Task& task : tasks) claimed_.merge(callers_of(task));
    if (is_current && tasks.size() == 1 && tasks.front().id == running_->id) {
      const Callers own = callers_of(*running_);
      expected_ = own.empty() ? node_.unlabeled_callers() : own;
    } else if (is_current && !tasks.empty()) {
      expected_.reset();  // Mesos reports another task at the address
    }
    if (expected_) REQUIRE(admitted == *expected_);
    if (admitted.empty() && !node_.unlabeled_callers().empty())
      REQUIRE_FALSE(describe_closed_containers(node_.local()).empty());
    if (is_current && conflicts) {
      REQUIRE(admitted.empty());
      REQUIRE(node_.reports_conflict());
    }
    if (node_.unlabeled_callers().empty()) REQUIRE(std::ranges::includes(claimed_, admitted));
  }

  const IpAddress address_ = testing::ip("9.0.1.130");
  std::mt19937_64 random_;
  PolicyNode node_;
  int count_ = 0;
  Tasks mesos_;
  std::vector<Tasks> snapshots_;
  std::optional<Task> running_;      // the task of the container that exists
  std::optional<Callers> expected_;  // once Mesos has reported only that task
  Callers claimed_;                  // by the tasks that were reported during its life
};

TEST_CASE("a Docker container keeps its own rules until it exits or another task has its address") {
  testing::for_each_seed(100, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    DockerHistory history{seed};
    for (int step = 0; step < 100; ++step) history.step();
  });
}

TEST_CASE("a new Docker container does not get the rules of a task that Mesos still reports") {
  const IpAddress address = testing::ip("9.0.1.130");
  const Task old = labeled_task("old", address, "a", "x");
  for (const bool default_deny : {false, true}) {
    for (const bool is_current : {false, true}) {
      PolicyNode node{default_deny};
      node.observe({{old.id, old}});
      node.save({}, {{{"veth1", {address}}}}, true);
      REQUIRE(node.admitted(address) == Callers{"a", "x"});
      node.save({}, {{{"veth2", {address}}}}, is_current);
      CHECK(node.admitted(address).empty());
    }
  }
}

TEST_CASE("a closed address is reported only while a container has it") {
  const IpAddress address = testing::ip("9.0.1.130");
  const Task task = labeled_task("db", address, "a", "x");
  PolicyNode node{false};
  node.observe({{task.id, task}});
  node.save({}, {{{"veth1", {address}}}}, true);
  node.save({}, std::vector<network::DockerLink>{}, true);
  CHECK(closed_containers(node.local()).empty());
  node.save({}, {{{"veth2", {address}}}}, true);
  CHECK(closed_containers(node.local()).size() == 1);
}

TEST_CASE("a Docker task that is being killed yields its address only to a later task") {
  const IpAddress address = testing::ip("9.0.1.130");
  for (const char* old_id : {"1", "3"}) {  // before and after the other ID
    Task old = labeled_task(old_id, address, "a", "x");
    Task next = labeled_task("2", address, "b", "y");
    PolicyNode node{false};
    node.observe({{old.id, old}});
    node.save({}, {{{"veth1", {address}}}}, true);
    const auto admitted_with = [&](TaskState old_state, TaskState next_state) {
      old.state = old_state;
      next.state = next_state;
      node.observe({{old.id, old}, {next.id, next}});
      node.save({}, {{{"veth2", {address}}}}, true);
      return node.admitted(address);
    };
    CHECK(admitted_with(TaskState::running, TaskState::running).empty());
    CHECK(admitted_with(TaskState::running, TaskState::killing).empty());
    node.restart({});
    CHECK(admitted_with(TaskState::killing, TaskState::running) == Callers{"b", "y"});
    CHECK(admitted_with(TaskState::killing, TaskState::killing) == Callers{"b", "y"});
    node.restart({});  // either task may now be the later one
    CHECK(admitted_with(TaskState::killing, TaskState::killing).empty());
    CHECK(node.reports_conflict());
  }
}

TEST_CASE("without br_netfilter, Docker containers are reported as open to their neighbors") {
  const IpAddress address = testing::ip("9.0.1.130");
  const Task task = labeled_task("db", address, "a", "x");
  PolicyNode node{false};
  node.observe({{task.id, task}});
  node.save({}, {{{"veth1", {address}}}}, true);
  const auto verdict_for = [&](const char* caller) {
    const VerdictRequest request{.addresses = {testing::ip(caller)},
                                 .agent_addresses = {},
                                 .destinations = {{address, *Port::from(80)}}};
    return node.local().verdicts(request).at(0).verdict;
  };
  CHECK(node.local().open_apps().empty());
  CHECK(verdict_for("9.0.1.131") == "denied");
  node.local().filters_bridges = false;
  CHECK(node.local().open_apps() == std::vector{node.local().app_at(address)});
  CHECK(verdict_for("9.0.1.131") == "open");
  CHECK(verdict_for("9.0.1.2") == "denied");
}

std::string pod_task_id(const std::string& pod, const std::string& container) {
  return pod + ".instance-5c1b4e7e-0000-1000-8000-000000000001." + container + ".1";
}

network::ContainerFile plugin_file(const IpAddress& address) {
  return {.network = "dcos",
          .container = "c" + address.to_string(),
          .interface = "eth0",
          .address = address,
          .address6 = {},
          .ports = {},
          .since = {}};
}

TEST_CASE("the containers of a pod combine their labels, in any order of reports") {
  testing::for_each_seed(100, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    std::mt19937_64 random{seed};
    PolicyNode node{seed % 2 == 0};
    const IpAddress address = testing::ip("9.0.1.2");
    std::vector<Task> pod;
    for (const char* name : {"logs", "main", "proxy"}) {
      pod.push_back(random_task(random, pod_task_id("shop", name), address));
    }
    Tasks mesos;
    Callers expected = node.unlabeled_callers();
    for (int step = 0; step < 30; ++step) {
      Task task = pod[random() % pod.size()];
      task.host_down = random() % 4 == 0;
      if (mesos.erase(task.id) == 0) mesos.emplace(task.id, task);
      node.observe(mesos);
      node.save({plugin_file(address)}, {}, true);
      Callers joined;
      for (const Task& member : node.reported(address)) joined.merge(callers_of(member));
      const bool conflicts = joined.contains("a") && joined.contains("b");
      if (!joined.empty()) expected = conflicts ? Callers{} : joined;
      REQUIRE(node.admitted(address) == expected);
      REQUIRE(node.reports_conflict() == conflicts);
    }
  });
}

TEST_CASE("a task of another framework that may be a sidecar or a successor stays closed") {
  const IpAddress address = testing::ip("9.0.1.2");
  const Task labeled = labeled_task("main", address, "a", "x");
  const Task plain = labeled_task("next", address, "", "");
  for (const bool default_deny : {false, true}) {
    PolicyNode node{default_deny};
    node.observe({{labeled.id, labeled}, {plain.id, plain}});
    node.save({plugin_file(address)}, {}, true);
    CHECK(node.admitted(address) == Callers{"a", "x"});
    node.observe({{plain.id, plain}});
    node.save({plugin_file(address)}, {}, true);
    CHECK(node.admitted(address) == (default_deny ? Callers{} : Callers{"a", "x"}));
  }
}

TEST_CASE("pods whose containers have the same name are listed separately") {
  PolicyNode node{false};
  const IpAddress first = testing::ip("9.0.1.2");
  const IpAddress second = testing::ip("9.0.1.3");
  Tasks tasks;
  for (const Task& task : {labeled_task(pod_task_id("pay", "main"), first, "a", "x"),
                           labeled_task(pod_task_id("shop", "main"), second, "a", "x")}) {
    tasks.emplace(task.id, task);
  }
  node.observe(tasks);
  node.save({plugin_file(first), plugin_file(second)}, {}, true);
  const std::vector<api::PolicyApp> apps = node.local().apps();
  REQUIRE(apps.size() == 2);
  CHECK(apps[0].app == "/pay/main");
  CHECK(apps[1].app == "/shop/main");
}

}  // namespace
}  // namespace muster::daemon
