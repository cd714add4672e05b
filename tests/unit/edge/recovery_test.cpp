#include "edge/core/recovery.hpp"

#include <chrono>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "edge/core/reload_schedule.hpp"

namespace muster::edge {
namespace {

TimePoint at_ms(int milliseconds) {
  return TimePoint{} + std::chrono::hours{1} + Duration{milliseconds};
}

TEST_CASE("edge reload schedule: a reload waits for the delay, the files and the pause") {
  struct Row {
    const char* name;
    int failures;  // reloads that failed at time 0; -1: no earlier reload
    int now;
    int files_as_of;
    bool due;
  };
  for (const Row& row : std::vector<Row>{{"before the delay", -1, 1'999, 1'000, false},
                                         {"after the delay", -1, 2'000, 1'000, true},
                                         {"with older files", -1, 9'000, 999, false},
                                         {"in the pause", 0, 4'999, 1'000, false},
                                         {"after the pause", 0, 5'000, 1'000, true},
                                         {"in the first backoff", 1, 9'999, 1'000, false},
                                         {"after the first backoff", 1, 10'000, 1'000, true},
                                         {"in the longest backoff", 30, 299'999, 1'000, false},
                                         {"after the longest backoff", 30, 300'000, 1'000, true}}) {
    INFO(std::string{row.name});
    ReloadSchedule schedule;
    for (int i = 0; i <= row.failures; ++i) schedule.end(i == 0, at_ms(0));
    CHECK_FALSE(schedule.is_due(at_ms(row.now), at_ms(row.now)));
    CHECK(schedule.want(at_ms(1'000)));
    CHECK_FALSE(schedule.want(at_ms(1'500)));
    CHECK(schedule.is_due(at_ms(row.now), at_ms(row.files_as_of)) == row.due);
    schedule.reset_backoff(at_ms(0));
    CHECK_FALSE(schedule.is_paused(at_ms(5'000)));
  }
}

TEST_CASE("edge reload schedule: a new process, a counted failure or the timeout ends a reload") {
  using Outcome = ReloadSchedule::Outcome;
  struct Row {
    std::uint64_t pid;
    std::optional<std::uint64_t> failures;
    int now;
    Outcome outcome;
  };
  ReloadSchedule schedule;
  schedule.want(at_ms(-5'000));
  schedule.begin({"apps", 10, 2, at_ms(0)});
  CHECK_FALSE(schedule.is_due(at_ms(0), at_ms(0)));
  for (const Row& row : std::vector<Row>{{10, 2, 100, Outcome::pending},
                                         {10, {}, 59'000, Outcome::pending},
                                         {11, {}, 61'000, Outcome::succeeded},
                                         {10, 3, 100, Outcome::rejected},
                                         {10, 2, 61'000, Outcome::timed_out}}) {
    CHECK(schedule.outcome(row.pid, row.failures, at_ms(row.now)) == row.outcome);
  }
}

ConfigItem file_item(const char* name) {
  return {ConfigItem::Kind::file, name, "1"};
}

ConfigItem section_named(const char* name) {
  return {ConfigItem::Kind::section, name, "1"};
}

TEST_CASE("edge recovery: a failure excludes the untested items, and access rules last") {
  struct Row {
    const char* name;
    ConfigItems added;
    unsigned failed_starts;  // 0: a reload has failed
    bool explained;
    ConfigItems excluded;
    bool retry;
  };
  const ConfigItem old = section_named("old");
  const ConfigItem app = section_named("new");
  const ConfigItem rules = file_item("http.cfg");
  for (const Row& row :
       std::vector<Row>{{"a new app", {app}, 0, false, {app}, true},
                        {"validation found the cause", {app}, 0, true, {}, true},
                        {"nothing is new", {}, 0, false, {}, false},
                        {"an app and rules", {app, rules}, 0, false, {app}, true},
                        {"only rules", {rules}, 0, false, {rules}, true},
                        {"rules at a start", {rules}, 1, false, {}, false},
                        {"the first failed start", {app}, 1, false, {app}, true},
                        {"the third failed start", {app, rules}, 3, false, {old, app}, true}}) {
    INFO(std::string{row.name});
    const auto is_running = [&old](const ConfigItem& item) { return item == old; };
    Recovery recovery;
    recovery.record_written({old});
    recovery.record_loaded(is_running);
    ConfigItems written = row.added;
    written.insert(old);
    recovery.record_written(written);
    CHECK_FALSE(recovery.is_loaded_current());
    if (row.failed_starts == 0) recovery.record_failed_reload();
    for (unsigned i = 0; i < row.failed_starts; ++i) {
      if (recovery.has_failure()) {
        recovery.record_exclusion();
        recovery.resolve(is_running);
      }
      CHECK_FALSE(recovery.watch_start({.attempted = true}, at_ms(0)));
      CHECK_FALSE(recovery.watch_start({.backends = 1'000}, at_ms(7'000)));
      CHECK(recovery.watch_start({.backends = 1'000}, at_ms(7'001)));
    }
    if (row.explained) recovery.record_exclusion();
    CHECK_FALSE(recovery.release_next(true));
    CHECK(recovery.resolve(is_running).retry == row.retry);
    CHECK_FALSE(recovery.has_failure());
    for (const ConfigItem& item : written) {
      const CulpritSearch& search = recovery.search();
      CHECK((search.is_withheld(item) || search.is_culprit(item)) == row.excluded.contains(item));
    }
  }
}

TEST_CASE("edge recovery: a batch is released only after the previous configuration has loaded") {
  Recovery recovery;
  recovery.record_written({section_named("a"), section_named("b")});
  recovery.record_failed_reload();
  REQUIRE(recovery.resolve([](const ConfigItem&) { return false; }).withheld == 2);
  CHECK_FALSE(recovery.release_next(false));
  CHECK_FALSE(recovery.record_successful_reload());
  CHECK(recovery.release_next(false));
  CHECK_FALSE(recovery.release_next(false));
  CHECK(recovery.release_next(true));
}

TEST_CASE("edge recovery: a changed list does not delay the search, but an edited file does") {
  struct Row {
    const char* name;
    ConfigItems failed;  // a single item is the culprit, and several are withheld
    bool has_new_text;
    bool is_released;
  };
  const ConfigItems two{section_named("a"), section_named("b")};
  for (const Row& row :
       std::vector<Row>{{"a changed list", two, false, true},
                        {"an edited file", two, true, false},
                        {"a list loads before a culprit", {section_named("a")}, false, false}}) {
    INFO(std::string{row.name});
    Recovery recovery;
    recovery.record_written(row.failed);
    recovery.record_failed_reload();
    recovery.resolve([](const ConfigItem&) { return false; });
    recovery.record_successful_reload();
    recovery.record_changed_files(row.has_new_text);
    CHECK(recovery.release_next(false) == row.is_released);
    recovery.record_successful_reload();
    CHECK(recovery.release_next(false));
  }
}

}  // namespace
}  // namespace muster::edge
