#include <chrono>
#include <memory>
#include <string>

#include <boost/asio/executor_work_guard.hpp>

#include "io_support.hpp"

using namespace muster;
using namespace muster::dns;
using namespace muster::dns::testing;

TEST_SUITE_BEGIN("dns/server");

TEST_CASE("an idle server frees the previous snapshot after a large change") {
  RunningServer running{local_options(2)};
  running.server.apply(complete_delta());
  const std::weak_ptr<const ZoneSnapshot> before = running.server.snapshot();
  REQUIRE(ask_udp(running.at(), "app7.marathon.mesos", type::kA).rcode == rcode::kNxDomain);

  ClusterDelta large = complete_delta();
  for (int i = 0; i < 200; ++i) {
    large.tasks.push_back(came(make_task("t." + std::to_string(i), "app" + std::to_string(i))));
  }
  running.server.apply(large);
  const auto work = boost::asio::make_work_guard(running.control);
  const TimePoint end = Clock::now() + std::chrono::seconds{10};
  while (!before.expired() && Clock::now() < end) running.control.run_one_until(end);
  CHECK(before.expired());
}

TEST_SUITE_END();
