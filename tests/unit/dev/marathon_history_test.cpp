#include <algorithm>
#include <cmath>
#include <map>
#include <set>

#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>
#include <doctest/doctest.h>

#include "dev/mesos/master_api.hpp"
#include "tests/support/histories.hpp"
#include "tests/unit/dev/marathon_replay.hpp"

// Compares the emulated Marathon with the histories of a real one. Both must send the same events,
// the same number of times, at about the same time and in the same order. They must also return the
// same statuses, and list the same apps and tasks before each request or fault and at the end.

namespace json = boost::json;
using namespace muster::testing;

namespace {

// Recorded events that are closer than this can have any order, unless both describe one task's
// state.
constexpr double kRaceSeconds = 1;
// Each step of the real Marathon took up to a second on the busy recording machine.
constexpr double kToleranceSeconds = 2.5;

using Differences = std::vector<std::string>;

struct Event {
  double time;
  std::string type;
  std::string subject;  // the ID of its task or instance; empty for other events
  std::string text;     // unique within a history
};

/// Gives instances short names (A, B, ...), and numbers the versions from the oldest (v1).
class Names {
 public:
  Names(const History& recording, const History& history) {
    for (const json::value& line : recording) {
      const std::string id = text_of(line, "kind") == "truth" ? text_of(line, "task")
                             : is_marathon_event(line) ? text_of(line.at("data"), "instanceId")
                                                       : "";
      if (!id.empty())
        instances_.try_emplace(instance_of(id), 1, static_cast<char>('A' + instances_.size()));
    }
    for (const json::value& line : history) {
      if (is_marathon_event(line)) add_versions(line.at("data"));
      if (is_app_list(line)) add_versions(line.at("body"));
    }
  }

  std::string shorten(std::string text) const {
    for (const auto& [id, name] : instances_) muster::dev::replace_all(text, id, name);
    muster::dev::replace_all(text, "._app", "");
    int rank = 0;
    for (const std::string& version : versions_) {
      muster::dev::replace_all(text, version, "v" + std::to_string(++rank));
    }
    return text;
  }

 private:
  void add_versions(const json::value& value) {
    if (value.is_array()) {
      for (const json::value& item : value.get_array()) add_versions(item);
    } else if (value.is_object()) {
      if (const std::string version = text_of(value, "version"); !version.empty())
        versions_.insert(version);
      for (const auto& member : value.get_object()) add_versions(member.value());
    }
  }

  std::map<std::string, std::string> instances_;
  std::set<std::string> versions_;
};

/// Returns the values of those JSON pointers that exist.
std::string fields(const json::value& value, std::initializer_list<std::string_view> pointers) {
  std::string text;
  for (const std::string_view pointer : pointers) {
    json::error_code missing;
    if (const json::value* field = value.find_pointer(pointer, missing)) {
      text +=
          " " + (field->is_string() ? std::string{field->get_string()} : json::serialize(*field));
    }
  }
  return text;
}

bool is_failed_check(const Event& event) {
  return event.type == "failed_health_check_event" || event.text.ends_with(" false");
}

/// Removes the failed checks of instances that are about to end for good. They depend on whether a
/// probe overlaps with the kill.
void remove_checks_during_kills(std::vector<Event>& events) {
  std::map<std::string, const Event*> last_condition;
  for (const Event& event : events) {
    if (event.type == "instance_changed_event") last_condition[event.subject] = &event;
  }
  std::map<std::string, double> ends;
  for (const auto& [instance, event] : last_condition) {
    if (event->text.contains(" Killed")) ends[instance] = event->time;
  }
  std::erase_if(events, [&ends](const Event& event) {
    const auto end = ends.find(event.subject);
    return is_failed_check(event) && end != ends.end() && event.time > end->second - kRaceSeconds;
  });
}

std::vector<Event> events_of(const History& history, const Names& names) {
  std::vector<Event> events;
  for (const json::value& line : history) {
    const std::string type = text_of(line, "event");
    if (!is_marathon_event(line) || type.starts_with("event_stream_")) continue;
    const json::value& data = line.at("data");
    const std::string subject = fields(data, {"/instanceId", "/taskId"});
    const std::string details = fields(
        data, {"/taskStatus", "/condition", "/currentStep/actions/0/action", "/uri", "/version",
               "/runSpecVersion", "/plan/version", "/appDefinition/version", "/alive", "/healthy"});
    events.push_back({time_of(line), type, subject, names.shorten(type + subject + details)});
  }
  remove_checks_during_kills(events);
  std::map<std::string, int> counts;
  for (Event& event : events) {
    if (const int count = ++counts[event.text]; count > 1)
      event.text += " #" + std::to_string(count);
  }
  return events;
}

bool has_fixed_order(const Event& first, const Event& second) {
  const bool is_state =
      first.type == "status_update_event" || first.type == "instance_changed_event";
  return second.time - first.time > kRaceSeconds ||
         (is_state && first.type == second.type && first.subject == second.subject);
}

void compare_events(const std::vector<Event>& real, const std::vector<Event>& emulated,
                    Differences& out) {
  std::vector<std::pair<const Event*, const Event*>> matches;
  for (const Event& event : real) {
    const auto found = std::ranges::find(emulated, event.text, &Event::text);
    if (found == emulated.end()) {
      out.push_back("missing: " + event.text);
      continue;
    }
    if (std::abs(found->time - event.time) > kToleranceSeconds) {
      out.push_back((found->time < event.time ? "early: " : "late: ") + event.text);
      continue;
    }
    for (const auto& [earlier, its_match] : matches) {
      if (its_match > &*found && has_fixed_order(*earlier, event)) {
        out.push_back("order: " + event.text + " before " + earlier->text);
        break;
      }
    }
    matches.emplace_back(&event, &*found);
  }
  for (const Event& event : emulated) {
    if (std::ranges::count(real, event.text, &Event::text) == 0)
      out.push_back("extra: " + event.text);
  }
}

std::string summary(const json::value& body, const Names& names) {
  std::set<std::string> parts;
  for (const json::value& app : body.at("apps").as_array()) {
    parts.insert(fields(app, {"/id", "/instances", "/version", "/versionInfo/lastScalingAt",
                              "/versionInfo/lastConfigChangeAt", "/tasksRunning", "/tasksHealthy",
                              "/tasksUnhealthy"}) +
                 (app.at("deployments").as_array().empty() ? "" : " deploying"));
    for (const json::value& task : app.at("tasks").as_array()) {
      parts.insert(fields(task, {"/id", "/state", "/version", "/healthCheckResults/0/alive",
                                 "/healthCheckResults/1/alive"}));
    }
    for (const json::value& result : app.at("readinessCheckResults").as_array()) {
      parts.insert(" ready" + fields(result, {"/taskId", "/ready"}));
    }
  }
  std::string text;
  for (const std::string& part : parts) text += part + ";";
  return names.shorten(text);
}

std::string statuses(const History& history) {
  std::string text;
  for (const json::value& line : history) {
    if (text_of(line, "kind") == "action" && !is_task_kill(line))
      text += fields(line, {"/method", "/status"});
  }
  return text;
}

Differences compare(const History& real, const History& emulated) {
  const Names real_names{real, real};
  const Names emulated_names{real, emulated};
  Differences out;
  if (statuses(real) != statuses(emulated)) out.push_back("statuses:" + statuses(emulated));
  compare_events(events_of(real, real_names), events_of(emulated, emulated_names), out);
  for (const json::value& line : emulated) {
    if (text_of(line, "kind") == "early_launch") {
      out.push_back("backoff: " + real_names.shorten(text_of(line, "task")));
    }
    if (!is_app_list(line)) continue;
    const auto latest = std::find_if(real.rbegin(), real.rend(), [&line](const json::value& other) {
      return is_app_list(other) && time_of(other) <= time_of(line);
    });
    const std::string expected = summary(latest->at("body"), real_names);
    const std::string actual = summary(line.at("body"), emulated_names);
    if (actual != expected) out.push_back("apps:" + actual + " instead of" + expected);
  }
  return out;
}

/// Marathon's choice between two equal instances is arbitrary, so the better order counts.
Differences differences(const History& real, const History& input) {
  Differences listed = compare(real, replay_on_emulator(input, InitialOrder::as_listed));
  if (listed.empty()) return listed;
  Differences reversed = compare(real, replay_on_emulator(input, InitialOrder::reversed));
  return listed.size() <= reversed.size() ? listed : reversed;
}

std::string lines(const Differences& differences) {
  std::string text;
  for (const std::string& difference : differences) text += difference + "\n";
  return text;
}

/// dev/README.md explains each of these.
Differences known_differences(const std::string& history) {
  const std::string healthy_event = "health_status_changed_event C v2 true";
  const std::map<std::string, Differences> known{
      {"both-checks-leader-change",
       {"order: instance_health_changed_event C v2 true before " + healthy_event,
        "order: status_update_event C.1 TASK_RUNNING v2 #2 before " + healthy_event,
        "missing: scheduler_registered_event", "missing: remove_health_check_event",
        "missing: remove_health_check_event #2"}},
      {"crash-loop",
       {"missing: unknown_instance_terminated_event C Killed", "backoff: C.2", "backoff: C.5"}},
      {"delete-lingering", {"missing: instance_health_changed_event B v1 true"}},
      {"lost-agent-timeouts", {"early: instance_changed_event B Killed v1"}},
      {"stuck-rollback",
       {"early: instance_changed_event B Running v2",
        "early: status_update_event B.1 TASK_KILLED v2",
        "early: instance_changed_event B Killed v2",
        "early: instance_changed_event E Scheduled v1"}},
  };
  const auto found = known.find(history);
  return found == known.end() ? Differences{} : found->second;
}

}  // namespace

TEST_CASE("the emulated Marathon reproduces the recorded histories") {
  const std::vector<std::string> names = history_names();
  REQUIRE(names.size() == 24);
  for (const std::string& name : names) {
    if (name == "group-dependency") continue;  // the emulator's API has no /v2/groups
    CAPTURE(name);
    const History recording = read_history(name);
    CHECK(lines(differences(recording, recording)) == lines(known_differences(name)));
  }
}

TEST_CASE("the comparison with a history fails if the emulator gets a different input") {
  struct Case {
    const char* history;
    const char* find;
    const char* replacement;
    const char* expected;  // the beginning of one difference
  };
  const Case cases[] = {
      {"upgrade-http", R"("maximumOverCapacity":5E-1)", R"("maximumOverCapacity":1)",
       "early: instance_changed_event D Scheduled"},
      {"upgrade-readiness", R"("ready":503)", R"("ready":200)",
       "early: status_update_event B.1 TASK_KILLED"},
      {"task-killing", "task_killing", "vips", "missing: status_update_event A.1 TASK_KILLING"},
      {"stuck-stopped", "?force=true", "", "statuses: PUT 200 DELETE 200"},
      {"stuck-stopped", "YOUNGEST_FIRST", "OLDEST_FIRST", "apps:"},
      {"crash-relaunch", R"("backoffSeconds":1)", R"("backoffSeconds":9)", "backoff: A.2"},
      {"lost-agent-timeouts", R"("reconciliation_interval":15000)",
       R"("reconciliation_interval":600000)", "missing: instance_changed_event C Scheduled"},
  };
  for (const Case& test : cases) {
    const History recording = read_history(test.history);
    History changed;
    for (const json::value& line : recording) {
      std::string text = json::serialize(line);
      muster::dev::replace_all(text, test.find, test.replacement);
      changed.push_back(json::parse(text));
    }
    const std::string found = "\n" + lines(differences(recording, changed));
    INFO(std::string{test.history}, ": ", std::string{test.find}, found);
    CHECK(found.contains(std::string{"\n"} + test.expected));
  }
}
