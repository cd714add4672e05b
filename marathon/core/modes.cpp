#include "marathon/core/modes.hpp"

#include <algorithm>
#include <cctype>
#include <charconv>
#include <string>

namespace muster::marathon {
namespace {

/// Finds a label in any letter case. `name` is uppercase.
Labels::iterator find_label(Labels& labels, std::string_view name) {
  return std::ranges::find_if(labels, [name](const auto& label) {
    return std::ranges::equal(label.first, name, {}, [](char c) {
      return static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
    });
  });
}

const PortCheck* check_of(const std::vector<PortCheck>& checks, std::size_t port) {
  const auto found = std::ranges::find_if(
      checks, [port](const PortCheck& check) { return check.port_index.value_or(port) == port; });
  return found == checks.end() ? nullptr : &*found;
}

}  // namespace

void add_modes(const std::vector<PortCheck>& checks, MarathonApp& app) {
  const bool has_edge_labels =
      std::ranges::any_of(app.labels, [](const auto& label) { return is_edge_label(label.first); });
  if (checks.empty() || !has_edge_labels) return;
  for (std::size_t port = 0; port < app.service_ports.size(); ++port) {
    const std::string prefix = "HAPROXY_" + std::to_string(port) + '_';
    const auto mode = find_label(app.labels, prefix + "MODE");
    if (const PortCheck* const own = check_of(checks, port)) {
      if (own->protocol == "HTTP" && mode == app.labels.end()) app.labels[prefix + "MODE"] = "http";
      continue;
    }
    // A label that selects another port's check overrides the MODE label.
    const auto other = find_label(app.labels, prefix + "BACKEND_HEALTHCHECK_PORT_INDEX");
    if (other == app.labels.end()) continue;
    const std::string& text = other->second;
    std::size_t index = 0;
    if (std::from_chars(text.data(), text.data() + text.size(), index).ec != std::errc{}) continue;
    const PortCheck* const check = check_of(checks, index);
    if (check == nullptr || !check->protocol.contains("HTTP")) continue;
    if (mode != app.labels.end()) app.labels.erase(mode);
    app.labels[prefix + "MODE"] = "http";
  }
}

void add_scaling_time(std::string_view time, MarathonApp& app) {
  if (time.empty() || find_label(app.labels, "HAPROXY_DEPLOYMENT_GROUP") == app.labels.end())
    return;
  app.labels["HAPROXY_DEPLOYMENT_SCALED_AT"] = time;
}

}  // namespace muster::marathon
