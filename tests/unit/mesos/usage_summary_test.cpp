#include "mesos/core/usage_summary.hpp"

#include <string>

#include <doctest/doctest.h>

namespace muster::mesos {
namespace {

constexpr std::string_view kOursBusy = R"({"id":"ours","used_resources":{"cpus":0.5}})";
constexpr std::string_view kOursIdle = R"({"id":"ours","used_resources":{"cpus":0.0}})";
constexpr std::string_view kOtherBusy = R"({"used_resources":{"cpus":2.0},"id":"other"})";

/// Returns a summary with one agent.
UsageSummary summary_of(std::string_view frameworks, const std::string& ids_on_agent,
                        const std::string& agent_cpus = "2.5") {
  const auto summary =
      UsageSummary::parse(R"({"slaves":[{"id":"S0","framework_ids":[)" + ids_on_agent +
                          R"(],"used_resources":{"cpus":)" + agent_cpus + R"(}}],"frameworks":[)" +
                          std::string{frameworks} + "]}");
  REQUIRE(summary);
  return *summary;
}

std::set<FrameworkId> only(const std::string& id) {
  return {FrameworkId{id}};
}

TEST_CASE("a malformed state summary is rejected") {
  for (const std::string_view json : {"", "[]", "<html>", R"({"slaves":[{"id":)"}) {
    CAPTURE(json);
    CHECK_FALSE(UsageSummary::parse(json));
  }
  CHECK_FALSE(summary_of(R"(7,{"id":7})", R"(7,"")").shows_usage(only("ours"), {}));
}

TEST_CASE("only the usage of the subscription's frameworks counts") {
  CHECK(summary_of(kOursBusy, R"("ours")").shows_usage(only("ours"), {}));
  CHECK_FALSE(summary_of(kOtherBusy, R"("other")").shows_usage(only("ours"), only("ours")));
  // An agent also lists the frameworks of its ended tasks.
  CHECK_FALSE(summary_of(kOursIdle, R"("ours","other")").shows_usage(only("ours"), only("ours")));
}

TEST_CASE("the agents tell whether a framework that the summary hides is busy") {
  CHECK(summary_of("", R"("other","ours")").shows_usage(only("ours"), {}));
  CHECK(summary_of(kOtherBusy, R"("other","ours")").shows_usage(only("ours"), {}));
  CHECK_FALSE(summary_of("", R"("other")").shows_usage(only("ours"), only("ours")));
  CHECK_FALSE(summary_of("", R"("ours")", "0.0").shows_usage(only("ours"), only("ours")));
}

TEST_CASE("a served framework counts if only the agents still list it") {
  CHECK(summary_of("", R"("ours")").shows_usage(only("idle"), only("ours")));
  CHECK_FALSE(summary_of("", R"("other")").shows_usage(only("idle"), only("ours")));
}

TEST_CASE("a summary whose frameworks are all idle shows no usage") {
  CHECK_FALSE(summary_of(kOursIdle, R"("hidden")").shows_usage(only("hidden"), only("hidden")));
}

TEST_CASE("a served framework counts if only the summary still lists it") {
  CHECK(summary_of(kOursBusy, R"("ours")").shows_usage(only("idle"), only("ours")));
}

TEST_CASE("every tenant's usage counts if the subscription lists no framework") {
  CHECK(summary_of("", R"("other")").shows_usage({}, {}));
  CHECK(summary_of(kOtherBusy, R"("other")").shows_usage({}, {}));
  CHECK_FALSE(summary_of(kOursIdle, R"("other")").shows_usage({}, {}));
  CHECK_FALSE(summary_of("", "", "0.0").shows_usage({}, only("ours")));
}

}  // namespace
}  // namespace muster::mesos
