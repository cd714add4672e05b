#include "marathon/core/documents.hpp"

#include <algorithm>
#include <limits>
#include <map>
#include <optional>
#include <simdjson.h>
#include <utility>

#include "base/json/reader.hpp"
#include "base/json/scan.hpp"
#include "base/redact.hpp"
#include "base/utf8.hpp"
#include "marathon/core/modes.hpp"
#include "marathon/core/timestamp.hpp"

namespace muster::marathon {

namespace dom = simdjson::dom;

namespace {

constexpr std::uint64_t kDefaultReadinessTimeoutSeconds = 10;  // Marathon's default
constexpr std::uint64_t kMaxReadinessTimeoutSeconds = 3600;    // keeps the conversion in range

/// Returns a string member, or an empty string if it is missing or has another type.
std::string_view text_of(dom::object object, std::string_view key) {
  std::string_view text;
  return object[key].get(text) == simdjson::SUCCESS ? text : std::string_view{};
}

std::int64_t time_of(dom::object object, std::string_view key) {
  return parse_timestamp(text_of(object, key));
}

/// Converts one app's JSON and reports invalid parts.
class AppReader {
 public:
  AppReader(dom::object json, Problems& problems) : json_{json}, problems_{problems} {}

  std::optional<App> read() {
    const std::string_view id = text_of(json_, "id");
    if (id.size() < 2 || id.front() != '/') {
      problems_.add("app", "unidentified app",
                    "ignored: expected an ID such as \"/shop/web\", got " + in_quotes(id));
      return std::nullopt;
    }
    app_.definition.id = id;
    app_.version = Version{time_of(json_, "version")};
    read_labels();
    read_service_ports();
    read_checks();
    read_instances();
    read_readiness();
    read_last_failure();
    for_each_element("tasks", [this](dom::element task) { read_task(task); });
    return std::move(app_);
  }

 private:
  void problem(std::string_view kind, std::string what) {
    problems_.add(kind, "app " + in_quotes(app_.definition.id), std::move(what));
  }

  /// Visits the elements of an optional array. Marathon omits empty arrays.
  template <class Visitor>
  void for_each_element(std::string_view key, Visitor visit) {
    dom::element found;
    dom::array array;
    if (json_[key].get(found) != simdjson::SUCCESS || found.is_null()) return;
    if (found.get(array) != simdjson::SUCCESS) {
      return problem("app", std::string{key} + " is not a JSON array");
    }
    for (const dom::element element : array) visit(element);
  }

  void read_labels() {
    dom::object labels;
    dom::element found;
    if (json_["labels"].get(found) != simdjson::SUCCESS || found.is_null()) return;
    if (found.get(labels) != simdjson::SUCCESS)
      return problem("label", "labels is not a JSON object");
    for (const auto& [key, value] : labels) {
      std::string_view text;
      if (value.get(text) != simdjson::SUCCESS) {
        problem("label", "label " + in_quotes(key) + " is not a string");
      } else if (!is_edge_label(key) &&  // keep_edge_label() bounds them
                 (key.size() + text.size() > kMaxLabel ||
                  app_.definition.labels.size() >= kMaxLabels)) {
        // DC/OS stores entire package definitions in these labels, so they are not reported.
        if (!key.starts_with("DCOS_PACKAGE_")) {
          problem("limit",
                  "label " + in_quotes(key) +
                      " is ignored: the limit is 1024 labels per app and 4096 bytes per label");
        }
      } else {
        app_.definition.labels.emplace(key, text);
      }
    }
  }

  /// Service ports are in the port mappings, the port definitions, or `ports` (up to Marathon 1.4).
  void read_service_ports() {
    dom::array ports;
    const auto has_ports = [&ports](auto found) {
      return found.get(ports) == simdjson::SUCCESS && ports.size() > 0;
    };
    if (has_ports(json_["container"]["portMappings"]) ||
        has_ports(json_["container"]["docker"]["portMappings"])) {
      return add_service_ports(ports, "servicePort");
    }
    if (has_ports(json_["portDefinitions"])) return add_service_ports(ports, "port");
    if (has_ports(json_["ports"])) add_service_ports(ports, {});
  }

  void add_service_ports(dom::array ports, std::string_view key) {
    for (const dom::element each : ports) {
      std::int64_t number = 0;
      const auto found = key.empty() ? each.get(number) : each[key].get(number);
      const auto port = found == simdjson::SUCCESS ? Port::from(static_cast<std::uint64_t>(number))
                                                   : std::nullopt;
      // Labels refer to ports by index, so skipping an invalid port would shift the rest.
      if (!port || app_.definition.service_ports.size() >= kMaxPorts) return;
      app_.definition.service_ports.push_back(*port);
    }
  }

  void read_checks() {
    std::vector<PortCheck> checks;
    for_each_element("healthChecks", [this, &checks](dom::element check) {
      dom::object object;
      if (check.get(object) != simdjson::SUCCESS) {
        return problem("health_check", "a health check is not a JSON object");
      }
      ++app_.checks.health_checks;
      const std::string_view protocol = text_of(object, "protocol");
      if (protocol.empty() || protocol == "HTTP" || protocol == "HTTPS" || protocol == "TCP") {
        app_.checks.run_by_marathon = true;
      } else {
        ++app_.checks.mesos_checks;
      }
      std::uint64_t number = 0;
      const bool own_port = object["port"].get(number) == simdjson::SUCCESS && number != 0;
      if (object["portIndex"].get(number) != simdjson::SUCCESS) number = 0;
      checks.push_back({protocol.empty() ? "HTTP" : protocol,
                        own_port ? std::nullopt : std::optional<std::size_t>{number}});
    });
    add_modes(checks, app_.definition);
    dom::object versions;
    if (json_["versionInfo"].get(versions) == simdjson::SUCCESS) {
      app_.config_version = Version{time_of(versions, "lastConfigChangeAt")};
      add_scaling_time(text_of(versions, "lastScalingAt"), app_.definition);
    }
  }

  void read_instances() {
    std::uint64_t count = 0;
    if (json_["instances"].get(count) == simdjson::SUCCESS &&
        count <= std::numeric_limits<std::uint32_t>::max()) {
      app_.instances = static_cast<std::uint32_t>(count);
    }
  }

  void read_last_failure() {
    dom::object failure;
    if (json_["lastTaskFailure"].get(failure) != simdjson::SUCCESS) return;
    const Version version{time_of(failure, "version")};
    if (version != app_.version && version != app_.config_version) return;
    app_.last_failure = elide_middle(redact_message(text_of(failure, "message")), kMaxCause);
  }

  void read_readiness() {
    for_each_element("readinessChecks", [this](dom::element check) {
      std::uint64_t timeout = 0;
      if (check["timeoutSeconds"].get(timeout) != simdjson::SUCCESS) {
        timeout = kDefaultReadinessTimeoutSeconds;
      }
      app_.checks.readiness_timeout =
          std::chrono::seconds{std::min(timeout, kMaxReadinessTimeoutSeconds)};
    });
    for_each_element("readinessCheckResults", [this](dom::element result) {
      std::string_view task;
      bool ready = false;
      if (result["taskId"].get(task) != simdjson::SUCCESS ||
          result["ready"].get(ready) != simdjson::SUCCESS) {
        return problem("health", "an entry of readinessCheckResults has no taskId or no result");
      }
      bool& all_ready = ready_.try_emplace(task, true).first->second;
      all_ready = all_ready && ready;
    });
    for_each_element("deployments", [this](dom::element deployment) {
      std::string_view id;
      if (deployment["id"].get(id) == simdjson::SUCCESS) app_.deployment = id;
    });
    // Readiness results exist only during a deployment.
    if (!ready_.empty() && json_["deployments"].error() != simdjson::SUCCESS) {
      app_.deployment = "unlisted";
    }
  }

  void read_task(dom::element element) {
    dom::object json;
    const bool good = element.get(json) == simdjson::SUCCESS;
    const std::string_view id = good ? text_of(json, "id") : std::string_view{};
    if (id.empty()) return problem("task", "a task has no ID");
    AppTask task;
    task.id = TaskId{std::string{id}};
    task.staged_at = time_of(json, "stagedAt");
    task.version = Version{time_of(json, "version")};
    const std::int64_t started_at = time_of(json, "startedAt");
    const std::string_view state_text = text_of(json, "state");  // 1.4 and later
    const auto state = parse_task_state(state_text);
    if (!state_text.empty() && !state) {
      problem("task", "a task has the unknown state " + in_quotes(state_text));
    }
    if (state && has_ended(*state)) return;  // 1.8 lists it until its replacement starts
    task.started =
        state ? *state != TaskState::staging && *state != TaskState::starting : started_at != 0;
    // A restarted instance inherits the results of its previous task until the next check.
    if (task.started || !state) read_results(json, std::max(task.staged_at, started_at), task);
    if (const auto ready = ready_.find(id); ready != ready_.end()) task.ready = ready->second;
    app_.tasks.push_back(std::move(task));
  }

  /// Returns true for final states. A lost or unreachable task can return and keeps its checks.
  static bool has_ended(TaskState state) {
    return is_terminal(state) && state != TaskState::lost && state != TaskState::unreachable &&
           state != TaskState::unknown;
  }

  void read_results(dom::object task, std::int64_t not_before, AppTask& out) {
    dom::element found;
    dom::array results;
    if (task["healthCheckResults"].get(found) != simdjson::SUCCESS || found.is_null()) return;
    if (found.get(results) != simdjson::SUCCESS) {
      return problem("health", "healthCheckResults of a task is not a JSON array");
    }
    for (const dom::element element : results) {
      dom::object json;
      if (element.is_null()) continue;  // no result yet, up to Marathon 0.8
      if (element.get(json) != simdjson::SUCCESS) {
        problem("health", "an entry of healthCheckResults is not a JSON object");
      } else {
        read_result(json, not_before, out);
      }
    }
  }

  static void read_result(dom::object json, std::int64_t not_before, AppTask& task) {
    CheckResult result;
    result.first_success = time_of(json, "firstSuccess");
    result.last_success = time_of(json, "lastSuccess");
    result.last_failure = time_of(json, "lastFailure");
    bool alive = false;
    const bool has_alive = json["alive"].get(alive) == simdjson::SUCCESS;
    const std::int64_t newest = std::max(result.last_success, result.last_failure);
    if (newest == 0 && has_alive && !alive) ++task.grace_failures;
    if (newest == 0 ? !alive : newest < not_before) return;
    result.failing = has_alive ? !alive : result.last_failure >= result.last_success;
    if (result.failing) {
      result.cause = cut_text(redact_message(text_of(json, "lastFailureCause")), kMaxCause);
    }
    task.results.push_back(std::move(result));
  }

  dom::object json_;
  Problems& problems_;
  App app_;
  std::map<std::string_view, bool> ready_;  // readiness results by task ID
};

void read_app(std::string_view json, JsonReader& reader, Apps& out) {
  const auto element = reader.read(json);
  dom::object object;
  if (!element || element->get(object) != simdjson::SUCCESS) {
    out.problems.add("app", "unidentified app",
                     "ignored: expected a JSON object, got " + in_quotes(json));
    return;
  }
  if (auto app = AppReader{object, out.problems}.read()) out.list.push_back(std::move(*app));
}

/// Describes an entry of the launch queue. Marathon summarizes the offers since version 1.4.
std::string describe_launch_wait(dom::element entry) {
  std::int64_t seconds = 0;
  if (entry["delay"]["timeLeftSeconds"].get(seconds) == simdjson::SUCCESS && seconds > 0) {
    return "Marathon delays the next launch by " + std::to_string(seconds) + " s";
  }
  dom::array rejections;
  const auto summary = entry["processedOffersSummary"]["rejectSummaryLastOffers"];
  if (summary.get(rejections) != simdjson::SUCCESS) return {};
  std::string reasons;
  for (const dom::element rejection : rejections) {
    std::string_view reason;
    std::int64_t declined = 0;
    if (rejection["reason"].get(reason) != simdjson::SUCCESS ||
        rejection["declined"].get(declined) != simdjson::SUCCESS || declined == 0) {
      continue;
    }
    reasons.append(reasons.empty() ? "Marathon declines the agents' offers: " : ", ")
        .append(reason);
  }
  return std::string{cut_text(reasons, kMaxCause)};
}

/// Returns a top-level member. Fails if the document is truncated or the member is missing.
Result<std::string_view, ParseError> member(std::string_view json, std::string_view key) {
  JsonScan scan{json};
  std::string_view value;
  const bool object = scan.object([&](std::string_view found) {
    if (found == key) value = scan.skip();
  });
  if (!scan.finish() || !object) return ParseError::not_json;
  if (value.empty()) return ParseError::unexpected_shape;
  return value;
}

}  // namespace

Result<Info, ParseError> parse_info(std::string_view json) {
  JsonReader reader;
  const auto element = reader.read(json);
  dom::object object;
  if (!element || element->get(object) != simdjson::SUCCESS) return ParseError::not_json;
  Info out;
  out.framework = FrameworkId{std::string{text_of(object, "frameworkId")}};
  out.version = text_of(object, "version");
  if (out.framework.empty() && out.version.empty()) return ParseError::unexpected_shape;
  bool elected = true;
  if (object["elected"].get(elected) == simdjson::SUCCESS) out.is_leader = elected;
  return out;
}

Result<Apps, ParseError> parse_apps(std::string_view json) {
  const auto all = member(json, "apps");
  if (!all) return all.error();
  Apps out;
  JsonReader reader;
  JsonScan scan{*all};
  if (!scan.array([&] { read_app(scan.skip(), reader, out); })) return ParseError::unexpected_shape;
  return out;
}

Result<Apps, ParseError> parse_app(std::string_view json) {
  const auto one = member(json, "app");
  if (!one) return one.error();
  Apps out;
  JsonReader reader;
  read_app(*one, reader, out);
  return out;
}

std::optional<std::map<std::string, std::string>> parse_queue(std::string_view json) {
  std::map<std::string, std::string> waits;
  JsonReader reader;
  const auto document = reader.read(json);
  dom::array queue;
  if (!document || (*document)["queue"].get(queue) != simdjson::SUCCESS) return std::nullopt;
  for (const dom::element entry : queue) {
    std::string_view id;
    if (entry["app"]["id"].get(id) == simdjson::SUCCESS)
      waits.emplace(id, describe_launch_wait(entry));
  }
  return waits;
}

bool is_app_not_found(std::string_view json) {
  const auto message = member(json, "message");
  return message && message->contains("does not exist");
}

}  // namespace muster::marathon
