#include "edge/core/runtime_commands.hpp"

namespace muster::edge {
namespace {

constexpr std::size_t kMaxLine = 8'000;  // half of tune.bufsize, the limit for a command

std::string escaped(std::string_view text) {
  std::string out;
  for (const char c : text) {
    if (c == ';' || c == '\\' || c == ' ') out += '\\';
    out += c;
  }
  return out;
}

}  // namespace

void append_slot(std::string_view backend, std::size_t index, const Slot& slot, bool moves,
                 std::vector<std::string>& commands) {
  const std::string server = "set server " + std::string{backend} + '/' + slot_name(index) + ' ';
  if (moves) {
    commands.push_back(server + "addr " + slot.endpoint->address.to_string() + " port " +
                       std::to_string(slot.endpoint->port.number()));
  }
  commands.push_back(server + (slot.enabled ? "state ready" : "state maint"));
}

bool is_deactivation(const std::string& command) {
  return command.ends_with(" state maint");
}

void append_map(std::string_view file, const Map& before, const Map& after,
                std::vector<std::string>& commands) {
  const auto append = [&](const char* what, const std::string& key, const std::string& value) {
    commands.push_back(what + std::string{file} + ' ' + escaped(key) +
                       (value.empty() ? "" : ' ' + escaped(value)));
  };
  for (const auto& [key, value] : after) {
    const auto previous = before.find(key);
    if (previous == before.end()) {
      append("add map ", key, value);
    } else if (previous->second != value) {
      append("set map ", key, value);
    }
  }
  for (const auto& [key, value] : before) {
    if (!after.contains(key)) append("del map ", key, {});
  }
}

std::vector<std::string> batch_commands(std::span<const std::string> commands) {
  std::vector<std::string> lines;
  for (const std::string& command : commands) {
    if (lines.empty() || lines.back().size() + command.size() >= kMaxLine) lines.emplace_back();
    lines.back().append(lines.back().empty() ? "" : ";").append(command);
  }
  return lines;
}

std::string first_command_error(std::string_view response) {
  while (!response.empty()) {
    const std::string_view line = response.substr(0, response.find('\n'));
    response.remove_prefix(std::min(line.size() + 1, response.size()));
    const bool done = line.empty() || line.contains(" changed from ") ||
                      line.starts_with("no need to change") || line.starts_with("nothing changed");
    if (!done) return std::string{line};
  }
  return {};
}

}  // namespace muster::edge
