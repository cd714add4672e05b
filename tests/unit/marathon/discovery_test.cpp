#include "marathon/core/discovery.hpp"

#include <chrono>
#include <string>

#include <doctest/doctest.h>

#include "client_fixture.hpp"

using namespace muster;
using namespace muster::marathon;
using namespace muster::marathon::testing;
using namespace std::chrono_literals;

TEST_SUITE_BEGIN("marathon/discovery");

TEST_CASE("a discovered server may have a loopback address only if the master is local") {
  const auto is_allowed = [](const char* text, bool is_master_local) {
    return is_allowed_address(*IpAddress::parse(text), is_master_local);
  };
  for (const char* text : {"169.254.77.7", "fe80::1", "0.0.0.0", "::", "224.0.0.1",
                           "::ffff:127.0.0.1", "::ffff:169.254.77.7"}) {
    CAPTURE(text);
    CHECK_FALSE(is_allowed(text, false));
    CHECK_FALSE(is_allowed(text, true));
  }
  for (const char* text : {"127.0.0.1", "127.0.1.1", "::1"}) {
    CAPTURE(text);
    CHECK_FALSE(is_allowed(text, false));
    CHECK(is_allowed(text, true));
  }
  for (const char* text : {"10.0.0.1", "203.0.113.9", "fd00::1"}) CHECK(is_allowed(text, false));
}

TEST_CASE("a failing task becomes a last resort, from which the next watcher restores it") {
  const CheckedTask failing{{}, Health::unhealthy, 7, "refused"};
  CHECK(to_last_resort(failing).health == Health::pending);
  CHECK(failure_cause(to_last_resort(failing)) == "refused");
  CHECK(from_last_resort(to_last_resort(failing)) == failing);
  for (const CheckedTask& other : {CheckedTask{{}, Health::pending, 7, kReadinessCause},
                                   CheckedTask{{}, Health::healthy, 7, ""}}) {
    CHECK(to_last_resort(other) == other);
    CHECK(from_last_resort(other) == other);
    CHECK_FALSE(failure_cause(other).has_value());
  }
}

TEST_CASE("a failure in the grace period is part of a normal start") {
  CHECK(fails_after_grace_period(to_last_resort({{}, Health::unhealthy, 7, "refused"})));
  CHECK_FALSE(
      fails_after_grace_period(to_last_resort({{}, Health::unhealthy, 7, kGracePeriodCause})));
  CHECK_FALSE(fails_after_grace_period({{}, Health::pending, 7, kReadinessCause}));
}

TEST_CASE("discovered results expire after a minute of silence, or soon after a handover") {
  const FrameworkId id{"F"};
  const TimePoint start{1h};
  ResultExpiry expiry;
  CHECK_FALSE(expiry.is_expired(id, start, start));
  const TimePoint contact = start + 24h;
  CHECK_FALSE(expiry.is_expired(id, contact, contact));
  SUBCASE("a new URL neither shortens nor extends the minute") {
    CHECK_FALSE(expiry.is_expired(id, TimePoint{}, contact + 59s));
    CHECK(expiry.is_expired(id, TimePoint{}, contact + 60s));
  }
  SUBCASE("this node stops following") {
    CHECK_FALSE(expiry.is_expired(id, std::nullopt, contact + 1s));
    CHECK_FALSE(expiry.is_expired(id, std::nullopt, contact + 10s));
    CHECK(expiry.is_expired(id, std::nullopt, contact + 11s));
  }
}

TEST_CASE("a discovered server that denies access is retried after the long pause") {
  ClientFixture fixture;
  fixture.options.discovered_framework = FrameworkId{"F"};
  fixture.options.discovery_retry = Duration{500};
  fixture.server().apps = {{"/a", app_text("a", CheckOutcome::passed)}};
  fixture.server().override_response = [](const std::string&) {
    return http_response("401 Unauthorized", "");
  };
  const TimePoint start = Clock::now();
  fixture.start();
  REQUIRE(fixture.until([&] { return fixture.status().state == "waiting"; }));
  fixture.server().override_response = nullptr;
  REQUIRE(fixture.wait_for_health("a=healthy"));
  CHECK(Clock::now() - start >= fixture.options.discovery_retry);
}

TEST_SUITE_END();
