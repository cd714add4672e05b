#include "marathon/core/version_cache.hpp"

#include <doctest/doctest.h>

using namespace muster;
using namespace muster::marathon;

namespace {

constexpr const char* kOld = "2018-04-15T14:39:38.264Z";
constexpr const char* kRead = "2018-04-15T14:40:00.621Z";
constexpr const char* kNew = "2018-04-15T14:41:07.003Z";

VersionCache read(const std::string& more) {
  const auto apps =
      parse_app(R"({"app":{"id":"/a","version":")" + std::string{kRead} + '"' + more + "}}");
  REQUIRE(apps.has_value());
  VersionCache out;
  for (const App& app : apps->list) out.add(app);
  return out;
}

Hint of_instance(const char* type, const char* key, const char* version) {
  const std::string app = std::string{key} == "version" ? "appId" : "runSpecId";
  return parse_hint(
      {type, "{\"" + app + R"(":"/a",")" + std::string{key} + R"(":")" + version + "\"}"});
}

Hint deployed(const char* version) {
  return parse_hint(
      {"deployment_success", R"({"plan":{"steps":[{"actions":[{"app":"/a"}]}],"version":")" +
                                 std::string{version} + "\"}}"});
}

}  // namespace

TEST_SUITE_BEGIN("marathon/core/version_cache");

TEST_CASE("instance events of a cached version need no refresh") {
  const VersionCache settled = read("");
  struct Row {
    const char* type;
    const char* key;
  };
  for (const Row row :
       {Row{"status_update_event", "version"}, Row{"instance_changed_event", "runSpecVersion"}}) {
    CAPTURE(row.type);
    CHECK(settled.covers("/a", of_instance(row.type, row.key, kRead)));
    CHECK(settled.covers("/a", of_instance(row.type, row.key, kOld)));
    CHECK_FALSE(settled.covers("/a", of_instance(row.type, row.key, kNew)));
    CHECK_FALSE(settled.covers("/b", of_instance(row.type, row.key, kRead)));
    CHECK_FALSE(settled.covers("/a", of_instance(row.type, row.key, "soon")));
  }
}

TEST_CASE("a deployment needs a refresh unless its exact version is cached") {
  const VersionCache settled = read("");
  CHECK(settled.covers("/a", deployed(kRead)));
  CHECK_FALSE(settled.covers("/a", deployed(kOld)));  // by the clock of the next leader
  CHECK_FALSE(settled.covers("/a", deployed(kNew)));
}

TEST_CASE("other events need a refresh, as do all events of an app with Marathon checks") {
  const VersionCache settled = read("");
  for (const char* type :
       {"app_terminated_event", "health_status_changed_event", "failed_health_check_event"}) {
    CHECK_FALSE(settled.covers("/a", of_instance(type, "version", kRead)));
  }
  const VersionCache checked = read(R"(,"healthChecks":[{"protocol":"TCP"}])");
  CHECK_FALSE(checked.covers("/a", deployed(kRead)));
  const VersionCache by_mesos = read(R"(,"healthChecks":[{"protocol":"MESOS_TCP"}])");
  CHECK(by_mesos.covers("/a", deployed(kRead)));
}

TEST_CASE("an app that gains checks leaves the cache") {
  VersionCache settled = read("");
  settled.update("/a", read(R"(,"healthChecks":[{"protocol":"TCP"}])"));
  CHECK_FALSE(settled.covers("/a", deployed(kRead)));
  settled.update("/a", read(""));
  CHECK(settled.covers("/a", deployed(kRead)));
  settled.remove("/a");
  CHECK_FALSE(settled.covers("/a", deployed(kRead)));
}

TEST_SUITE_END();
