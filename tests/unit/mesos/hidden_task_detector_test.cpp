#include "mesos/core/hidden_task_detector.hpp"

#include <optional>
#include <string>

#include <doctest/doctest.h>

#include "cluster_text.hpp"
#include "mesos/core/hidden_tasks.hpp"

namespace muster::mesos {
namespace {

namespace text = ::muster::mesos::testing;
using Action = HiddenTaskDetector::Action;

/// What a subscription lists. Each value includes the previous ones.
enum class Listed : std::uint8_t { nothing, agent, framework, task };

constexpr std::optional<bool> kFailed = std::nullopt;

std::string listed_agent() {
  return text::agent_v1("S0", "slave(1)@10.0.0.1:5051");
}

Snapshot snapshot_with(Listed listed) {
  const std::string state =
      text::get_state(listed >= Listed::task ? text::task_v1("web.1", "TASK_RUNNING") : "",
                      listed >= Listed::agent ? listed_agent() : "",
                      listed >= Listed::framework ? text::framework_v1("F0", "marathon") : "");
  auto snapshot = parse_get_state(R"({"type":"GET_STATE","get_state":)" + state + "}");
  REQUIRE(snapshot.has_value());
  return std::move(*snapshot);
}

/// Drives the detector as the observer does.
struct Subscriber {
  HiddenTaskDetector detector{false};
  MasterState state = {};
  bool serves_tasks = false;
  std::string error = {};

  /// Returns true if the tasks count as hidden.
  bool subscribe(Listed listed, std::optional<bool> in_use) {
    Snapshot snapshot = snapshot_with(listed);
    if (detector.on_snapshot(snapshot) == Action::read_summary) {
      detector.complete(snapshot, in_use, state, serves_tasks);
    }
    error = snapshot.blind ? hidden_tasks_error(snapshot) : "";
    state.hear(snapshot, TimePoint{});
    return state.blind();
  }

  Action receive(const std::string& event) {
    Problems problems;
    REQUIRE(state.apply_event(event, TimePoint{}, problems).has_value());
    return HiddenTaskDetector::on_event(state);
  }
};

TEST_CASE("the summary is read only if a master lists agents but no tasks") {
  struct Row {
    Listed listed;
    bool has_agent_tasks;
    Action expected;
  };
  for (const Row& row :
       {Row{Listed::nothing, false, Action::none}, Row{Listed::agent, false, Action::read_summary},
        Row{Listed::agent, true, Action::read_summary},
        Row{Listed::framework, false, Action::read_summary},
        Row{Listed::framework, true, Action::none}, Row{Listed::task, false, Action::none}}) {
    CAPTURE(static_cast<int>(row.listed));
    CAPTURE(row.has_agent_tasks);
    Subscriber subscriber{HiddenTaskDetector{row.has_agent_tasks}};
    CHECK(subscriber.detector.on_snapshot(snapshot_with(row.listed)) == row.expected);
    REQUIRE_FALSE(subscriber.subscribe(row.listed, false));
    CHECK(subscriber.detector.on_timer(subscriber.state) == row.expected);
  }
}

TEST_CASE("tasks count as hidden if resources are in use, or if a failed summary could lose them") {
  struct Row {
    Listed listed;
    std::optional<bool> in_use;
    bool serves_tasks;
    std::string_view error;
  };
  for (const Row& row :
       {Row{Listed::agent, true, false, kBlind}, Row{Listed::framework, true, false, kBlind},
        Row{Listed::agent, false, true, ""}, Row{Listed::framework, false, true, ""},
        Row{Listed::agent, kFailed, true, kUnknownUsageError},
        Row{Listed::agent, kFailed, false, ""}, Row{Listed::framework, kFailed, true, ""},
        Row{Listed::task, true, true, ""}}) {
    CAPTURE(static_cast<int>(row.listed));
    CAPTURE(row.serves_tasks);
    Subscriber subscriber{.serves_tasks = row.serves_tasks};
    CHECK(subscriber.subscribe(row.listed, row.in_use) == !row.error.empty());
    CHECK(subscriber.error == row.error);
  }
}

TEST_CASE("a failed summary does not end a proven outage, but visible tasks do") {
  Subscriber subscriber;
  REQUIRE(subscriber.subscribe(Listed::framework, true));
  CHECK(subscriber.subscribe(Listed::framework, kFailed));
  CHECK_FALSE(subscriber.subscribe(Listed::task, kFailed));
  CHECK_FALSE(subscriber.subscribe(Listed::framework, kFailed));
}

TEST_CASE("a visible framework ends an outage that was only assumed") {
  Subscriber subscriber{.serves_tasks = true};
  REQUIRE(subscriber.subscribe(Listed::agent, kFailed));
  CHECK_FALSE(subscriber.subscribe(Listed::framework, kFailed));
}

TEST_CASE(
    "a master that hides its tasks is subscribed to again, periodically and at a visible task") {
  Subscriber subscriber;
  REQUIRE(subscriber.subscribe(Listed::framework, true));
  CHECK(subscriber.detector.on_timer(subscriber.state) == Action::resubscribe);
  CHECK(subscriber.receive(R"({"type":"HEARTBEAT"})") == Action::none);
  CHECK(subscriber.receive(text::task_added(text::task_v1("web.2", "TASK_RUNNING"))) ==
        Action::resubscribe);
}

TEST_CASE("new usage needs a new subscription unless an event has listed its task") {
  Subscriber subscriber;
  REQUIRE_FALSE(subscriber.subscribe(Listed::framework, false));
  CHECK(HiddenTaskDetector::on_summary(subscriber.state, false) == Action::none);
  CHECK(HiddenTaskDetector::on_summary(subscriber.state, kFailed) == Action::none);
  CHECK(HiddenTaskDetector::on_summary(subscriber.state, true) == Action::resubscribe);
  CHECK(subscriber.receive(text::task_added(text::task_v1("web.1", "TASK_RUNNING"))) ==
        Action::none);
  CHECK(HiddenTaskDetector::on_summary(subscriber.state, true) == Action::none);
}

}  // namespace
}  // namespace muster::mesos
