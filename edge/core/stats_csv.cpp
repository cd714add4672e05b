#include "edge/core/stats_csv.hpp"

#include <algorithm>

namespace muster::edge {
namespace {

std::string with_underscores(std::string_view text) {
  std::string out{text};
  std::ranges::replace_if(
      out, [](char c) { return !std::isalnum(static_cast<unsigned char>(c)) && c != '-'; }, '_');
  return out;
}

/// Returns marathon-lb's name for a server, or an empty string if the slot is empty.
std::string server_name(const Slots& slots, std::string_view server) {
  const auto index = slot_index(server);
  if (!index || *index >= slots.size() || !slots[*index].endpoint) return {};
  const Endpoint& at = *slots[*index].endpoint;
  return with_underscores(at.address.to_string() + '_' + std::to_string(at.port.number()));
}

}  // namespace

std::string marathon_lb_name(std::string_view app, std::size_t port) {
  if (app.starts_with('/')) app.remove_prefix(1);
  return with_underscores(app) + '_' + std::to_string(port);
}

std::string stats_csv(std::string_view response, const std::map<std::string, std::string>& names,
                      const Backends& backends) {
  std::string out;
  while (!response.empty()) {
    const std::string_view line = response.substr(0, response.find('\n'));
    response.remove_prefix(std::min(line.size() + 1, response.size()));
    const std::size_t first = line.find(',');
    const std::size_t second = line.find(',', first + 1);
    if (second == std::string_view::npos) continue;
    const std::string backend{line.substr(0, first)};
    std::string server{line.substr(first + 1, second - first - 1)};
    const auto name = names.find(backend);
    const auto slots = backends.find(backend);
    if (line.starts_with('#') || server == "FRONTEND") {
      out.append(line).append("\n");
      continue;
    }
    if (name == names.end() || slots == backends.end()) continue;
    if (server != "BACKEND") server = server_name(slots->second, server);
    if (server.empty()) continue;
    out.append(name->second).append(",").append(server).append(line.substr(second)).append("\n");
  }
  return out;
}

}  // namespace muster::edge
