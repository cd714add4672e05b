#include "network/core/new_containers.hpp"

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

}  // namespace
}  // namespace muster::network
