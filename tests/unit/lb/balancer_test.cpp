#include "lb/io/balancer.hpp"

#include <future>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <sys/eventfd.h>
#include <thread>
#include <utility>
#include <vector>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <doctest/doctest.h>

#include "base/io/cpu_time.hpp"
#include "base/io/task_group.hpp"
#include "lb/io/connections.hpp"
#include "tests/support/fake_driver.hpp"
#include "tests/support/lb_samples.hpp"

namespace muster::lb {
namespace {

using namespace testing;

/// The longest that one thread of a test waits for another.
constexpr std::chrono::seconds kThreadTimeout{60};

ClusterDelta delta_of(std::vector<Change<Task>> tasks, bool complete = true) {
  ClusterDelta delta;
  delta.complete = complete;
  delta.tasks = std::move(tasks);
  return delta;
}

Task web(int i) {
  return task(std::to_string(i),
              {literal("10.1." + std::to_string(i / 200) + "." + std::to_string(i % 200), 80)},
              {"192.168.0.1:80"});
}

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
constexpr std::chrono::seconds kWaitLimit{120};
#else
constexpr std::chrono::seconds kWaitLimit{20};
#endif

/// A Balancer on a fake kernel, and a loop that is run by hand.
struct Fixture {
  explicit Fixture(FakeKernel& kernel, BalancerOptions options = {})
      : balancer{context.get_executor(), fake_driver_opener(kernel), options, registry},
        group{context.get_executor()} {
    REQUIRE(balancer.start().has_value());
  }
  ~Fixture() {
    boost::asio::post(context, [this] { group.stop(); });
    boost::asio::co_spawn(context, group.join(), [](const std::exception_ptr&) {});
    context.restart();
    context.run();
  }
  void run() { group.spawn(balancer.run()); }
  /// Runs the event loop until `done` returns true. Returns false after kWaitLimit.
  template <class Done>
  bool until(Done done) {
    const TimePoint limit = Clock::now() + kWaitLimit;
    while (!done()) {
      if (Clock::now() > limit) return false;
      context.restart();
      context.run_one_for(std::chrono::milliseconds{100});
    }
    return true;
  }
  double metric(const std::string& name) const {
    for (const auto& family : registry.Collect()) {
      if (family.name != name || family.metric.empty()) continue;
      const auto& metric = family.metric[0];
      return family.type == prometheus::MetricType::Gauge ? metric.gauge.value
                                                          : metric.counter.value;
    }
    return -1;
  }

  boost::asio::io_context context;
  prometheus::Registry registry;
  Balancer balancer;
  TaskGroup group;
};

TEST_CASE("a small change is in the kernel when apply returns") {
  FakeKernel kernel;
  Fixture fixture{kernel};
  fixture.balancer.apply(delta_of({added(web(1)), added(web(2))}));
  CHECK(kernel.state.vips.size() == 2);
  CHECK(fixture.balancer.status().healthy);
  CHECK(fixture.balancer.status().applied_vips == 2);
  CHECK(fixture.balancer.status().applied_backends == 2);
  CHECK(fixture.balancer.vips().size() == 2);
  CHECK(fixture.balancer.vips()[0].name == "10.1.0.1:80");
  CHECK(fixture.metric("muster_lb_vips") == 2);
  CHECK(fixture.metric("muster_lb_applied_changes_total") == 2);
}

/// A balancer whose only VIP is large.
struct LargeVip {
  LargeVip() {
    std::vector<Change<Task>> tasks;
    while (tasks.size() < 100) tasks.push_back(added(next_task()));
    fixture.balancer.apply(delta_of(std::move(tasks)));
  }
  Task next_task() {
    const std::string number = std::to_string(++backends);
    return task("large" + number, {literal("10.2.0.1", 80)}, {"192.168.0.1:" + number});
  }
  void add_task() { fixture.balancer.apply(delta_of({added(next_task())})); }
  /// Adds tasks until one of them is buffered.
  void start_burst() {
    while (fixture.balancer.is_settled() && backends < 500) add_task();
    REQUIRE(applied_backends() < backends);
  }
  std::uint64_t applied_backends() const { return fixture.balancer.status().applied_backends; }

  FakeKernel kernel;
  Fixture fixture{kernel};
  std::uint64_t backends = 0;
};

TEST_CASE_FIXTURE(LargeVip, "a single change of a large VIP is in the kernel when apply returns") {
  add_task();
  CHECK(applied_backends() == backends);
  CHECK(fixture.balancer.is_settled());
}

TEST_CASE_FIXTURE(LargeVip, "a burst for a large VIP shares updates, and ends in the kernel") {
  const std::size_t writes = kernel.writes;
  for (int i = 0; i < 300; ++i) {
    add_task();
    CHECK(fixture.balancer.is_settled() == (applied_backends() == backends));
  }
  CHECK(kernel.writes - writes < 100);
  fixture.context.run();  // without Balancer::run(), as during a shutdown
  CHECK(applied_backends() == backends);
  CHECK(fixture.balancer.is_settled());
}

TEST_CASE_FIXTURE(LargeVip, "a burst for a large VIP delays nothing else") {
  start_burst();
  CHECK(fixture.balancer.has_all_addresses());
  SUBCASE("another VIP") {
    fixture.balancer.apply(delta_of({added(web(1))}));
    CHECK(kernel.state.vips.contains(tcp("10.1.0.1:80")));
  }
  SUBCASE("a new named VIP of one of its tasks") {
    Task both = next_task();
    both.ports[0].vips.push_back(named("new", 80));
    fixture.balancer.apply(delta_of({added(both)}));
    ClusterDelta address = delta_of({});
    address.vips = {added(allocation("new", "11.0.0.1"))};
    fixture.balancer.apply(address);
    CHECK(fixture.balancer.has_all_addresses());
    CHECK(kernel.state.vips.at(tcp("11.0.0.1:80")).selector);
  }
  SUBCASE("a query for the kernel's state") {
    fixture.balancer.flush_burst();
    CHECK(fixture.balancer.is_settled());
    CHECK(applied_backends() == backends);
  }
}

TEST_CASE("routes come after the first elements") {
  FakeKernel kernel;
  BalancerOptions options;
  options.node_v4 = ip("192.168.0.1");
  Fixture fixture{kernel, options};
  kernel.after_write = [&](const KernelState& state) {
    if (!state.vips.empty()) CHECK_FALSE(kernel.routes.v4.has_value());
  };
  fixture.balancer.apply(delta_of({added(web(1))}));
  CHECK(kernel.routes.v4 == ip("192.168.0.1"));
}

TEST_CASE("local connections leave from the address that the cluster knows this node by") {
  FakeKernel kernel;  // the default route leads to the internet, Mesos has a network of its own
  kernel.sources = {.v4 = ip("203.0.113.5"), .v6 = {}, .node = {ip("203.0.113.5"), ip("10.0.0.5")}};
  ClusterDelta delta = delta_of({added(web(1))});
  delta.agents = {
      added(Agent{.id = AgentId{"a"}, .hostname = "a", .addresses = {ip("10.0.0.5")}, .port = {}})};
  BalancerOptions options;
  SUBCASE("from the first moment") {
    Fixture fixture{kernel, options};
    fixture.balancer.restore(delta);
    CHECK(kernel.routes.v4 == ip("10.0.0.5"));
  }
  SUBCASE("also if that is news") {
    Fixture fixture{kernel, options};
    fixture.balancer.apply(delta_of({added(web(1))}));
    CHECK(kernel.routes.v4 == ip("203.0.113.5"));
    fixture.run();
    fixture.balancer.apply(delta);
    CHECK(fixture.until([&] { return kernel.routes.v4 == ip("10.0.0.5"); }));
  }
  SUBCASE("and still do while its agent is away") {
    options.reconcile_interval = Duration{20};
    Fixture fixture{kernel, options};
    fixture.run();
    fixture.balancer.apply(delta);
    CHECK(kernel.routes.v4 == ip("10.0.0.5"));
    ClusterDelta away = delta_of({});
    away.agents = {removed(*delta.agents[0].after)};
    fixture.balancer.apply(away);
    const double before = fixture.metric("muster_lb_reconciles_total");
    CHECK(fixture.until([&] { return fixture.metric("muster_lb_reconciles_total") > before + 2; }));
    CHECK(kernel.routes.v4 == ip("10.0.0.5"));
  }
  SUBCASE("unless another one is configured") {
    options.node_v4 = ip("203.0.113.5");
    Fixture fixture{kernel, options};
    fixture.balancer.restore(delta);
    CHECK(kernel.routes.v4 == ip("203.0.113.5"));
  }
}

TEST_CASE("a large change follows in steps, in order with what comes after it") {
  FakeKernel kernel;
  Fixture fixture{kernel};
  std::vector<Change<Task>> tasks;
  for (int i = 0; i < 5000; ++i) tasks.push_back(added(web(i)));
  fixture.balancer.apply(delta_of(std::move(tasks)));
  CHECK(kernel.state.vips.size() < 5000);
  fixture.balancer.apply(delta_of({removed(web(4999))}));
  CHECK(fixture.until([&] { return kernel.state.vips.size() == 4999; }));
  CHECK_FALSE(kernel.state.vips.contains(tcp("10.1.24.199:80")));
}

TEST_CASE("the state counts as programmed once a complete one is in the kernel") {
  FakeKernel kernel;
  Fixture fixture{kernel};
  const auto is_programmed = [&] { return fixture.balancer.status().has_programmed_state; };
  fixture.balancer.apply(delta_of({added(web(0))}, false));
  CHECK_FALSE(is_programmed());

  std::vector<Change<Task>> tasks;
  for (int i = 1; i < 5000; ++i) tasks.push_back(added(web(i)));
  fixture.balancer.apply(delta_of(std::move(tasks)));
  CHECK_FALSE(is_programmed());
  REQUIRE(fixture.until(is_programmed));
  CHECK(kernel.state.vips.size() == 5000);

  // Later changes must not make a serving node unready.
  tasks.clear();
  for (int i = 0; i < 5000; ++i) tasks.push_back(removed(web(i)));
  fixture.balancer.apply(delta_of(std::move(tasks)));
  CHECK_FALSE(fixture.balancer.is_settled());
  CHECK(is_programmed());
}

TEST_CASE("a bad range and a missing privilege are told before anything is done") {
  FakeKernel kernel;
  boost::asio::io_context context;
  for (const char* range : {"11.0.0.0", "fd01:c::/64", "11.0.0.0/40"}) {
    CAPTURE(range);
    prometheus::Registry registry;
    BalancerOptions options;
    options.vip_range_v4 = range;
    Balancer balancer{context.get_executor(), fake_driver_opener(kernel), options, registry};
    const auto started = balancer.start();
    REQUIRE_FALSE(started.has_value());
    CHECK(started.error() == Errc::bad_range);
    CHECK(balancer.status().last_error.find(range) != std::string::npos);
  }
  CHECK(kernel.calls == 0);
}

TEST_CASE("a refused change is tried again") {
  FakeKernel kernel;
  Fixture fixture{kernel};
  fixture.run();
  kernel.fail_at = kernel.calls + 1;
  fixture.balancer.apply(delta_of({added(web(1))}));
  CHECK_FALSE(fixture.balancer.status().healthy);
  CHECK_FALSE(fixture.balancer.status().last_error.empty());
  CHECK_FALSE(fixture.balancer.is_settled());
  CHECK(fixture.until([&] { return fixture.balancer.is_settled(); }));
  CHECK(fixture.balancer.status().healthy);
  CHECK(kernel.state.vips.size() == 1);
  CHECK(fixture.metric("muster_lb_errors_total") == 1);
}

TEST_CASE("routes that the kernel refuses for now are tried again, though nothing else happens") {
  FakeKernel kernel;
  kernel.routes_to_refuse = 3;
  BalancerOptions options;
  options.node_v4 = ip("192.168.0.1");
  options.reconcile_interval = std::chrono::hours{1};
  Fixture fixture{kernel, options};
  fixture.run();
  fixture.balancer.apply(delta_of({added(web(1))}));
  CHECK(fixture.until([&] {
    const std::scoped_lock lock{kernel.mutex};
    return kernel.routes_changed == 1;
  }));
  CHECK(kernel.routes_to_refuse == 0);
}

TEST_CASE("a foreign flush is mended at once") {
  FakeKernel kernel;
  Fixture fixture{kernel};
  fixture.run();
  fixture.balancer.apply(delta_of({added(web(1)), added(web(2))}));
  kernel.flush_all();
  CHECK(fixture.until([&] { return kernel.state.vips.size() == 2; }));
  CHECK(fixture.until([&] { return fixture.metric("muster_lb_reconcile_repairs_total") == 2; }));
  CHECK(fixture.metric("muster_lb_foreign_changes_total") == 1);
}

TEST_CASE("lost notifications count as a foreign change only if the comparison finds one") {
  FakeKernel kernel;
  kernel.loses_notifications = true;
  Fixture fixture{kernel};
  fixture.run();
  fixture.balancer.apply(delta_of({added(web(1)), added(web(2))}));
  const double compared = fixture.metric("muster_lb_reconciles_total");
  ::eventfd_write(kernel.news(), 1);
  CHECK(fixture.until([&] { return fixture.metric("muster_lb_reconciles_total") > compared; }));
  CHECK(fixture.metric("muster_lb_foreign_changes_total") == 0);

  kernel.flush_all();
  CHECK(fixture.until([&] { return kernel.vips() == 2; }));
  CHECK(fixture.metric("muster_lb_foreign_changes_total") == 1);
}

TEST_CASE("a few foreign flushes in a row are each mended at once, and a stream of them is not") {
  FakeKernel kernel;
  Fixture fixture{kernel};
  fixture.run();
  fixture.balancer.apply(delta_of({added(web(1)), added(web(2))}));
  const auto mended = [&] {
    const TimePoint began = Clock::now();
    kernel.flush_all();
    REQUIRE(fixture.until([&] { return kernel.vips() == 2; }));
    return std::chrono::duration_cast<Duration>(Clock::now() - began);
  };
  // A firewall's unit flushes when it stops, and again when it starts.
  Duration few{0};
  for (int i = 0; i < 5; ++i) few += mended();
  CHECK(few < Duration{1000});
  CHECK(mended() > Duration{500});
}

TEST_CASE("a comparison that fails holds nothing up") {
  FakeKernel kernel;
  BalancerOptions options;
  options.reconcile_interval = Duration{20};
  Fixture fixture{kernel, options};
  fixture.run();
  fixture.balancer.apply(delta_of({added(web(1))}));
  const auto refuse = [&](int reads) {
    const std::scoped_lock lock{kernel.mutex};
    kernel.reads_to_refuse = reads;
  };
  refuse(1'000'000);
  CHECK(fixture.until([&] { return fixture.metric("muster_lb_errors_total") >= 3; }));
  fixture.balancer.apply(delta_of({added(web(2))}));
  CHECK(fixture.until([&] { return kernel.vips() == 2; }));
  CHECK(fixture.balancer.status().healthy);
  refuse(0);
  const double before = fixture.metric("muster_lb_reconciles_total");
  CHECK(fixture.until([&] { return fixture.metric("muster_lb_reconciles_total") > before; }));
}

TEST_CASE("reads that keep failing are not repeated in a busy loop") {
  FakeKernel kernel;
  BalancerOptions options;
  options.reconcile_interval = Duration{20};
  Fixture fixture{kernel, options};
  kernel.fail_at = kernel.calls + 1;  // the failed write makes the balancer distrust its record
  kernel.reads_to_refuse = 1'000'000;
  const TimePoint started = Clock::now();
  fixture.run();
  fixture.balancer.apply(delta_of({added(web(1))}));
  CHECK(fixture.until([&] { return fixture.metric("muster_lb_errors_total") >= 30; }));
  CHECK(Clock::now() - started >= 15 * options.reconcile_interval);
}

TEST_CASE("a steady reconcile writes nothing") {
  FakeKernel kernel;
  BalancerOptions options;
  options.reconcile_interval = Duration{20};
  Fixture fixture{kernel, options};
  fixture.run();
  fixture.balancer.apply(delta_of({added(web(1)), added(web(2))}));
  const std::size_t writes = kernel.writes;
  CHECK(fixture.until([&] { return fixture.metric("muster_lb_reconciles_total") >= 3; }));
  CHECK(kernel.writes == writes);
  CHECK(fixture.metric("muster_lb_reconcile_repairs_total") == 0);
}

TEST_CASE("what nobody else has touched is seldom read") {
  FakeKernel kernel;
  kernel.untouched = true;
  BalancerOptions options;
  options.reconcile_interval = Duration{20};
  Fixture fixture{kernel, options};
  fixture.run();
  fixture.balancer.apply(delta_of({added(web(1))}));
  const std::size_t reads = kernel.reads;
  CHECK(fixture.until([&] { return fixture.metric("muster_lb_reconciles_total") >= 8; }));
  const std::unique_lock lock{kernel.mutex};
  CHECK(kernel.reads == reads);
}

TEST_CASE("changes that come while the kernel is read are not lost") {
  FakeKernel kernel;
  BalancerOptions options;
  options.reconcile_interval = Duration{1};
  Fixture fixture{kernel, options};
  fixture.run();
  for (int i = 0; i < 500; ++i) {
    fixture.balancer.apply(delta_of({added(web(i))}));
    fixture.context.restart();
    fixture.context.poll();
  }
  CHECK(fixture.until([&] { return kernel.state.vips.size() == 500; }));
  CHECK(fixture.until([&] { return fixture.balancer.status().healthy; }));
  CHECK(fixture.metric("muster_lb_reconcile_repairs_total") == 0);
}

TEST_CASE("a start does not wait for a kernel that takes long to read") {
  FakeKernel kernel;
  {
    Fixture before{kernel};
    before.balancer.apply(delta_of({added(web(1)), added(web(2))}));
  }
  std::promise<void> read;
  kernel.while_reading = [wait = read.get_future().share()] { wait.wait_for(kThreadTimeout); };
  BalancerOptions options;
  options.first_read = Duration{10};
  Fixture fixture{kernel, options};
  fixture.run();
  fixture.balancer.apply(delta_of({added(web(2)), added(web(3))}));
  CHECK_FALSE(fixture.balancer.status().healthy);
  CHECK_FALSE(fixture.balancer.status().last_error.empty());
  CHECK(kernel.state.vips.size() == 2);  // as it was
  read.set_value();
  CHECK(fixture.until([&] { return fixture.balancer.status().healthy; }));
  CHECK(fixture.until([&] { return !kernel.state.vips.contains(tcp("10.1.0.1:80")); }));
  CHECK(kernel.state.vips.size() == 2);
}

TEST_CASE("a comparison that takes long holds back no changes, and the next one waits") {
  FakeKernel kernel;
  BalancerOptions options;
  options.reconcile_interval = Duration{20};
  Duration read_time{50};
  SUBCASE("a configured limit") {
    options.slow_read = Duration{30};
  }
  SUBCASE("the lower limit for nftables") {
    kernel.driver_name = "nft";
    read_time = Duration{1100};
  }
  Fixture fixture{kernel, options};
  std::promise<void> begun;
  std::promise<void> written;
  kernel.while_reading = [&, first = true]() mutable {
    if (!std::exchange(first, false)) return;
    begun.set_value();
    written.get_future().wait_for(kThreadTimeout);
    std::this_thread::sleep_for(read_time);
  };
  const std::size_t before = kernel.reads;
  fixture.run();
  auto reading = begun.get_future();
  REQUIRE(fixture.until(
      [&] { return reading.wait_for(std::chrono::seconds{0}) == std::future_status::ready; }));
  fixture.balancer.apply(delta_of({added(web(1))}));
  CHECK(kernel.vips() == 1);
  written.set_value();
  CHECK(fixture.until([&] { return fixture.metric("muster_lb_reconciles_total") == 1; }));
  fixture.balancer.apply(delta_of({added(web(2))}));
  CHECK(kernel.vips() == 2);
  CHECK(kernel.reads == before + 1);
}

TEST_CASE("of no backend is it said that it takes connections before the kernel has it") {
  const auto backend = [](int i) {
    return task(std::to_string(i), {literal("10.1.0.1", 80)},
                {"192.168.0." + std::to_string(i) + ":80"});
  };
  using Said = std::map<std::string, std::pair<int, bool>>;  // weight, pending
  const auto said = [](const Balancer& balancer) {
    Said found;
    for (const auto& vip : balancer.vips()) {
      for (const auto& one : vip.backends) {
        found[to_string(one.endpoint)] = {one.weight, one.pending};
      }
    }
    return found;
  };
  FakeKernel kernel;
  {
    Fixture fixture{kernel};
    fixture.balancer.apply(delta_of({added(backend(1)), added(backend(3))}));
    CHECK(said(fixture.balancer) ==
          Said{{"192.168.0.1:80", {1, false}}, {"192.168.0.3:80", {1, false}}});
  }
  Fixture fixture{kernel};
  SUBCASE("because the kernel keeps its backends until the state is confirmed") {
    fixture.balancer.restore(delta_of({added(backend(1)), added(backend(2))}));
    CHECK(said(fixture.balancer) == Said{{"192.168.0.1:80", {1, false}},
                                         {"192.168.0.2:80", {0, true}},
                                         {"192.168.0.3:80", {1, true}}});
    fixture.run();
    fixture.balancer.confirm();
    CHECK(fixture.until([&] {
      return said(fixture.balancer) ==
             Said{{"192.168.0.1:80", {1, false}}, {"192.168.0.2:80", {1, false}}};
    }));
  }
  SUBCASE("because the kernel refused, and has not been read again") {
    kernel.fail_at = kernel.calls + 1;
    fixture.balancer.apply(delta_of({added(backend(1)), added(backend(2)), added(backend(3))}));
    CHECK(said(fixture.balancer) == Said{{"192.168.0.1:80", {1, false}},
                                         {"192.168.0.2:80", {0, true}},
                                         {"192.168.0.3:80", {1, false}}});
  }
  SUBCASE("and what nobody speaks of before the state is whole is shown as it is") {
    CHECK(said(fixture.balancer) ==
          Said{{"192.168.0.1:80", {1, true}}, {"192.168.0.3:80", {1, true}}});
  }
}

TEST_CASE("a change that waited for a read does not wait for the next one") {
  FakeKernel kernel;
  Fixture fixture{kernel};
  fixture.run();
  fixture.balancer.apply(delta_of({added(web(1))}));
  std::size_t reads_before_write = 0;
  std::unique_lock reading{kernel.mutex};  // what is read takes that long
  const std::size_t reads = kernel.reads;
  kernel.after_write = [&](const KernelState&) { reads_before_write = kernel.reads; };
  const auto foreign = [&] {
    ::eventfd_write(kernel.news(), 1);
    const double seen = fixture.metric("muster_lb_foreign_changes_total");
    return fixture.until([&] { return fixture.metric("muster_lb_foreign_changes_total") > seen; });
  };
  REQUIRE(foreign());
  // The first read begins at once, and nothing is written before it ends.
  const auto waits = [&] {
    fixture.context.restart();
    return fixture.context.poll() == 0;
  };
  REQUIRE(fixture.until(waits));
  fixture.balancer.apply(delta_of({added(web(2))}));
  REQUIRE(foreign());
  reading.unlock();
  CHECK(fixture.until([&] { return kernel.vips() == 2; }));
  CHECK(reads_before_write == reads + 1);
}

TEST_CASE("a quarantined VIP is shown, and tried again at the next reconcile") {
  FakeKernel kernel;
  BalancerOptions options;
  options.reconcile_interval = Duration{300};
  Fixture fixture{kernel, options};
  fixture.run();
  kernel.poison = {tcp("10.1.0.1:80")};
  fixture.balancer.apply(delta_of({added(web(1)), added(web(2))}));
  CHECK(fixture.until([&] { return fixture.metric("muster_lb_quarantined_vips") == 1; }));
  CHECK(kernel.state.vips.size() == 1);
  CHECK(fixture.balancer.vips()[0].quarantined);
  {
    const std::scoped_lock lock{kernel.mutex};
    kernel.poison.clear();
  }
  CHECK(fixture.until([&] { return kernel.state.vips.size() == 2; }));
  CHECK(fixture.until([&] { return fixture.balancer.status().healthy; }));
}

TEST_CASE("udp VIPs that change have their stale flows forgotten") {
  FakeKernel kernel;
  Fixture fixture{kernel};
  fixture.run();
  const Task one = task("1", {literal("10.1.0.1", 53, Protocol::udp)}, {"192.168.0.1:53"});
  fixture.balancer.apply(delta_of({added(one)}));
  const auto flushes = [&] {
    const std::scoped_lock lock{kernel.mutex};
    return kernel.flushes.size();
  };
  CHECK(fixture.until([&] { return flushes() == 1; }));
  fixture.balancer.apply(delta_of({removed(one)}));
  CHECK(fixture.until([&] { return flushes() == 2; }));
  CHECK(kernel.flushes[1] == UdpKeep{{udp("10.1.0.1:53"), {}}});
}

TEST_CASE("an expensive flush is followed by a pause") {
  static constexpr Duration kCost{10};
  FakeKernel kernel;
  std::vector<TimePoint> starts;
  kernel.while_flushing = [&starts](const StaleJudge&) {
    starts.push_back(Clock::now());
    for (const auto end = thread_cpu_time() + kCost; thread_cpu_time() < end;) continue;
  };
  Fixture fixture{kernel};
  fixture.run();
  const Task one = task("1", {literal("10.1.0.1", 53, Protocol::udp)}, {"192.168.0.1:53"});
  for (const auto& change : {added(one), removed(one)}) {
    const std::size_t earlier = starts.size();
    fixture.balancer.apply(delta_of({change}));
    REQUIRE(fixture.until([&] {
      const std::scoped_lock lock{kernel.mutex};
      return kernel.flushes.size() > earlier;
    }));
  }
  CHECK(starts.at(1) - starts.at(0) >= 20 * kCost);
}

TEST_CASE("a brief status has the name, endpoints and weights of the full one") {
  FakeKernel kernel;
  Fixture fixture{kernel};
  fixture.balancer.apply(delta_of({added(web(1)), added(web(2)), added(web(3))}));
  const auto full = fixture.balancer.vips();
  const auto brief = fixture.balancer.brief_statuses_of(fixture.balancer.known_vips());
  REQUIRE(brief.size() == 3);
  const auto same_backend = [](const auto& a, const auto& b) {
    return a.endpoint == b.endpoint && a.weight == b.weight;
  };
  CHECK(std::ranges::equal(brief, full, [&](const VipStatus& a, const VipStatus& b) {
    return a.name == b.name && std::ranges::equal(a.backends, b.backends, same_backend);
  }));
}

TEST_CASE("who is remembered as a client of a backend that left is forgotten before its flow is") {
  FakeKernel kernel;
  std::vector<std::size_t> forgotten;  // by the time that flows are looked at
  kernel.while_flushing = [&](const StaleJudge&) { forgotten.push_back(kernel.forgotten.size()); };
  Fixture fixture{kernel};
  fixture.run();
  VipLabel dns = literal("10.1.0.1", 53, Protocol::udp);
  dns.policy.affinity_seconds = 600;
  const Task one = task("1", {dns}, {"192.168.0.1:53"});
  const auto flushed = [&](std::size_t times) {
    const std::scoped_lock lock{kernel.mutex};
    return kernel.flushes.size() == times;
  };
  fixture.balancer.apply(delta_of({added(one)}));
  REQUIRE(fixture.until([&] { return flushed(1); }));
  fixture.balancer.apply(delta_of({removed(one)}));
  REQUIRE(fixture.until([&] { return flushed(2); }));
  CHECK(forgotten == std::vector<std::size_t>{0, 1});
}

TEST_CASE("who joins while stale flows are looked for keeps its clients") {
  FakeKernel kernel;
  const Vip vip = udp("10.1.0.1:53");
  const auto dns = [](int i) {
    const std::string number = std::to_string(i);
    return task(number, {literal("10.1.0.1", 53, Protocol::udp)}, {"192.168.0." + number + ":53"});
  };
  std::promise<void> begun;
  std::promise<void> joined;
  std::promise<std::vector<bool>> stale;
  kernel.while_flushing = [&, first = true](const StaleJudge& judge) mutable {
    if (!std::exchange(first, false)) return;
    begun.set_value();
    joined.get_future().wait_for(kThreadTimeout);
    stale.set_value({judge.is_stale(vip, at("192.168.0.1:53")),
                     judge.is_stale(vip, at("192.168.0.2:53")),
                     judge.is_stale(vip, at("192.168.0.3:53"))});
  };
  Fixture fixture{kernel};
  fixture.balancer.apply(delta_of({added(dns(1))}));
  REQUIRE(begun.get_future().wait_for(kThreadTimeout) == std::future_status::ready);
  fixture.balancer.apply(delta_of({added(dns(2))}));
  joined.set_value();
  auto results = stale.get_future();
  REQUIRE(results.wait_for(kThreadTimeout) == std::future_status::ready);
  CHECK(results.get() == std::vector{false, false, true});
}

TEST_CASE("flows that could not be forgotten are tried again, though nothing else happens") {
  FakeKernel kernel;
  kernel.flushes_to_refuse = 2;
  Fixture fixture{kernel};
  fixture.run();
  const Task one = task("1", {literal("10.1.0.1", 53, Protocol::udp)}, {"192.168.0.1:53"});
  const auto flushed = [&] {
    const std::scoped_lock lock{kernel.mutex};
    return kernel.flushes.size();
  };
  fixture.balancer.apply(delta_of({added(one)}));
  CHECK(fixture.until([&] { return flushed() == 1; }));
  CHECK(kernel.flushes[0].contains(udp("10.1.0.1:53")));
  CHECK(fixture.metric("muster_lb_errors_total") == 2);
}

}  // namespace
}  // namespace muster::lb
