#include "network/core/new_containers.hpp"

#include <set>
#include <string>
#include <vector>

#include <doctest/doctest.h>

namespace muster::network {
namespace {

/// Repeats the daemon's admission on a node whose network `dcos` has task labels.
struct Admission {
  Admission() {
    node.networks.push_back({.name = "dcos",
                             .cluster = *Prefix::parse("9.0.0.0/8"),
                             .cluster6 = {},
                             .subnets = {*Prefix::parse("9.0.1.0/24")},
                             .subnet6 = {},
                             .docker = true,
                             .name_server = {}});
    node.policy_task_label_networks = {"dcos"};
  }

  void start_held(const std::string& id) {
    files = {{"dcos", id, "eth0", plugin_address, {}, {}, {}}};
    files[0].is_held = true;
  }

  void update() {
    docker = docker_containers(node, reported, is_current, links, docker);
    admitted = admit_containers(node, {reported, waiting, is_current}, {files, docker, links},
                                admitted, node.policy_task_label_networks);
  }

  bool admits_docker() {
    update();
    return admitted_docker_addresses(admitted).contains(docker_address);
  }

  bool admits_plugin() {
    update();
    std::vector<ContainerFile> released = files;
    release_admitted(admitted, released);
    return !policy_of(node, released.at(0));
  }

  const IpAddress plugin_address = *IpAddress::parse("9.0.1.2");
  const IpAddress docker_address = *IpAddress::parse("9.0.1.130");
  NodeFile node;
  TaskLabelsByAddress reported;
  WaitingTasks waiting;
  bool is_current = true;
  DockerLinks links = std::vector<DockerLink>{};
  std::vector<ContainerFile> files, docker, admitted;
};

TEST_CASE_FIXTURE(Admission, "a new container does not inherit its predecessor's admission") {
  reported = {{plugin_address, {"", "", "old"}}, {docker_address, {"", "", "old"}}};
  start_held("old");
  links = std::vector{DockerLink{"veth1", {docker_address}}};
  is_current = false;
  CHECK((admits_plugin() && admits_docker()));
  start_held("new");
  links = std::vector{DockerLink{"veth2", {docker_address}}};
  CHECK_FALSE((admits_plugin() || admits_docker()));
  is_current = true;
  CHECK((admits_plugin() && admits_docker()));
}

TEST_CASE_FIXTURE(Admission, "only a task that may own a container keeps it held") {
  start_held("new");
  links = std::vector{DockerLink{"veth1", {docker_address}}};
  for (const WaitingTasks& tasks : {WaitingTasks{{"dcos"}, {}}, WaitingTasks{{"*"}, {}},
                                    WaitingTasks{{}, {plugin_address, docker_address}}}) {
    waiting = tasks;
    CHECK_FALSE((admits_plugin() || admits_docker()));
  }
  waiting = {{"back"}, {*IpAddress::parse("9.0.1.3")}};
  CHECK((admits_plugin() && admits_docker()));
}

TEST_CASE_FIXTURE(Admission, "a Docker container stays admitted while its link is unreadable") {
  links = std::vector{DockerLink{"veth1", {docker_address}}};
  CHECK(admits_docker());
  waiting.networks = {"dcos"};
  links = std::vector{DockerLink{"veth1", {}}};
  CHECK(admits_docker());
  links.reset();
  CHECK(admits_docker());
  links = std::vector<DockerLink>{};
  CHECK_FALSE(admits_docker());
}

TEST_CASE_FIXTURE(Admission, "all addresses of a Docker container are admitted") {
  const auto ip = [](const char* text) { return *IpAddress::parse(text); };
  node.networks[0].cluster6 = Prefix::parse("fd01:b::/64");
  node.networks.push_back(node.networks[0]);
  node.networks[1].name = "back";
  node.networks[1].cluster = *Prefix::parse("12.0.0.0/8");
  node.networks[1].cluster6 = Prefix::parse("fd01:d::/64");
  node.networks[1].subnets = {*Prefix::parse("12.0.1.0/24")};
  node.policy_task_label_networks = {"back", "dcos"};
  const std::vector addresses{ip("12.0.1.140"), docker_address,  ip("9.0.1.250"), ip("fd01:d::1"),
                              ip("fd01:b::1"),  ip("fd01:b::2"), ip("fd01:b::3")};
  const auto admits_all = [&] {
    update();
    return admitted_docker_addresses(admitted) == std::set(addresses.begin(), addresses.end());
  };
  links = std::vector{DockerLink{"veth1", addresses}, DockerLink{"veth2", addresses}};
  CHECK(admits_all());
  waiting.networks = {"*"};
  links->pop_back();
  CHECK(admits_all());
  links = std::vector{DockerLink{"veth1", {}}};
  CHECK(admits_all());
  links = std::vector{DockerLink{"veth3", addresses}};
  update();
  CHECK(admitted.empty());

  SUBCASE("labels apply to the IPv6 address that Mesos reports") {
    reported[docker_address].address6 = ip("fd01:b::2");
    update();
    CHECK(docker.at(0).address6 == ip("fd01:b::2"));
  }
  SUBCASE("otherwise, they apply to one in the same network") {
    reported[docker_address] = {};
    update();
    CHECK(docker.at(0).address6 == ip("fd01:b::1"));
  }
}

}  // namespace
}  // namespace muster::network
