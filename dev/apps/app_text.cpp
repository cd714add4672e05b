#include <algorithm>
#include <map>

#include "base/shown_text.hpp"
#include "base/utf8.hpp"
#include "dev/apps/app.hpp"

namespace muster::dev {

namespace {

// Of a command: enough to recognise it.
constexpr std::size_t kCommandOctets = 100;

std::string command_text(const App& app) {
  if (app.stand_in) return "a stand-in server";
  std::string text = app.cmd;
  for (const std::string& arg : app.args) text += (text.empty() ? "" : " ") + arg;
  const std::string_view cut = cut_text(text, kCommandOctets);
  return printable(cut) + (cut.size() < text.size() ? "..." : "");
}

std::string network_text(const App& app) {
  if (app.network == NetworkMode::host) return "the host network";
  if (app.network == NetworkMode::bridge) return "a bridge network";
  return "the network " + printable(app.network_name);
}

std::string port_text(const AppPort& port) {
  std::string out;
  if (port.name) out += printable(*port.name) + ": ";
  const std::uint16_t inside = port.container_port.value_or(0);
  if (inside != 0) out += "container port " + std::to_string(inside) + ", ";
  if (port.fixed_host_port) {
    out += "host port " + std::to_string(*port.fixed_host_port);
  } else {
    out += port.wants_host_port ? "any host port" : inside != 0 ? "no host port" : "any port";
  }
  for (const std::string& protocol : port.protocols) {
    out += (&protocol == port.protocols.data() ? ", " : " and ") + protocol;
  }
  for (const Label& label : port.labels) out += ", " + printable(label.key + "=" + label.value);
  return out;
}

std::string health_text(const AppHealthCheck& check) {
  if (check.kind == HealthKind::command) return "command " + printable(check.command);
  std::string out = check.kind == HealthKind::tcp ? "TCP"
                    : check.tls                   ? "HTTPS " + printable(check.path)
                                                  : "HTTP " + printable(check.path);
  out += check.port ? " on port " + std::to_string(*check.port)
                    : " on $PORT" + std::to_string(check.port_index.value_or(0));
  return out + (check.by_mesos ? "" : ", run by Marathon");
}

}  // namespace

std::string describe(const App& app) {
  std::string out = app.id + ": " + std::to_string(app.instances) +
                    (app.instances == 1 ? " instance" : " instances") + " on " + network_text(app) +
                    "\n  runs " + command_text(app) + "\n";
  for (std::size_t i = 0; i < app.ports.size(); ++i) {
    out += "  $PORT" + std::to_string(i) + " " + port_text(app.ports[i]) + "\n";
  }
  for (const AppHealthCheck& check : app.checks)
    out += "  health check " + health_text(check) + "\n";
  return out;
}

std::vector<std::string> folded(const std::vector<std::string>& notices) {
  const auto kind = [](const std::string& notice) {  // without the numbers in its path
    std::string out;
    bool in_path = true;
    for (const char c : notice) {
      in_path = in_path && c != ':';
      if (!in_path || c < '0' || c > '9') out += c;
    }
    return out;
  };
  std::map<std::string, std::size_t> more;
  std::vector<std::string> out;
  for (const std::string& notice : notices) {
    if (more[kind(notice)]++ == 0) out.push_back(notice);
  }
  for (std::string& notice : out) {
    const std::size_t others = more[kind(notice)] - 1;
    if (others > 0) notice += " (and " + std::to_string(others) + " similar)";
  }
  return out;
}

}  // namespace muster::dev
