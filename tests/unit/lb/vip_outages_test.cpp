#include "lb/core/vip_outages.hpp"

#include <chrono>
#include <map>
#include <vector>

#include <doctest/doctest.h>

#include "tests/support/lb_samples.hpp"

namespace muster::lb {
namespace {

/// One VIP whose backends respond to probes as `backends` specifies.
struct ProbedVip {
  /// Runs one check per second.
  void run(int seconds) {
    for (int i = 0; i < seconds; ++i) {
      now += std::chrono::seconds{1};
      const auto result = outages.check([this](const Vip&) { return usable(); }, now);
      reported = result.outages;
      probes += result.probes.size();
      CHECK(result.probes.size() <= VipOutages::kMaxProbesPerCheck);
      for (const auto& [probed, backend] : result.probes) {
        outages.record_probe(probed, backend, backends.at(backend), now);
      }
    }
  }
  std::vector<Endpoint> usable() const {
    std::vector<Endpoint> endpoints;
    endpoints.reserve(backends.size());
    for (const auto& [endpoint, result] : backends) endpoints.push_back(endpoint);
    return endpoints;
  }
  void set_backend(std::uint64_t port, ProbeResult result) {
    backends[{testing::ip("10.0.0.1"), testing::port(port)}] = result;
  }
  void fail_client() { outages.record_client_failure(vip, now); }
  bool is_reported() const { return reported.contains(vip); }

  Vip vip = testing::tcp("11.0.0.1:80");
  std::map<Endpoint, ProbeResult> backends;
  VipOutages outages;
  TimePoint now = TimePoint{} + std::chrono::hours{1};
  std::map<Vip, TimePoint> reported;
  std::size_t probes = 0;
};

TEST_CASE("a VIP has an outage while all of its backends fail, however they fail") {
  for (const ProbeResult failure :
       {ProbeResult::refused, ProbeResult::unreachable, ProbeResult::timed_out}) {
    for (const std::uint64_t count : {1U, 2U, 300U}) {
      CAPTURE(static_cast<int>(failure));
      CAPTURE(count);
      ProbedVip vip;
      for (std::uint64_t port = 1; port <= count; ++port) vip.set_backend(port, failure);
      vip.run(5);
      CHECK(vip.probes == 0);
      vip.fail_client();
      vip.run(15);
      CHECK(vip.is_reported());
      vip.set_backend(count, ProbeResult::accepted);
      vip.run(8);
      CHECK_FALSE(vip.is_reported());
    }
  }
}

TEST_CASE("one working backend ends the investigation of a VIP") {
  ProbedVip vip;
  vip.set_backend(1, ProbeResult::refused);
  vip.set_backend(2, ProbeResult::accepted);
  vip.set_backend(3, ProbeResult::timed_out);
  vip.fail_client();
  vip.run(60);
  CHECK_FALSE(vip.is_reported());
  CHECK(vip.probes == 2);
}

TEST_CASE("an outage continues through a restart loop, but not after the app is removed") {
  ProbedVip vip;
  vip.set_backend(1, ProbeResult::refused);
  vip.fail_client();
  vip.run(3);
  const TimePoint start = vip.reported.at(vip.vip);
  vip.backends.clear();
  vip.run(10);
  CHECK_FALSE(vip.is_reported());
  vip.set_backend(2, ProbeResult::refused);
  vip.run(3);
  CHECK(vip.reported.at(vip.vip) == start);

  vip.backends.clear();
  vip.run(121);
  vip.set_backend(3, ProbeResult::refused);
  vip.run(10);
  CHECK_FALSE(vip.is_reported());
}

TEST_CASE("without client failures, refusals sustain an outage and timeouts do not") {
  for (const ProbeResult failure : {ProbeResult::refused, ProbeResult::timed_out}) {
    ProbedVip vip;
    vip.set_backend(1, failure);
    vip.fail_client();
    vip.run(11 * 60);
    CHECK(vip.is_reported() == (failure == ProbeResult::refused));
  }
}

}  // namespace
}  // namespace muster::lb
