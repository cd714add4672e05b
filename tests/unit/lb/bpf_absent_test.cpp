#include <string>

#include <boost/asio/io_context.hpp>
#include <doctest/doctest.h>
#include <prometheus/registry.h>

#include "lb/io/balancer.hpp"
#include "lb/io/driver_choice.hpp"

namespace muster::lb {
namespace {

bool says(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

TEST_CASE("a muster that was built without driver bpf says so, and what would mend it") {
  SUBCASE("muster check") {
    const auto findings = check_driver("bpf", {});
    REQUIRE(findings.size() == 1);
    CHECK(findings[0].level == PreflightResult::Level::missing);
    CHECK(says(findings[0].what, "bpf"));
    CHECK(findings[0].remedy == make_error_code(Errc::no_bpf_build).message());
    CHECK(says(findings[0].remedy, "deploy/install-deps build bpf"));
  }
  SUBCASE("muster agent") {
    boost::asio::io_context context;
    prometheus::Registry registry;
    Balancer balancer{context.get_executor(), driver_opener("bpf"), {}, registry};
    const auto started = balancer.start();
    REQUIRE_FALSE(started.has_value());
    CHECK(started.error() == Errc::no_bpf_build);
    CHECK(says(balancer.status().last_error, check_driver("bpf", {}).at(0).what));
    CHECK(says(started.error().message(), "deploy/install-deps build bpf"));
  }
}

}  // namespace
}  // namespace muster::lb
