#include "dev/marathon/marathon_json_parts.hpp"

#include "dev/marathon/marathon_json.hpp"

namespace muster::dev {

namespace {

std::string protocol_name(const AppHealthCheck& check) {
  if (check.kind == HealthKind::command) return "COMMAND";
  const std::string name = check.kind == HealthKind::tcp ? "TCP" : check.tls ? "HTTPS" : "HTTP";
  return (check.by_mesos ? "MESOS_" : "") + name;
}

}  // namespace

std::string marathon_number(double value) {
  std::string text = json_number(value);
  if (text.ends_with(".0")) text.resize(text.size() - 2);
  return text;
}

void marathon_number(JsonWriter& out, std::string_view key, double value) {
  out.raw(key, marathon_number(value));
}

void label_object(JsonWriter& out, std::string_view key, const std::vector<Label>& labels) {
  out.begin_object(key);
  for (const Label& label : labels) out.text(label.key, label.value);
  out.end_object();
}

void ip_addresses(JsonWriter& out, const std::vector<std::string>& addresses) {
  out.begin_array("ipAddresses");
  for (const std::string& address : addresses) {
    const bool v6 = address.contains(':');
    out.begin_object().text("ipAddress", address).text("protocol", v6 ? "IPv6" : "IPv4");
    out.end_object();
  }
  out.end_array();
}

void host_ports(JsonWriter& out, const Placement& at) {
  for (const auto& port : at.host_ports) {
    if (port) out.raw(std::to_string(*port));
  }
}

std::string check_json(const AppHealthCheck& check) {
  JsonWriter out;
  out.begin_object();
  const bool command = check.kind == HealthKind::command;
  if (command) out.begin_object("command").text("value", check.command).end_object();
  marathon_number(out, "gracePeriodSeconds", check.grace_period_seconds);
  const bool http = check.kind == HealthKind::http;
  if (http && !check.by_mesos) out.boolean("ignoreHttp1xx", false);
  marathon_number(out, "intervalSeconds", check.interval_seconds);
  out.integer("maxConsecutiveFailures", check.max_consecutive_failures);
  if (http && check.has_path) out.text("path", check.path);
  if (check.port) {
    out.integer("port", *check.port);
  } else if (!command) {
    out.integer("portIndex", static_cast<std::int64_t>(check.port_index.value_or(0)));
  }
  out.text("protocol", protocol_name(check)).text("ipProtocol", "IPv4");
  marathon_number(out, "timeoutSeconds", check.timeout_seconds);
  marathon_number(out, "delaySeconds", check.delay_seconds);
  return std::move(out.end_object()).str();
}

std::string marathon_message(std::string_view text) {
  JsonWriter out;
  return std::move(out.begin_object().text("message", text).end_object()).str();
}

}  // namespace muster::dev
