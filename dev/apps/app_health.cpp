#include <algorithm>

#include "dev/apps/app_fields.hpp"

namespace muster::dev {

namespace {

void read_protocol(const JsonPlace& place, AppHealthCheck& check) {
  const auto protocol = place.find_filled("protocol");
  const std::string_view kind = protocol
                                    ? protocol->one_of({"MESOS_HTTP", "MESOS_HTTPS", "MESOS_TCP",
                                                        "COMMAND", "HTTP", "HTTPS", "TCP"})
                                    : "HTTP";  // Marathon's default
  check.by_mesos = kind.starts_with("MESOS_") || kind == "COMMAND";
  check.tls = kind.ends_with("HTTPS");
  check.kind = kind == "COMMAND"       ? HealthKind::command
               : kind.ends_with("TCP") ? HealthKind::tcp
                                       : HealthKind::http;
}

void read_check_command(const JsonPlace& place, AppHealthCheck& check) {
  const auto command = place.find("command");
  if (check.kind == HealthKind::command) {
    if (!command) place.fail("protocol COMMAND requires \"command\": {\"value\": \"...\"}");
    command->only({"value"});
    const auto value = command->find_filled("value");
    if (!value) command->fail("\"value\" is missing; set it to the shell command to run");
    check.command = value->text();
  } else if (command) {
    command->fail("a command is only valid with protocol COMMAND");
  }
}

void read_target(const JsonPlace& place, const std::vector<AppPort>& ports, AppHealthCheck& check) {
  if (const auto path = place.find_filled("path")) {
    check.path = health_path_field(*path);
    check.has_path = true;
  }
  if (const auto port = place.find("port")) {
    if (const std::uint16_t number = port->port(); number != 0) check.port = number;
  }
  if (check.port) return;
  if (ports.empty()) place.fail("the app has no ports to check");
  if (const auto index = place.find("portIndex")) {
    check.port_index = index->integer(0, ports.size() - 1);
  }
}

AppHealthCheck read_check(const JsonPlace& place, const std::vector<AppPort>& ports) {
  place.only(
      {"protocol", "path", "portIndex", "port", "command", "delaySeconds", "gracePeriodSeconds",
       "intervalSeconds", "timeoutSeconds", "maxConsecutiveFailures", "ipProtocol"},
      {"ignoreHttp1xx"});
  if (const auto protocol = place.find_filled("ipProtocol")) {
    if (protocol->one_of({"IPv4", "IPv6"}) == "IPv6") {
      protocol->notice("muster-dev does not support IPv6 health checks and uses IPv4 instead");
    }
  }
  AppHealthCheck check;
  read_protocol(place, check);
  read_check_command(place, check);
  if (check.kind != HealthKind::command) read_target(place, ports, check);
  read_health_times(place, check);
  return check;
}

}  // namespace

std::string health_path_field(const JsonPlace& place) {
  std::string path = place.text();
  const bool is_valid = std::ranges::all_of(
      path, [](char c) { return static_cast<unsigned char>(c) > ' ' && c != '\x7f'; });
  if (!is_valid) place.expected("a path such as \"/health\"");
  return path.starts_with('/') ? path : '/' + path;  // Marathon adds the slash too
}

void read_health_times(const JsonPlace& place, AppHealthCheck& check) {
  const auto seconds = [&](std::string_view key, double& into) {
    if (const auto field = place.find(key)) into = field->number(0, kMaxSeconds);
  };
  seconds("delaySeconds", check.delay_seconds);
  seconds("gracePeriodSeconds", check.grace_period_seconds);
  seconds("intervalSeconds", check.interval_seconds);
  seconds("timeoutSeconds", check.timeout_seconds);
  // Marathon accepts only whole seconds; fractions speed up demos. Zero would cause a busy loop.
  check.interval_seconds = std::max(check.interval_seconds, 0.1);
  check.timeout_seconds = std::max(check.timeout_seconds, 0.1);
  if (const auto field = place.find("maxConsecutiveFailures")) {
    check.max_consecutive_failures = static_cast<unsigned>(field->integer(0, 1'000'000'000));
  }
}

void read_health(const JsonPlace& app, App& into) {
  const auto list = app.find("healthChecks");
  if (!list) return;
  bool has_mesos_port_check = false;
  for (const JsonPlace& item : list->items()) {
    const AppHealthCheck check = read_check(item, into.ports);
    const bool is_mesos_port_check = check.by_mesos && check.kind != HealthKind::command;
    if (is_mesos_port_check && has_mesos_port_check)
      item.fail("a task can have only one Mesos health check");
    has_mesos_port_check = has_mesos_port_check || is_mesos_port_check;
    if (!check.by_mesos) {
      item.notice("Marathon runs this health check and does not report the result to Mesos");
    } else if (mesos_check(into) != nullptr) {
      item.notice("ignored: a task can have only one Mesos health check");
    }
    into.checks.push_back(check);
  }
  if (!into.stand_in) return;
  const auto command = [](const AppHealthCheck& check) {
    return check.kind == HealthKind::command;
  };
  if (std::ranges::any_of(into.checks, command)) {
    list->notice("COMMAND health checks always pass for a stand-in server");
  }
  if (std::ranges::any_of(into.checks, &AppHealthCheck::tls)) {
    list->notice("health checks of a stand-in server do not use TLS");
  }
}

void read_readiness(const JsonPlace& app, App& into) {
  const auto list = app.find_filled("readinessChecks");
  if (!list) return;
  const std::vector<JsonPlace> items = list->items();
  if (items.size() > 1) list->fail("an app can have only one readiness check");
  const JsonPlace& place = items.front();
  place.only({"name", "protocol", "path", "portName", "intervalSeconds", "timeoutSeconds",
              "httpStatusCodesForReady"},
             {"preserveLastResponse"});
  AppReadinessCheck& check = into.readiness_check.emplace();
  if (const auto name = place.find_filled("name")) check.name = name->text();
  if (const auto protocol = place.find_filled("protocol")) {
    check.tls = protocol->one_of({"HTTP", "HTTPS"}) == "HTTPS";
  }
  if (const auto path = place.find_filled("path")) check.path = health_path_field(*path);
  const auto given_port = place.find_filled("portName");
  const std::string port_name = given_port ? given_port->text() : "http-api";  // Marathon's default
  const auto port = std::ranges::find_if(
      into.ports, [&](const AppPort& entry) { return entry.name == port_name; });
  if (port == into.ports.end()) {
    place.fail("the app has no port named \"" + port_name +
               "\"; set portName to the name of a port");
  }
  check.port_index = static_cast<std::size_t>(port - into.ports.begin());
  constexpr double kMinSeconds = 0.1;  // as for health checks
  if (const auto field = place.find("intervalSeconds"))
    check.interval_seconds = field->number(kMinSeconds, kMaxSeconds);
  if (const auto field = place.find("timeoutSeconds"))
    check.timeout_seconds = field->number(kMinSeconds, kMaxSeconds);
  if (const auto statuses = place.find_filled("httpStatusCodesForReady")) {
    check.ready_statuses.clear();
    for (const JsonPlace& status : statuses->items()) {
      check.ready_statuses.push_back(static_cast<unsigned>(status.integer(100, 999)));
    }
  }
}

void read_general_check(const JsonPlace& app, App& into) {
  app.read_if_valid("check", [&into](const JsonPlace& place) {
    AppHealthCheck check;
    if (const auto http = place.find("http")) {
      read_target(*http, into.ports, check);
      const auto scheme = http->find_filled("scheme");
      check.tls = scheme && scheme->one_of({"HTTP", "HTTPS"}) == "HTTPS";
    } else if (const auto tcp = place.find("tcp")) {
      check.kind = HealthKind::tcp;
      read_target(*tcp, into.ports, check);
    } else {
      const auto exec = place.find("exec");
      const auto command = exec ? exec->find("command") : std::nullopt;
      const auto shell = command ? command->find("shell") : std::nullopt;
      if (!shell) place.fail("a check needs http, tcp or exec/command/shell");
      check.kind = HealthKind::command;
      check.command = shell->text();
    }
    read_health_times(place, check);
    into.general_check = std::move(check);
    place.notice("muster-dev does not run this check, so its result stays empty");
  });
}

std::vector<std::size_t> mesos_checks(const App& app) {
  std::vector<std::size_t> indices;
  for (std::size_t i = 0; i < app.checks.size(); ++i) {
    if (app.checks[i].by_mesos && (indices.empty() || !app.containers.empty()))
      indices.push_back(i);
  }
  return indices;
}

const AppHealthCheck* mesos_check(const App& app) noexcept {
  const auto found = std::ranges::find(app.checks, true, &AppHealthCheck::by_mesos);
  return found == app.checks.end() ? nullptr : &*found;
}

}  // namespace muster::dev
