// The workloads of instructions_test.py, which counts the instructions of run_measured() under
// callgrind.
//
//   cost_workloads toolchain   prints the compiler and the standard library
//   cost_workloads TASKS       runs the workloads, and prints the operations of each

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <iostream>
#include <memory>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/byte_writer.hpp"
#include "bench/cluster_tasks.hpp"
#include "cluster/core/cluster.hpp"
#include "dns/core/answer.hpp"
#include "dns/core/catalog.hpp"
#include "dns/core/forwarder.hpp"
#include "lb/core/vip_table.hpp"
#include "marathon/core/timestamp.hpp"

namespace {

using namespace muster;

constexpr std::size_t kOperations = 15;
constexpr std::size_t kTasksPerApp = 4;
constexpr std::size_t kAgents = 10;
/// A single server, a typical pool, and a pool that nearly fills a response without EDNS.
constexpr std::array<std::uint16_t, 3> kCachedAddresses{1, 4, 28};
constexpr TimePoint kNow{std::chrono::seconds{1000}};
constexpr cluster::Cluster::WallTime kWall{std::chrono::seconds{1'700'000'000}};

using Operation = std::function<void(std::size_t)>;

/// callgrind finds this function by its unmangled name, and writes one profile for each call.
extern "C" [[gnu::noinline, gnu::used]] void run_measured(const Operation& operation) {
  for (std::size_t i = 0; i < kOperations; ++i) operation(i);
}

void measure(std::string_view workload, const Operation& operation) {
  run_measured(operation);
  std::cout << workload << ' ' << kOperations << '\n';
}

std::string app_name(std::size_t app) {
  return "app-" + std::to_string(app);
}

Task make_task(std::size_t number, std::size_t app) {
  Task task = bench::make_task(number, kAgents);
  task.name = task.discovery_name = app_name(app);
  task.ports.front().discovery = true;
  task.ports.front().vips = {{VipName{task.name + ".marathon"}, Port::from(80).value()}};
  return task;
}

/// The cores that process a task update on every node.
class Node {
 public:
  explicit Node(std::size_t tasks) {
    Observation snapshot = bench::make_snapshot(0, kAgents);
    for (std::size_t i = 0; i < tasks; ++i)
      snapshot.tasks.push_back(make_task(i, i / kTasksPerApp));
    observe(std::move(snapshot));
    while (cluster_.busy()) apply(cluster_.advance(tasks, kNow, kWall));
  }

  /// Returns the number of VIPs that the kernel would have to update.
  std::size_t observe(Observation observation) {
    return apply(cluster_.observe(std::move(observation), kNow, kWall));
  }

  const dns::ZoneSnapshot& zones() const { return *zones_; }

 private:
  std::size_t apply(const ClusterDelta& delta) {
    zones_ = catalog_.apply(delta);
    std::size_t services = 0;
    for (const auto& vip : vips_.apply(delta, kNow)) services += vips_.desired(vip) ? 1U : 0U;
    return services;
  }

  cluster::Cluster cluster_;
  dns::Catalog catalog_{{.hash_seed = 1}};
  lb::VipTable vips_;
  std::shared_ptr<const dns::ZoneSnapshot> zones_;
};

/// Queries the name `prefix` + APP + `suffix` of different apps.
Operation queries(const Node& node, const std::string& prefix, const std::string& suffix,
                  std::uint16_t type, bool name_exists) {
  constexpr std::size_t kAnswerCountLowByte = 7;  // RFC 1035, section 4.1.1
  std::vector<std::vector<std::byte>> messages;
  for (std::size_t app = 0; app < kOperations; ++app) {
    const auto name = dns::Name::parse(std::string{prefix}.append(app_name(app)).append(suffix));
    if (!name) throw std::runtime_error{"invalid DNS name"};
    messages.push_back(dns::make_query(*name, type, {.id = 1}));
  }
  return [&node, name_exists, messages, response = std::vector<std::byte>(dns::kMaxMessageSize),
          query = dns::Query{}](std::size_t i) mutable {
    const std::size_t size = dns::answer(messages[i], node.zones(), {}, response, query).size;
    if (size == 0 || (response[kAnswerCountLowByte] != std::byte{0}) != name_exists) {
      throw std::runtime_error{"unexpected DNS response"};
    }
  };
}

/// Returns an upstream's response with `count` A records. `query` must have no OPT record.
std::vector<std::byte> upstream_response(std::span<const std::byte> query, std::uint16_t count) {
  constexpr std::uint16_t kQuestionPointer = 0xC00C;
  constexpr std::uint32_t kTtl = 300;
  constexpr std::uint32_t kFirstAddress = 0xC0000200;
  ByteWriter out;
  out.u16(0);
  out.u16(dns::flag::kResponse | dns::flag::kRecursionAvailable);
  out.u16(1);
  out.u16(count);
  out.u32(0);
  out.raw(query.subspan(dns::kHeaderSize));
  for (std::uint32_t i = 0; i < count; ++i) {
    out.u16(kQuestionPointer);
    out.u16(dns::type::kA);
    out.u16(dns::kClassIn);
    out.u32(kTtl);
    out.u16(sizeof kFirstAddress);
    out.u32(kFirstAddress + i);
  }
  return std::move(out).release();
}

/// Queries an external name whose `addresses` A records are in the cache.
Operation cached_queries(const Node& node, std::uint16_t addresses) {
  constexpr std::size_t kCacheBytes = 1 << 20;
  const auto name = dns::Name::parse("www.example.com");
  const auto upstream = dns::Upstream::parse("192.0.2.53");
  if (!name || !upstream) throw std::runtime_error{"invalid DNS name or upstream"};
  const auto message = dns::make_query(*name, dns::type::kA, {.id = 1, .udp_size = 0});
  dns::Query query;
  if (dns::parse_query(message, query) != dns::QueryVerdict::ok) {
    throw std::runtime_error{"invalid DNS query"};
  }
  const auto forwarder = std::make_shared<dns::Forwarder>(dns::ForwarderOptions{
      .upstreams = {*upstream}, .zone_upstreams = {}, .cache_octets = kCacheBytes});
  dns::Forwarder::Actions actions;
  forwarder->ask(kNow, message, query, dns::Transport::udp, 1, actions);
  forwarder->on_reply(kNow, actions.sends.at(0).exchange, 0, dns::Transport::udp, 0,
                      upstream_response(message, addresses), actions);
  return [&node, forwarder, message, query,
          response = std::vector<std::byte>(dns::kMaxMessageSize)](std::size_t) mutable {
    const dns::Answer answer = dns::answer(message, node.zones(), {}, response, query);
    const auto hit = forwarder->cached(kNow, message, query, dns::Transport::udp, response);
    if (answer.kind != dns::Answer::Kind::forward || !hit || hit->truncated) {
      throw std::runtime_error{"the response is not from the cache"};
    }
  };
}

/// Adds one instance to each of several apps.
Operation task_updates(Node& node, std::size_t tasks) {
  std::vector<Observation> events(kOperations);
  for (std::size_t app = 0; app < kOperations; ++app) {
    events[app].tasks = {make_task(tasks + app, app)};
  }
  return [&node, events](std::size_t i) mutable {
    if (node.observe(std::move(events[i])) == 0) throw std::runtime_error{"no VIP changed"};
  };
}

/// Timestamps are a large part of the cost of reading Marathon's apps.
void parse_marathon_time(std::size_t /*operation*/) {
  if (marathon::parse_timestamp("2019-03-18T19:20:37.127Z") != 1'552'936'837'127) {
    throw std::runtime_error{"unexpected time"};
  }
}

void print_toolchain() {
#ifdef __clang__
  std::cout << "Clang " << __clang_major__;
#else
  std::cout << "GNU " << __GNUC__;
#endif
  std::cout << ", libstdc++ " << _GLIBCXX_RELEASE << '\n';
}

void run_workloads(std::size_t tasks) {
  Node node{tasks};
  measure("dns_a", queries(node, "", ".marathon.mesos", dns::type::kA, true));
  measure("dns_srv", queries(node, "_", "._tcp.marathon.mesos", dns::type::kSrv, true));
  measure("dns_nxdomain", queries(node, "missing-", ".marathon.mesos", dns::type::kA, false));
  cached_queries(node, 2)(0);  // the first call binds library functions
  for (const std::uint16_t addresses : kCachedAddresses) {
    measure("dns_cached_" + std::to_string(addresses), cached_queries(node, addresses));
  }
  measure("task_update", task_updates(node, tasks));
  parse_marathon_time(0);  // the first call binds library functions
  measure("marathon_time", parse_marathon_time);
}

}  // namespace

int main(int argc, char** argv) try {
  if (argc != 2) throw std::invalid_argument{"expected `toolchain` or a number of tasks"};
  if (std::string_view{argv[1]} == "toolchain") {
    print_toolchain();
    return 0;
  }
  run_workloads(std::stoul(argv[1]));
  return 0;
} catch (const std::exception& error) {
  std::cerr << "cost_workloads: " << error.what() << '\n';
  return 1;
}
