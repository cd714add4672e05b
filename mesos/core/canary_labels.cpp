#include "mesos/core/canary_labels.hpp"

#include <algorithm>
#include <array>

#include "base/canary_label.hpp"
#include "base/nearest.hpp"
#include "base/problems.hpp"
#include "base/text.hpp"

namespace muster::mesos {
namespace {

const KeyedValue* find_keyed(const std::vector<KeyedValue>& labels, std::string_view key) {
  const auto found = std::ranges::find_if(
      labels, [key](const KeyedValue& label) { return equals_ignoring_case(label.key, key); });
  return found == labels.end() ? nullptr : &*found;
}

CanaryLabels::Percent percent_or_standby(std::string_view value) {
  return parse_canary_percent(value).value_or(0);
}

/// Returns true if the lowercase letters after "canary" mean a share of the traffic. They must
/// match as a whole, because a key such as `VIP_0_CANARY_ERROR_PERCENT` is another program's.
bool names_traffic_share(std::string_view letters) {
  constexpr std::string_view kTraffic = "traffic";
  if (letters.starts_with(kTraffic)) letters.remove_prefix(kTraffic.size());
  constexpr auto kWords = std::to_array<std::string_view>(
      {"%", "pc", "pct", "fraction", "ratio", "share", "split", "weightpct", "weightpercent"});
  return std::string_view{"percentage"}.starts_with(letters) ||
         std::ranges::count(kWords, letters) > 0 || is_one_typo_apart(letters, "percent") ||
         is_one_typo_apart(letters, "percentage") || is_one_typo_apart(letters, "weight");
}

/// Returns true for a number that other load balancers accept as a share, such as 0.05 or 200.
bool is_decimal_share(std::string_view value) {
  value = trim(trim(value), "% ");
  return value.find_first_not_of("0123456789.") == std::string_view::npos &&
         std::ranges::count(value, '.') <= 1 && !trim(value, ".").empty();
}

}  // namespace

std::optional<std::string_view> strip_canary_suffix(std::string_view key) {
  constexpr std::string_view kSuffix = "_canary_percent";
  if (key.size() <= kSuffix.size()) return std::nullopt;
  const std::size_t stem = key.size() - kSuffix.size();
  if (!equals_ignoring_case(key.substr(stem), kSuffix)) return std::nullopt;
  return key.substr(0, stem);
}

bool is_misspelled_canary(std::string_view key, std::string_view value) {
  const std::string_view name = trim(key);
  if (!equals_ignoring_case(name.substr(0, 3), "vip") || !is_decimal_share(value)) return false;
  if (name == key && strip_canary_suffix(key)) return false;
  std::string letters = ascii_lower(name.substr(3, kMaxText));
  std::erase_if(letters, [](char c) { return c == '_' || c == '-' || c == ' '; });
  constexpr std::string_view kCanary = "canary";
  const std::size_t position = letters.rfind(kCanary);
  if (position == std::string::npos) return false;
  const std::string_view vip = std::string_view{letters}.substr(0, position);
  const bool names_vip =
      vip.starts_with("port") || (!vip.empty() && vip.find_first_not_of("0123456789") == vip.npos);
  const std::string_view ending = std::string_view{letters}.substr(position + kCanary.size());
  // Without a word for the share, another number may be a version.
  return names_vip && names_traffic_share(ending) &&
         (!ending.empty() || parse_canary_percent(value).has_value());
}

CanaryLabels::CanaryLabels(const TaskInfo& info) : info_{info} {
  if (!info.misspelled_canary_key.empty()) {
    const auto has_label = [](const auto& owner) { return !owner.canaries.empty(); };
    const bool has_correct_label = has_label(info) || !info.chosen_canaries.empty() ||
                                   std::ranges::any_of(info.ports, has_label);
    if (!has_correct_label) fallback_ = 0;
    errors_.push_back(
        (has_correct_label ? "the label " : "the task is only a standby, because the label ") +
        in_quotes(info.misspelled_canary_key) +
        " is misspelled; use a key such as \"VIP_0_CANARY_PERCENT\"");
  }
  for (const DeclaredPort& port : info.ports) {
    for (const KeyedValue& label : port.canaries) {
      check(label.key, label.value, find_keyed(port.vips, label.key) != nullptr);
    }
  }
  for (const KeyedValue& label : info.canaries) {
    const auto has_vip = [&label](const auto& owner) {
      return find_keyed(owner.vips, label.key) != nullptr;
    };
    check(label.key, label.value, has_vip(info) || std::ranges::any_of(info.ports, has_vip));
  }
  for (const auto& [port, value] : info.chosen_canaries) {
    check("vip_port" + (port.name.empty() ? std::to_string(port.index) : '_' + port.name), value,
          std::ranges::count(info.chosen_vips, port, &ChosenVip::port) > 0);
  }
}

void CanaryLabels::check(const std::string& vip_key, std::string_view value, bool has_vip) {
  const std::string label = in_quotes(vip_key + "_CANARY_PERCENT");
  if (!has_vip) {
    fallback_ = 0;
    errors_.push_back("the task is only a standby, because the label " + label +
                      " has no matching VIP label " + in_quotes(vip_key) +
                      "; rename or remove the canary label");
  } else if (!parse_canary_percent(value)) {
    errors_.push_back("the task is only a standby, because the label " + label +
                      " has the invalid value " + in_quotes(value) +
                      "; set an integer from 0 to 100");
  }
}

CanaryLabels::Percent CanaryLabels::of_port_label(const DeclaredPort& port,
                                                  std::string_view vip_key) const {
  const KeyedValue* const label = find_keyed(port.canaries, vip_key);
  return label != nullptr ? percent_or_standby(label->value) : of_task_label(vip_key);
}

CanaryLabels::Percent CanaryLabels::of_task_label(std::string_view vip_key) const {
  const KeyedValue* const label = find_keyed(info_.canaries, vip_key);
  return label != nullptr ? percent_or_standby(label->value) : fallback_;
}

CanaryLabels::Percent CanaryLabels::of_chosen_port(const PortChoice& port) const {
  const auto label = std::ranges::find(info_.chosen_canaries, port, &ChosenPolicy::port);
  return label != info_.chosen_canaries.end() ? percent_or_standby(label->value) : fallback_;
}

}  // namespace muster::mesos
