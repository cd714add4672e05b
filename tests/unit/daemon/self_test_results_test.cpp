#include <doctest/doctest.h>

#include "base/io/firewall/obstacle.hpp"
#include "daemon/self_test/results.hpp"

namespace muster::daemon::self_test {
namespace {

constexpr TimePoint kFirstRound{std::chrono::hours{1}};

std::size_t count_problems(const Results& results) {
  HealthReport report;
  results.check_health(report);
  return report.findings.size();
}

TEST_CASE("the self-test reports a path after three consecutive failures") {
  Results results;
  const Round failing{{Path::dns, Check::failure("DNS fails")}};
  const Round passing{{Path::dns, {}}};
  for (const Round& round : {passing, failing, failing, passing, failing, failing}) {
    results.record(round, kFirstRound);
    CHECK(count_problems(results) == 0);
  }
  CHECK(results.has_unconfirmed_failure());
  results.record(failing, kFirstRound);
  CHECK(count_problems(results) == 1);
  CHECK_FALSE(results.has_unconfirmed_failure());
  results.record(passing, kFirstRound);
  CHECK(count_problems(results) == 0);
}

TEST_CASE("an unconfirmed self-test failure keeps the previous result and its time") {
  Results results;
  results.record({{Path::dns, {}}}, kFirstRound);
  results.record({{Path::dns, Check::failure("DNS fails")}}, kFirstRound + Duration{5'000});
  CHECK(results.entries().at(Path::dns).check.outcome == Outcome::passed);
  CHECK(results.entries().at(Path::dns).checked_at == kFirstRound);
}

TEST_CASE("a failure of the host's VIPs is not repeated for their backends") {
  Results results;
  for (unsigned i = 0; i < Results::kFailuresBeforeProblem; ++i) {
    results.record({{Path::host_vip, Check::failure("a")},
                    {Path::backends, Check::failure("b")},
                    {Path::dns, Check::failure("c")}},
                   kFirstRound);
  }
  HealthReport report;
  results.check_health(report);
  REQUIRE(report.findings.size() == 1);
  CHECK(report.findings.front().text == "a. c");
}

TEST_CASE("blocked containers close the gate only without lb.forward_accept") {
  for (const Path path : kPaths) {
    for (const bool forward_accept : {false, true}) {
      const bool is_exempt = path == Path::container_vip && forward_accept;
      Results results;
      HealthReport report;
      for (unsigned i = 0; i < Results::kFailuresBeforeProblem; ++i) {
        results.record({{path, Check::failure("blocked")}}, kFirstRound);
        results.check_health(report, forward_accept);
      }
      CHECK(report.pending.empty() == is_exempt);
      REQUIRE(report.findings.size() == 1);
      CHECK((report.findings.front().gate == Gate::open) == is_exempt);
    }
  }
}

TEST_CASE("containers without masquerading close the gate despite lb.forward_accept") {
  const std::string detail = std::string{"no rule masquerades them; "} + firewall::kMasqueradingFix;
  Results results;
  for (unsigned i = 0; i < Results::kFailuresBeforeProblem; ++i) {
    results.record({{Path::container_vip, Check::failure(detail)}}, kFirstRound);
  }
  HealthReport report;
  results.check_health(report, true);
  REQUIRE(report.findings.size() == 1);
  CHECK(report.findings.front().gate == Gate::closed);
}

TEST_CASE("a self-test path that cannot run or no longer exists is no problem") {
  Results results;
  for (unsigned i = 0; i < Results::kFailuresBeforeProblem; ++i) {
    results.record({{Path::host_vip, Check::failure("a")}, {Path::backends, Check::failure("b")}},
                   kFirstRound);
  }
  results.record({{Path::host_vip, Check::skipped("no descriptors")}}, kFirstRound,
                 {Path::backends});
  CHECK(results.failures(Path::host_vip) == 0);
  CHECK(count_problems(results) == 1);
  results.record({}, kFirstRound);
  CHECK(results.entries().empty());
}

}  // namespace
}  // namespace muster::daemon::self_test
