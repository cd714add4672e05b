#include "edge/core/stats_csv.hpp"

#include <algorithm>

#include "base/text.hpp"

namespace muster::edge {
namespace {

std::string with_underscores(std::string_view text) {
  std::string out{text};
  std::ranges::replace_if(
      out, [](char c) { return !std::isalnum(static_cast<unsigned char>(c)) && c != '-'; }, '_');
  return out;
}

/// Returns the row of a server. `values` starts with the comma after the server's name.
std::string server_row(const StatsBackend& backend, const StatsBackend::Server& server,
                       std::string values) {
  constexpr int kColumnsBeforeStatus = 15;
  std::size_t start = 1;
  for (int i = 0; i < kColumnsBeforeStatus; ++i) start = values.find(',', start) + 1;
  const std::string status = values.substr(start, values.find(',', start) - start);
  if (status == "no check") values.replace(start, status.size(), "UP");
  if (status == "MAINT" || status.empty()) {
    values.replace(start, status.size(), server.draining ? "MAINT" : "DOWN");
  }
  return backend.name + ',' + server.name + values + '\n';
}

}  // namespace

std::string marathon_lb_name(std::string_view app, std::size_t port) {
  if (app.starts_with('/')) app.remove_prefix(1);
  return with_underscores(app) + '_' + std::to_string(port);
}

std::string marathon_lb_server_name(std::string_view host, const Endpoint& endpoint) {
  const std::string address = endpoint.address.to_string();
  const std::string prefix = host.empty() || host == address ? "" : std::string{host} + '_';
  return with_underscores(prefix + address + '_' + std::to_string(endpoint.port.number()));
}

std::string stats_csv(std::string_view response, std::map<std::string, StatsBackend> backends) {
  std::string out;
  for (const std::string_view line : split(response, "\n")) {
    const std::size_t first = line.find(',');
    const std::size_t second = line.find(',', first + 1);
    if (second == std::string_view::npos) continue;
    const std::string_view server = line.substr(first + 1, second - first - 1);
    const std::string values{line.substr(second)};
    if (line.starts_with('#') || server == "FRONTEND") {
      out.append(line).append("\n");
      // Clients use the column names as identifiers.
      const std::size_t dash = line.starts_with('#') ? out.find(",-,") : std::string::npos;
      if (dash != std::string::npos) out.replace(dash + 1, 1, "separator");
      continue;
    }
    const auto found = backends.find(std::string{line.substr(0, first)});
    if (found == backends.end()) continue;
    StatsBackend& backend = found->second;
    if (server == "BACKEND") {  // follows the servers, so the remaining instances have no slot
      const std::string no_values(static_cast<std::size_t>(std::ranges::count(values, ',')), ',');
      for (const auto& entry : backend.instances)
        out += server_row(backend, entry.second, no_values);
      out += backend.name + ",BACKEND" + values + '\n';
      continue;
    }
    const auto slot = slot_index(server);
    if (!slot || *slot >= backend.slots.size() || !backend.slots[*slot].endpoint) continue;
    const auto instance = backend.instances.extract(*backend.slots[*slot].endpoint);
    if (instance) out += server_row(backend, instance.mapped(), values);
  }
  return out;
}

}  // namespace muster::edge
