#include <doctest/doctest.h>

#include "network/core/docker_containers.hpp"
#include "network/core/policy.hpp"

namespace muster::network {
namespace {

/// A node whose subnet is split between muster-cni and Docker.
struct SplitSubnet {
  SplitSubnet() {
    NodeNetwork network{.name = "overlay",
                        .cluster = *Prefix::parse("9.0.0.0/8"),
                        .cluster6 = {},
                        .subnets = {*Prefix::parse("9.0.1.0/24")},
                        .subnet6 = {},
                        .docker = true,
                        .name_server = {}};
    node.networks.push_back(network);
  }

  DockerLinks only_link(const std::string& name) const {
    return std::vector<DockerLink>{{name, {docker_address}}};
  }

  NodeFile node{};
  IpAddress plugin_address = *IpAddress::parse("9.0.1.5");
  IpAddress docker_address = *IpAddress::parse("9.0.1.130");
  TaskLabels labels{.group = "db", .allow = "web", .owner = "db.1"};
  TaskLabelsByAddress tasks{{plugin_address, labels}, {docker_address, labels}};
};

TEST_CASE_FIXTURE(SplitSubnet, "muster-cni allocates only its half of the node's subnet") {
  const IpAddress remote = *IpAddress::parse("9.0.2.5");
  CHECK(is_plugin_address(node, plugin_address));
  CHECK_FALSE(is_plugin_address(node, docker_address));
  CHECK(is_in_own_subnet(node, docker_address));
  CHECK_FALSE(is_in_own_subnet(node, remote));
  CHECK(is_overlay_address(node, remote));
  CHECK_FALSE(is_overlay_address(node, *IpAddress::parse("10.0.0.1")));
}

TEST_CASE_FIXTURE(SplitSubnet, "a Docker container keeps its labels while its link may exist") {
  const auto running = docker_containers(node, tasks, true, only_link("veth1"), {});
  REQUIRE(running.size() == 1);
  CHECK(running[0].interface == "veth1");
  CHECK(docker_containers(node, {}, true, only_link("veth1"), running).at(0).group == "db");
  CHECK(docker_containers(node, {}, true, std::nullopt, running).at(0).group == "db");
  CHECK(docker_containers(node, {}, true, only_link("veth2"), running).empty());
}

TEST_CASE_FIXTURE(SplitSubnet, "a reused Docker address is closed until Mesos reports its task") {
  const auto running = docker_containers(node, tasks, true, only_link("veth1"), {});
  const auto reused = docker_containers(node, tasks, true, only_link("veth2"), running);
  CHECK(has_labels_in_doubt(reused.at(0)));
  tasks[docker_address] = {.group = "cache", .allow = "", .owner = "cache.1"};
  CHECK(docker_containers(node, tasks, true, only_link("veth2"), reused).at(0).group == "cache");
}

TEST_CASE_FIXTURE(SplitSubnet, "a task that is reported after its exit does not claim a new link") {
  const auto exited = docker_containers(node, tasks, true, std::vector<DockerLink>{}, {});
  const auto reused = docker_containers(node, tasks, true, only_link("veth2"), exited);
  CHECK(has_labels_in_doubt(reused.at(0)));
}

TEST_CASE_FIXTURE(SplitSubnet, "only a current task replaces the labels of a CNI container") {
  ContainerFile container{.network = "overlay",
                          .container = "first",
                          .interface = "eth0",
                          .address = plugin_address,
                          .address6 = {},
                          .ports = {},
                          .since = {}};
  const auto labeled = task_labeled_containers({container}, tasks, true, {});
  CHECK(task_labeled_containers({container}, {}, true, labeled).at(0).group == "db");
  tasks[plugin_address].group = "cache";
  CHECK(task_labeled_containers({container}, tasks, false, labeled).at(0).group == "db");
  CHECK(task_labeled_containers({container}, tasks, true, labeled).at(0).group == "cache");
  container.container = "second";
  CHECK(task_labeled_containers({container}, {}, true, labeled).empty());
}

}  // namespace
}  // namespace muster::network
