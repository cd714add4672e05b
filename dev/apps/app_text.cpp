#include <algorithm>
#include <map>

#include "base/shown_text.hpp"
#include "base/text.hpp"
#include "base/utf8.hpp"
#include "dev/apps/app.hpp"

namespace muster::dev {

namespace {

// Enough to recognize a command.
constexpr std::size_t kMaxCommandBytes = 100;

std::string command_text(const App& app) {
  if (app.stand_in) return "a stand-in server";
  std::string text = app.cmd;
  for (const std::string& arg : app.args) text += (text.empty() ? "" : " ") + arg;
  const std::string_view shown = cut_text(text, kMaxCommandBytes);
  return printable(shown) + (shown.size() < text.size() ? "..." : "");
}

std::string network_text(const App& app) {
  if (app.network == NetworkMode::host) return "the host network";
  if (app.network == NetworkMode::bridge) return "a bridge network";
  return "the network " + printable(app.network_name);
}

std::string port_text(const AppPort& port) {
  std::string out;
  if (port.name) out += printable(*port.name) + ": ";
  const std::uint16_t container_port = port.container_port.value_or(0);
  if (container_port != 0) out += "container port " + std::to_string(container_port) + ", ";
  if (port.fixed_host_port) {
    out += "host port " + std::to_string(*port.fixed_host_port);
  } else {
    out += port.wants_host_port  ? "any host port"
           : container_port != 0 ? "no host port"
                                 : "any port";
  }
  out += ", " + join(port.protocols, " and ");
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
  std::string out = app.id + ": " + plural(app.instances, "instance") + " on " + network_text(app) +
                    "\n  runs " + command_text(app) + "\n";
  for (std::size_t i = 0; i < app.ports.size(); ++i) {
    out += "  $PORT" + std::to_string(i) + " " + port_text(app.ports[i]) + "\n";
  }
  for (const AppHealthCheck& check : app.checks)
    out += "  health check " + health_text(check) + "\n";
  return out;
}

std::vector<std::string> merge_similar_notices(const std::vector<std::string>& notices) {
  const auto pattern = [](const std::string& notice) {  // the notice without array indices
    std::string out;
    bool in_path = true;
    for (const char c : notice) {
      in_path = in_path && c != ':';
      if (!in_path || c < '0' || c > '9') out += c;
    }
    return out;
  };
  std::map<std::string, std::size_t> counts;
  std::vector<std::string> out;
  for (const std::string& notice : notices) {
    if (counts[pattern(notice)]++ == 0) out.push_back(notice);
  }
  for (std::string& notice : out) {
    const std::size_t others = counts[pattern(notice)] - 1;
    if (others > 0) notice += " (and " + std::to_string(others) + " similar)";
  }
  return out;
}

}  // namespace muster::dev
