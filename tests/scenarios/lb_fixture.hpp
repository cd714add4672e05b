#pragma once

#include <atomic>
#include <chrono>
#include <cstdlib>
#include <exception>
#include <functional>
#include <future>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <doctest/doctest.h>

#include "base/io/task_group.hpp"
#include "lb/io/balancer.hpp"
#include "lb/io/driver_choice.hpp"
#include "tests/scenarios/bpf_room.hpp"
#include "tests/scenarios/lb_test_driver.hpp"
#include "tests/support/ipset_helper.hpp"
#include "tests/support/lb_samples.hpp"
#include "tests/support/netns.hpp"
#include "tests/support/skip.hpp"
#include "tests/support/sockets.hpp"

namespace muster::lb {

using namespace testing;

/// The driver whose turn it is: nft, or what MUSTER_LB_DRIVER says. The same list runs for each.
inline std::string driver_name() {
  const char* name = std::getenv("MUSTER_LB_DRIVER");
  return name != nullptr ? name : "nft";
}
inline bool on_ipvs() {
  return driver_name() == "ipvs";
}
inline bool on_bpf() {
  return driver_name() == "bpf";
}
/// Where the bpf driver is to attach; of no meaning to others.
inline std::string bpf_cgroup(const std::string& name = driver_name()) {
  return name == "bpf" ? BpfRoom::get().cgroup() : std::string{};
}
/// What stands around IPVS: MUSTER_LB_GUARD says so.
inline std::string guard_name() {
  const char* name = std::getenv("MUSTER_LB_GUARD");
  return name != nullptr ? name : "auto";
}
inline bool on_iptables() {
  return on_ipvs() && guard_name() == "iptables";
}
/// Where the guard of iptables finds its helper in the calling thread's namespace.
inline std::string helper() {
  return on_ipvs() ? ipset_helper() : std::string{kIpsetHelper};
}
inline Result<std::vector<std::string>> clean_up(const std::vector<std::string>& folders = {}) {
  return cleanup("muster", folders, "/nowhere", helper());
}
inline std::unique_ptr<TestDriver> new_driver(const std::string& name = driver_name()) {
  return std::make_unique<TestDriver>(name, helper());
}
/// The name of its tables, and what lists its routes to the ranges.
inline std::string our_table() {
  return on_ipvs() ? "muster_ipvs" : "muster";
}
inline std::string our_routes(const std::string& family = "") {
  return "ip " + family + " route show " + (on_ipvs() ? "table local proto 110" : "proto 109");
}

/// A client (as a container would be: its traffic is forwarded), a node, and a machine with four
/// backend addresses behind it. Nobody has a route to the Vip range but the client, to the node;
/// the node has no default route.
///
///     client 10.1.0.2 ── 10.1.0.1 node 10.2.0.254 ── 10.2.0.1 … 10.2.0.4 backends
///         fd00:1::2 ── fd00:1::1      fd00:2::fe ── fd00:2::1, fd00:2::2
struct Topology {
  Topology() {
    bpf_cgroup();  // before there are threads
    connect({client, "eth0", "10.1.0.2/24 fd00:1::2/64"}, {node, "c0", "10.1.0.1/24 fd00:1::1/64"});
    connect({node, "b0", "10.2.0.254/24 fd00:2::fe/64"},
            {backends, "eth0",
             "10.2.0.1/24 10.2.0.2/24 10.2.0.3/24 10.2.0.4/24 fd00:2::1/64 fd00:2::2/64"});
    node.sysctl("net/ipv4/ip_forward", "1");
    node.sysctl("net/ipv6/conf/all/forwarding", "1");
    client.ip("route add 0.0.0.0/0 via 10.1.0.1\nroute add ::/0 via fd00:1::1");
    backends.ip("route add 0.0.0.0/0 via 10.2.0.254\nroute add ::/0 via fd00:2::fe");
  }

  ~Topology() {
    if (std::uncaught_exceptions() > 0) return;
    node.run([] { (void)bpf::unpin("muster"); });  // a cgroup holds only so many programs
    // Linux 5.10 can fail to delete a namespace with IPVS services, and then loads no more modules.
    if (on_ipvs()) node.shell("ipvsadm --clear || true");
  }

  /// A server on a backend address that answers with its address.
  std::unique_ptr<NameServer> serve(const std::string& endpoint) const {
    return backends.run([&] { return std::make_unique<NameServer>(at(endpoint), endpoint); });
  }

  Netns client;
  Netns node;
  Netns backends;
};

/// Polls until `done` is true. The default limit is shorter than the default reconcile_interval, so
/// that a periodic reconciliation cannot satisfy a test of an immediate reaction.
template <class Done>
bool eventually(Done done, std::chrono::seconds limit = std::chrono::seconds{20},
                std::chrono::milliseconds max_pause = std::chrono::milliseconds{50}) {
  const auto began = std::chrono::steady_clock::now();
  while (!done()) {
    const auto waited = std::chrono::steady_clock::now() - began;
    if (waited > limit) return false;
    // Many conditions start a process, so a long wait checks less often.
    std::this_thread::sleep_for(
        std::clamp<std::chrono::nanoseconds>(waited / 8, std::chrono::milliseconds{5}, max_pause));
  }
  return true;
}

/// The limit for work that is bound by the CPU, such as programming a large table. It only guards
/// against a hang.
inline constexpr std::chrono::seconds kHangLimit{240};

/// A Balancer with its control thread, inside a namespace.
class Node {
 public:
  explicit Node(const Netns& netns, BalancerOptions options = {},
                std::string driver = driver_name()) {
    options.bpf_cgroup = bpf_cgroup(driver);
    if (options.guard == "auto") options.guard = guard_name();
    std::promise<std::string> started;
    auto outcome = started.get_future();
    thread_ = std::thread{[this, &netns, &started, options, driver] {
      netns.enter();
      balancer_ = std::make_unique<Balancer>(context_.get_executor(),
                                             driver_opener(driver, helper()), options, registry_);
      const auto done = balancer_->start();
      started.set_value(done ? "" : done.error().message() + ": " + balancer_->status().last_error);
      if (!done) return;
      TaskGroup group{context_.get_executor()};
      group_ = &group;
      group.spawn(balancer_->run());
      context_.run();
      // Stopping withdraws nothing.
      // Posted, because Asio throws from run() if a coroutine is cancelled before it has started.
      boost::asio::post(context_, [&group] { group.stop(); });
      boost::asio::co_spawn(context_, group.join(), [](const std::exception_ptr&) {});
      context_.restart();
      context_.run();
      balancer_.reset();
    }};
    const std::string problem = outcome.get();
    if (problem.empty()) return;
    thread_.join();
    FAIL(problem);
  }
  Node(const Node&) = delete;
  Node& operator=(const Node&) = delete;
  ~Node() {
    work_.reset();
    context_.stop();
    if (thread_.joinable()) thread_.join();
  }

  /// Runs `function` with the Balancer on its thread.
  template <class Function>
  auto call(Function function) const {
    std::packaged_task<std::invoke_result_t<Function, Balancer&>()> task{
        [&] { return function(*balancer_); }};
    auto result = task.get_future();
    boost::asio::post(context_, [&task] { task(); });
    return result.get();
  }

  /// Returns when the node's kernel has the change. Balancer::apply() works for only a few
  /// milliseconds of wall-clock time, so on a busy machine it defers even small changes.
  void apply(ClusterDelta delta) {
    call([&delta](Balancer& balancer) { balancer.apply(delta); });
    const auto is_settled = [](Balancer& balancer) { return balancer.is_settled(); };
    if (!eventually([&] { return call(is_settled); }, kHangLimit)) {
      FAIL("the change did not reach the kernel: " << status().last_error);
    }
  }
  void add(Task task) { apply(delta_of({added(std::move(task))})); }
  void remove(Task task) { apply(delta_of({removed(std::move(task))})); }
  void allocate(VipAllocation allocation) {
    ClusterDelta delta;
    delta.complete = true;
    delta.vips.push_back(added(std::move(allocation)));
    apply(delta);
  }
  Balancer::Status status() {
    return call([](Balancer& balancer) { return balancer.status(); });
  }

  /// Returns the sum of a metric's series, and fails for an unknown name. It reads on the control
  /// thread, so it never sees half of an update. To check for a change, use wait_for_metric().
  double metric(const std::string& name) const {
    for (const auto& family : call([this](Balancer&) { return registry_.Collect(); })) {
      if (family.name != name) continue;
      double sum = 0;
      for (const auto& series : family.metric) sum += series.gauge.value + series.counter.value;
      return sum;
    }
    // The error counter has no series before the first error.
    if (name != "muster_lb_errors_total") FAIL("there is no metric " << name);
    return 0;
  }
  /// Waits until `compare(metric, expected)` is true. After a timeout, prints the last value.
  template <class Compare = std::equal_to<>>
  [[nodiscard]] bool wait_for_metric(const std::string& name, double expected,
                                     Compare compare = {}) const {
    if (eventually([&] { return compare(metric(name), expected); })) return true;
    MESSAGE(name << " is " << metric(name));
    return false;
  }
  [[nodiscard]] bool wait_for_metric_at_least(const std::string& name, double minimum) const {
    return wait_for_metric(name, minimum, std::greater_equal<>{});
  }

  static ClusterDelta delta_of(std::vector<Change<Task>> tasks) {
    ClusterDelta delta;
    delta.complete = true;
    delta.tasks = std::move(tasks);
    return delta;
  }

 private:
  mutable boost::asio::io_context context_;
  boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work_{
      context_.get_executor()};
  prometheus::Registry registry_;
  std::unique_ptr<Balancer> balancer_;
  TaskGroup* group_ = nullptr;
  std::thread thread_;
};

/// Connects again and again until stopped, and counts what fails.
class Load {
 public:
  Load(const Netns& from, const Endpoint& to)
      : thread_{[this, &from, to] {
          from.enter();
          while (!stop_) {
            const Attempt attempt = connect_tcp(to, std::chrono::seconds{10});
            ++(attempt.error == 0 ? good_ : bad_);
            if (attempt.error != 0) error_ = attempt.error;
          }
        }} {}
  ~Load() {
    stop_ = true;
    if (thread_.joinable()) thread_.join();
  }
  void stop() {
    stop_ = true;
    thread_.join();
  }
  long good() const { return good_; }
  long bad() const { return bad_; }
  /// What the last that failed said; 0: none did.
  int error() const { return error_; }

 private:
  std::atomic<bool> stop_ = false;
  std::atomic<int> error_ = 0;
  std::atomic<long> good_ = 0;
  std::atomic<long> bad_ = 0;
  std::thread thread_;
};

/// Returns why IPVS is unusable on this machine, or an empty string if it is usable. Does not use
/// the driver, so that a broken driver fails its tests instead of skipping them.
inline std::string ipvs_missing() {
  // Listing the services loads the module.
  return Netns{}.shell(
      "ipvsadm -Ln >/dev/null 2>&1; test -w /proc/sys/net/ipv4/vs/conntrack || "
      "printf 'this kernel has no IPVS, or its sysctl settings are read-only'");
}

}  // namespace muster::lb

/// The same of what its guard of iptables cannot do.
#define MUSTER_EXCEPT_IPTABLES(what)                                      \
  do {                                                                    \
    if (::muster::lb::on_iptables()) {                                    \
      ::muster::testing::skip("not applicable to guard iptables: " what); \
      return;                                                             \
    }                                                                     \
  } while (false)
/// Leaves a test case that the current driver does not support; see docs/reference/data-plane.md.
#define MUSTER_EXCEPT_IPVS(what)                                       \
  do {                                                                 \
    if (::muster::lb::on_ipvs()) {                                     \
      ::muster::testing::skip("not applicable to driver ipvs: " what); \
      return;                                                          \
    }                                                                  \
  } while (false)
