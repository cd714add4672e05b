#include <algorithm>
#include <sched.h>
#include <sys/resource.h>

#include <doctest/doctest.h>

#include "lb/io/programmer.hpp"
#include "tests/scenarios/lb_fixture.hpp"
#include "tests/support/sole_programmer.hpp"

// Times are printed, not required: they belong to the machine. `bench/` compares.
namespace muster::lb {
namespace {

using Micros = std::chrono::duration<double, std::micro>;

double cpu_milliseconds() {
  rusage usage{};
  ::getrusage(RUSAGE_THREAD, &usage);
  const auto of = [](const timeval& t) {
    return static_cast<double>(t.tv_sec) * 1e3 + static_cast<double>(t.tv_usec) / 1e3;
  };
  return of(usage.ru_utime) + of(usage.ru_stime);
}

double percentile(std::vector<double>& values, std::size_t percent) {
  std::sort(values.begin(), values.end());
  return values[(values.size() - 1) * percent / 100];
}

Task many(int vip, int backend) {
  const std::string low = std::to_string(vip / 250) + "." + std::to_string(1 + vip % 250);
  return task(std::to_string(vip) + "." + std::to_string(backend), {literal("11.0." + low, 80)},
              {"10." + std::to_string(100 + backend) + "." + low + ":8080"});
}

constexpr int kVips = 10'000;
constexpr int kBackends = 4;

TEST_CASE("ten thousand VIPs with four backends are programmed, read back and changed") {
  MUSTER_NEEDS_NETNS();
  const Netns netns;
  netns.run([] {
    const auto held = new_driver();
    TestDriver& driver = *held;
    DriverConfig config;
    config.range_v4 = Prefix::parse("11.0.0.0/8");
    config.bpf_cgroup = bpf_cgroup();
    config.guard = guard_name();
    REQUIRE(driver.open(config).has_value());
    SoleProgrammer programmer{driver.writer(), Policy::random};
    ClusterDelta delta;
    delta.complete = true;
    for (int i = 0; i < kVips; ++i) {
      for (int b = 0; b < kBackends; ++b) delta.tasks.push_back(added(many(i, b)));
    }
    programmer.update(delta);
    programmer.adopt(*driver.read());

    const auto settle = [&] {
      for (int steps = 0; programmer.step() == Programmer::Outcome::more; ++steps) {
        if (steps > kVips * kBackends) FAIL("programming does not converge");
      }
    };
    const double cpu = cpu_milliseconds();
    const auto began = std::chrono::steady_clock::now();
    settle();
    const Micros installed = std::chrono::steady_clock::now() - began;
    const double installed_cpu = cpu_milliseconds() - cpu;
    MESSAGE("install: " << installed.count() / 1e3 << " ms, of it CPU " << installed_cpu << " ms");
    REQUIRE(programmer.knows_kernel());
    CHECK(programmer.quarantined() == 0);
    CHECK(programmer.applied_backends() == kVips * kBackends);

    const double read_cpu = cpu_milliseconds();
    auto state = driver.read();
    MESSAGE("read back: CPU " << cpu_milliseconds() - read_cpu << " ms");
    REQUIRE(state.has_value());
    CHECK(programmer.adopt(std::move(*state)) == 0);

    std::vector<double> times;
    for (int i = 0; i < 2000; ++i) {
      const Task one = many((i * 7919) % kVips, kBackends);
      for (const bool add : {true, false}) {
        ClusterDelta change;
        change.complete = true;
        change.tasks.push_back(add ? added(one) : removed(one));
        const auto start = std::chrono::steady_clock::now();
        programmer.update(change);
        settle();
        times.push_back(Micros{std::chrono::steady_clock::now() - start}.count());
      }
    }
    MESSAGE("one backend: p50 " << percentile(times, 50) << " us, p99 " << percentile(times, 99)
                                << " us, worst " << times.back() << " us");
    CHECK(serves(programmer.applied().begin()->second,
                 programmer.table().desired(programmer.applied().begin()->first)));
  });
}

TEST_CASE("connecting through a VIP among ten thousand, and past them") {
  MUSTER_NEEDS_NETNS();
  Topology net;
  const auto server = net.serve("10.2.0.1:8080");
  Node node{net.node};
  ClusterDelta delta;
  delta.complete = true;
  for (int i = 0; i < kVips; ++i) delta.tasks.push_back(added(many(i, 0)));
  delta.tasks.push_back(added(task("x", {literal("11.200.0.1", 80)}, {"10.2.0.1:8080"})));
  node.apply(delta);
  REQUIRE(node.status().applied_vips == kVips + 1);
  for (const Netns* from : {&net.client, &net.node}) {
    std::vector<double> through;
    std::vector<double> past;
    from->run([&] {
      for (int i = 0; i < 4000; ++i) {
        const bool vip = i % 2 == 0;  // interleaved: both see the same noise
        const Attempt attempt = connect_tcp(at(vip ? "11.200.0.1:80" : "10.2.0.1:8080"));
        REQUIRE(attempt.error == 0);
        (vip ? through : past).push_back(static_cast<double>(attempt.took.count()));
      }
    });
    const double p50 = percentile(through, 50);
    const double other = percentile(past, 50);
    MESSAGE((from == &net.client ? "forwarded" : "local")
            << ": p50 through the VIP " << p50 << " us, past it " << other << " us");
  }
}

/// A node with so many VIPs, of which one has a server.
struct Crowd {
  explicit Crowd(int vips) {
    ClusterDelta delta;
    delta.complete = true;
    for (int i = 1; i < vips; ++i) delta.tasks.push_back(added(many(i, 0)));
    delta.tasks.push_back(added(task("x", {literal("11.200.0.1", 80)}, {"10.2.0.1:8080"})));
    node.apply(delta);
    REQUIRE(node.status().applied_vips == static_cast<std::size_t>(vips));
  }
  double connect(int times) const {
    std::vector<double> took;
    net.client.run([&] {
      for (int i = 0; i < times; ++i) {
        const Attempt attempt = connect_tcp(at("11.200.0.1:80"));
        REQUIRE(attempt.error == 0);
        took.push_back(static_cast<double>(attempt.took.count()));
      }
    });
    return percentile(took, 50);
  }
  Topology net;
  std::unique_ptr<NameServer> server = net.serve("10.2.0.1:8080");
  Node node{net.node};
};

/// Keeps this thread, and the threads that it starts, on the current CPU.
class SingleCpu {
 public:
  SingleCpu() {
    REQUIRE(::sched_getaffinity(0, sizeof previous_, &previous_) == 0);
    cpu_set_t current{};
    const auto cpu = static_cast<std::size_t>(::sched_getcpu());
    CPU_SET(cpu, &current);
    REQUIRE(::sched_setaffinity(0, sizeof current, &current) == 0);
  }
  SingleCpu(const SingleCpu&) = delete;
  SingleCpu& operator=(const SingleCpu&) = delete;
  ~SingleCpu() { ::sched_setaffinity(0, sizeof previous_, &previous_); }

 private:
  cpu_set_t previous_{};
};

TEST_CASE("a connection costs the same among ten thousand VIPs as among ten") {
  MUSTER_NEEDS_NETNS();
  // The time of a connection depends on whether its server runs on the client's CPU.
  const SingleCpu single_cpu;
  constexpr int kPairs = 21;
  const Crowd few{10};
  const Crowd all{kVips};
  std::vector<double> ratios;
  for (int pair = 0; pair < kPairs; ++pair) {
    const bool first = pair % 2 == 0;
    const double before = first ? few.connect(100) : all.connect(100);
    const double after = first ? all.connect(100) : few.connect(100);
    ratios.push_back(first ? after / before : before / after);
  }
  const double median = percentile(ratios, 50);
  MESSAGE("ten thousand to ten: " << median << ", half of the pairs from " << percentile(ratios, 25)
                                  << " to " << percentile(ratios, 75));
  CHECK(median < 1.5);
}

}  // namespace
}  // namespace muster::lb
