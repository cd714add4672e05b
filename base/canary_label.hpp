#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/task.hpp"
#include "base/text.hpp"

/// The label `VIP_0_CANARY_PERCENT` travels in Task::edge_labels. Every release replicates that map
/// unchanged, and it is part of the task's record, so a canary never appears without its share.
namespace muster {

inline constexpr std::string_view kCanaryKeyPrefix = "VIP_CANARY_PERCENT/";
inline constexpr std::uint8_t kMaxCanaryPercent = 100;

/// Returns a key such as `VIP_CANARY_PERCENT/web.marathon:80/tcp`. Saved state contains these keys.
inline std::string canary_key(const VipLabel& vip) {
  return std::string{kCanaryKeyPrefix} + to_string(vip) + '/' +
         std::string{to_string(vip.protocol)};
}

/// Accepts an integer from 0 to 100, with optional spaces and an optional percent sign.
inline std::optional<std::uint8_t> parse_canary_percent(std::string_view text) {
  text = trim(text);
  if (text.ends_with('%')) text = trim(text.substr(0, text.size() - 1));
  const auto percent = parse_number<std::uint8_t>(text);
  return percent && *percent <= kMaxCanaryPercent ? percent : std::nullopt;
}

/// Returns nothing if the task belongs to the VIP's main app.
inline std::optional<std::uint8_t> canary_percent_of(const Task& task, const VipLabel& vip) {
  if (!task.edge_labels) return std::nullopt;
  const auto label = task.edge_labels->find(canary_key(vip));
  if (label == task.edge_labels->end()) return std::nullopt;
  return parse_canary_percent(label->second).value_or(0);
}

}  // namespace muster
