#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <memory>
#include <string>
#include <time.h>
#include <vector>

#include "cluster/core/cluster.hpp"
#include "dns/core/catalog.hpp"
#include "lb/core/vip_table.hpp"

// What does a restart cost, part by part? The state that `bench/run footprint` has: tasks in apps
// with a VIP each, on 100 agents. CPU time of one thread; in the daemon the parts run beside each
// other. Arguments: tasks, VIPs, rounds.

namespace {

using namespace muster;

constexpr cluster::Cluster::WallTime kWall{std::chrono::seconds{1'700'000'000}};
constexpr TimePoint kNow{std::chrono::seconds{1000}};
const std::string kCluster = "5c1b4e7e-0000-4000-8000-000000000001";

IpAddress address_of(std::size_t agent) {
  return IpAddress{IpAddress::V4{10, 77, 0, static_cast<std::uint8_t>(agent + 1)}};
}

Task make_task(std::size_t n, std::size_t vips) {
  const std::size_t agent = n % 100;
  Task task;
  task.name = task.discovery_name = "app" + std::to_string(n % vips);
  task.id = TaskId{task.name + "." + std::to_string(n)};
  task.framework_id = FrameworkId{kCluster + "-0000"};
  task.agent_id = AgentId{kCluster + "-S" + std::to_string(agent)};
  task.state = TaskState::running;
  task.addresses = {address_of(agent)};
  const Port port = Port::from(31000 + n / 100 % 1000).value();
  task.host_ports = {port};
  task.ports = {{.name = "http",
                 .protocol = "tcp",
                 .number = port,
                 .container_port = {},
                 .endpoints = {{address_of(agent), port}},
                 .vips = {{VipName{task.name + ".marathon"}, Port::from(80).value()}}}};
  return task;
}

std::vector<std::byte> saved_state(std::size_t tasks, std::size_t vips) {
  Observation all;
  all.snapshot = true;
  for (std::size_t i = 0; i < 100; ++i) {
    all.agents.push_back({AgentId{kCluster + "-S" + std::to_string(i)},
                          address_of(i).to_string(),
                          {address_of(i)},
                          Port::from(5051)});
  }
  all.frameworks.push_back({FrameworkId{kCluster + "-0000"}, "marathon", "marathon.mesos", {}});
  for (std::size_t i = 0; i < tasks; ++i) all.tasks.push_back(make_task(i, vips));
  cluster::Cluster cluster;
  cluster.observe(all, kNow, kWall);
  cluster::SaveJob job;
  while (!job.collect(cluster, 5000)) {
  }
  return job.write();
}

double milliseconds() {
  timespec time{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
  return static_cast<double>(time.tv_sec) * 1e3 + static_cast<double>(time.tv_nsec) / 1e6;
}

}  // namespace

int main(int argc, char** argv) {
  const auto number = [&](int at, std::size_t usual) {
    return argc > at ? std::strtoul(argv[at], nullptr, 10) : usual;
  };
  const auto saved = saved_state(number(1, 10'000), number(2, 1'000));
  std::vector<double> cluster_took;
  std::vector<double> dns_took;
  std::vector<double> lb_took;
  for (std::size_t round = number(3, 11); round > 0; --round) {
    const double start = milliseconds();
    cluster::Cluster restored;
    const auto delta = restored.restore(saved, kNow, kWall);
    const double had = milliseconds();
    if (!delta) return 1;
    dns::Catalog catalog{{.hash_seed = 42}};
    catalog.apply(*delta);
    const double named = milliseconds();
    lb::VipTable table;
    table.apply(*delta, kNow);
    cluster_took.push_back(had - start);
    dns_took.push_back(named - had);
    lb_took.push_back(milliseconds() - named);
    if (round == 1) {
      std::printf("%zu tasks, %zu names, %zu records, %zu VIPs\n", delta->tasks.size(),
                  catalog.names(), catalog.records(), table.size());
    }
  }
  for (const auto& [what, took] :
       {std::pair{"cluster state", &cluster_took}, std::pair{"names", &dns_took},
        std::pair{"VIP table", &lb_took}}) {
    std::sort(took->begin(), took->end());
    std::printf("%-20s %6.1f ms\n", what, (*took)[took->size() / 2]);
  }
  return 0;
}
