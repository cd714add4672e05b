#include "lb/io/kernel/limits.hpp"

#include <algorithm>
#include <spdlog/sinks/ostream_sink.h>
#include <spdlog/spdlog.h>
#include <sstream>

#include <doctest/doctest.h>

#include "lb/io/kernel/source_ports.hpp"
#include "tests/support/lb_samples.hpp"

namespace muster::lb {
namespace {

using namespace testing;

TEST_CASE("ports are counted for each remote endpoint by itself, and only those that are drawn") {
  PortUse use{32768, 60999};
  CHECK(use.ports() == 28232);
  CHECK_FALSE(use.busiest().has_value());
  for (std::uint16_t i = 0; i < 10; ++i)
    use.add(static_cast<std::uint16_t>(40000 + i), at("11.0.0.1:80"));
  for (std::uint16_t i = 0; i < 9; ++i)
    use.add(static_cast<std::uint16_t>(40000 + i), at("11.0.0.1:81"));
  // A server's own side: its port was not drawn.
  for (int i = 0; i < 20; ++i) use.add(80, at("11.0.0.2:5000"));
  REQUIRE(use.busiest().has_value());
  CHECK(use.busiest()->first == at("11.0.0.1:80"));
  CHECK(use.busiest()->second == 10);
}

TEST_CASE("a range of ports that makes no sense has none") {
  CHECK(PortUse{40000, 30000}.ports() == 0);
  CHECK(Limit{.name = "ports", .used = 5, .most = 0}.ratio() == 0);
}

TEST_CASE("only the reserved ports within the range are counted") {
  for (const char* const none : {"", "\n", "-", "x-y", "80,61000-62000\n"}) {
    CAPTURE(none);
    CHECK(count_reserved_ports(none, 32768, 60999) == 0);
  }
  CHECK(count_reserved_ports("40000\n", 32768, 60999) == 1);
  CHECK(count_reserved_ports("31000-32769,40000,60998-65535\n", 32768, 60999) == 5);
  CHECK(count_reserved_ports("1-65535\n", 32768, 60999) == 28232);
}

/// Returns the log output of `action`.
template <class Action>
std::string log_output_of(Action action) {
  std::ostringstream output;
  const auto previous = spdlog::default_logger();
  spdlog::set_default_logger(std::make_shared<spdlog::logger>(
      "capture", std::make_shared<spdlog::sinks::ostream_sink_mt>(output)));
  action();
  spdlog::set_default_logger(previous);
  return output.str();
}

TEST_CASE("a limit that is nearly used up is shown, and warned of once") {
  prometheus::Registry registry;
  LimitWatch watch{registry};
  LogOnce log;
  const std::vector<Limit> limits{
      {.name = "conntrack", .used = 9, .most = 10, .what = "conntrack", .remedy = "raise it"},
      {.name = "ports", .used = 1, .most = 10, .what = "ports", .remedy = "widen it"}};
  const std::string logged = log_output_of([&] { watch.show(limits, log); });
  CHECK(logged.find("conntrack") != std::string::npos);
  CHECK(logged.find(limits[0].remedy) != std::string::npos);
  CHECK(std::ranges::count(logged, '\n') == 1);
  const auto families = registry.Collect();
  REQUIRE(families.size() == 1);
  CHECK(families[0].name == "muster_lb_limit_used_ratio");
  REQUIRE(families[0].metric.size() == 2);
  CHECK(families[0].metric[0].gauge.value + families[0].metric[1].gauge.value ==
        doctest::Approx(1.0));
  // It was said: no second time.
  CHECK(log_output_of([&] { watch.show(limits, log); }).empty());
}

TEST_CASE("a limit is warned of from four fifths on") {
  prometheus::Registry registry;
  LimitWatch watch{registry};
  for (const std::uint64_t used : {799U, 800U}) {
    LogOnce log;
    const Limit limit{.name = "x", .used = used, .most = 1000, .what = "x", .remedy = "raise it"};
    CHECK(log_output_of([&] { watch.show({limit}, log); }).empty() == (used < 800));
  }
}

TEST_CASE("this machine's limits can be read") {
  for (const Limit& limit : read_limits()) {
    CAPTURE(limit.name);
    CHECK(limit.most > 0);
    CHECK(limit.ratio() <= 1.5);
    CHECK_FALSE(limit.remedy.empty());
  }
}

}  // namespace
}  // namespace muster::lb
