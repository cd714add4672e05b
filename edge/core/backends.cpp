#include "edge/core/backends.hpp"

#include <array>

#include "base/hex.hpp"
#include "base/sha1.hpp"
#include "base/text.hpp"
#include "edge/core/sections.hpp"

namespace muster::edge {
namespace {

constexpr std::string_view kDedicatedPrefix = "own_";
constexpr std::size_t kDigits = 16;

constexpr auto kLeastConnections = Balance::least_connections;
constexpr auto kRoundRobin = Balance::round_robin;
constexpr std::array kSparePools{
    SparePool{{Mode::http, kRoundRobin, false}, "http", 32},
    SparePool{{Mode::http, kRoundRobin, true}, "http_sticky", 12},
    SparePool{{Mode::http, kLeastConnections, false}, "http_leastconn", 4},
    SparePool{{Mode::http, kLeastConnections, true}, "http_sticky_leastconn", 4},
    SparePool{{Mode::tcp, kRoundRobin, false}, "tcp", 12},
    SparePool{{Mode::tcp, kLeastConnections, false}, "tcp_leastconn", 4},
};

}  // namespace

std::string digest(std::string_view text) {
  return to_hex(sha1(text)).substr(0, kDigits);
}

std::span<const SparePool> spare_pools() noexcept {
  return kSparePools;
}

BackendSpec backend_spec_of(const AppPort& port, const PortRules& rules) {
  const BackendKind kind{rules.mode, rules.balance, rules.sticky && rules.mode == Mode::http};
  if (!rules.needs_dedicated_section()) return {kind, {}};
  const SectionText text = section_text(rules, "-");
  const std::string binds = dedicated_bind_lines(rules, {IpAddress{IpAddress::V4{}}}, "-");
  std::string all = port.app + '\n' + std::to_string(port.index) + '\n';
  for (const SparePool& one : kSparePools) {
    if (one.kind == kind) all += one.name;
  }
  for (const std::string* part : {&text.userlist, &text.frontend, &text.backend, &binds}) {
    all += '\n' + *part;
  }
  all += rules.dedicated.cookie_suffix;
  return {{},
          std::string{kDedicatedPrefix} + digest(all),
          rules.dedicated.auth || !rules.dedicated.allowed.empty()};
}

std::string backend_name(const BackendKind& kind, std::size_t number) {
  for (const SparePool& one : kSparePools) {
    if (one.kind == kind) return std::string{one.name} + '_' + std::to_string(number);
  }
  return {};
}

std::optional<PooledName> parse_pooled_name(std::string_view name) noexcept {
  const std::size_t end = name.rfind('_');
  if (end == std::string_view::npos) return std::nullopt;
  for (const SparePool& one : kSparePools) {
    if (name.substr(0, end) != one.name) continue;
    const std::size_t number = parse_number<std::size_t>(name.substr(end + 1)).value_or(0);
    if (number > 0) return PooledName{one.kind, number};
  }
  return std::nullopt;
}

bool is_dedicated_backend(std::string_view name) noexcept {
  return name.starts_with(kDedicatedPrefix) && name.size() == kDedicatedPrefix.size() + kDigits;
}

std::string slot_name(std::size_t index) {
  return 's' + std::to_string(index + 1);
}

std::optional<std::size_t> slot_index(std::string_view name) noexcept {
  if (!name.starts_with('s')) return std::nullopt;
  const std::size_t number = parse_number<std::size_t>(name.substr(1)).value_or(0);
  if (number == 0) return std::nullopt;
  return number - 1;
}

}  // namespace muster::edge
