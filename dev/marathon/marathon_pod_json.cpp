#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>

#include "dev/marathon/marathon_json.hpp"

namespace muster::dev {

namespace json = boost::json;

namespace {

/// Returns the member `key`, after replacing it with an empty object if it is not an object.
json::object& object_at(json::object& parent, std::string_view key) {
  json::value& member = parent[key];
  return member.is_object() ? member.get_object() : member.emplace_object();
}

/// Boost.JSON writes every double with an exponent, which clients cannot read as an integer.
json::value seconds(double value) {
  const auto whole = static_cast<std::int64_t>(value);
  return static_cast<double>(whole) == value ? json::value(whole) : json::value(value);
}

void fill_health_check(json::object& out, const AppHealthCheck& check) {
  if (check.kind == HealthKind::http)
    object_at(out, "http")["scheme"] = check.tls ? "HTTPS" : "HTTP";
  out["gracePeriodSeconds"] = seconds(check.grace_period_seconds);
  out["intervalSeconds"] = seconds(check.interval_seconds);
  out["maxConsecutiveFailures"] = check.max_consecutive_failures;
  out["timeoutSeconds"] = seconds(check.timeout_seconds);
  out["delaySeconds"] = seconds(check.delay_seconds);
}

void fill_container(json::object& out, const PodContainer& container, const App& pod) {
  json::object& resources = object_at(out, "resources");
  resources["cpus"] = container.cpus;
  resources["mem"] = container.mem;
  resources["disk"] = container.disk;
  resources.emplace("gpus", 0);
  if (container.port_count == 0) out.erase("endpoints");
  if (container.health_check) {
    fill_health_check(object_at(out, "healthCheck"), pod.checks[*container.health_check]);
  }
}

void fill_networks(json::object& out, const App& pod) {
  json::value& networks = out["networks"];
  if (!networks.is_array() || networks.get_array().empty()) {
    networks.emplace_array().emplace_back(json::object{{"mode", "host"}});
  }
  if (pod.network != NetworkMode::container) return;
  for (json::value& network : networks.get_array()) {
    network.as_object().emplace("name", pod.network_name);
    network.as_object().emplace("mode", "container");
  }
}

void fill_scheduling(json::object& out, const App& pod) {
  out["backoff"] = {{"backoff", pod.backoff_seconds},
                    {"backoffFactor", pod.backoff_factor},
                    {"maxLaunchDelay", pod.max_launch_delay_seconds}};
  out["upgrade"] = {{"minimumHealthCapacity", pod.minimum_health_capacity},
                    {"maximumOverCapacity", pod.maximum_over_capacity}};
  out.emplace("placement", json::object{});
  out["killSelection"] = pod.kills_oldest_first ? "OLDEST_FIRST" : "YOUNGEST_FIRST";
  if (pod.replaces_unreachable) {
    out["unreachableStrategy"] = {{"inactiveAfterSeconds", seconds(pod.inactive_after_seconds)},
                                  {"expungeAfterSeconds", seconds(pod.expunge_after_seconds)}};
  } else {
    out["unreachableStrategy"] = "disabled";
  }
}

}  // namespace

std::string marathon_pod(const App& pod) {
  json::object out = json::parse(pod.source.json).as_object();
  out["id"] = pod.id;
  out["version"] = pod.version;
  json::array& containers = out.at("containers").as_array();
  for (std::size_t i = 0; i < containers.size(); ++i) {
    fill_container(containers[i].as_object(), pod.containers[i], pod);
  }
  fill_networks(out, pod);
  out["scaling"] = {{"kind", "fixed"}, {"instances", pod.instances}};
  fill_scheduling(object_at(out, "scheduling"), pod);
  const ExecutorResources& executor = pod.executor_resources;
  out["executorResources"] = {
      {"cpus", executor.cpus}, {"mem", executor.mem}, {"disk", executor.disk}};
  out["role"] = pod.role;
  return json::serialize(out);
}

}  // namespace muster::dev
