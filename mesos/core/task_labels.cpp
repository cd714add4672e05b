#include "mesos/core/task_labels.hpp"

#include <optional>
#include <utility>

#include "base/problems.hpp"
#include "base/task_label.hpp"
#include "base/text.hpp"
#include "mesos/core/canary_labels.hpp"
#include "mesos/core/single_label.hpp"
#include "mesos/core/vip_label.hpp"

namespace muster::mesos {
namespace {

constexpr std::string_view kPortKey = "vip_port";
constexpr std::string_view kPolicy = "_policy";

/// Parses the port selector after `vip_port`: an index (`0`) or a name (`_http`).
std::optional<PortChoice> parse_choice(std::string_view text) {
  if (text.size() > 1 && text.front() == '_') return PortChoice{0, std::string{text.substr(1)}};
  const auto index = parse_number<decltype(PortChoice::index)>(text);
  return index ? std::optional{PortChoice{*index, {}}} : std::nullopt;
}

template <class T>
TaskLabelError add(std::vector<T>& list, T label) {
  if (list.size() >= kMaxPorts) {
    return {"limit", "task VIP labels: only the first " + std::to_string(kMaxPorts) + " are used"};
  }
  list.push_back(std::move(label));
  return {};
}

/// `key` is lowercase and starts with kPortKey.
TaskLabelError parse_port_label(std::string_view raw, std::string_view key, std::string_view value,
                                TaskInfo& info) {
  std::string_view port = key.substr(kPortKey.size());
  const bool udp = value.starts_with("udp://");
  const bool names_vip = udp || value.starts_with("tcp://");
  // A port may be named "old_policy", so only the value distinguishes a policy from a VIP.
  if (!names_vip && port.ends_with(kPolicy) && port.size() > kPolicy.size()) {
    port.remove_suffix(kPolicy.size());
    if (auto choice = parse_choice(port)) {
      return add(info.chosen_policies, {std::move(*choice), std::string{value}});
    }
  }
  if (const auto canary_of = strip_canary_suffix(port); canary_of && !names_vip) {
    if (auto choice = parse_choice(*canary_of)) {
      return add(info.chosen_canaries, {std::move(*choice), std::string{value}});
    }
  }
  auto choice = parse_choice(port);
  if (!choice || !names_vip) {
    return {"vip_label", "invalid label " + in_quotes(raw) + ": " + in_quotes(value) +
                             "; expected vip_port<N>: tcp://<vip> or udp://<vip>"};
  }
  return add(info.chosen_vips, {std::move(*choice), udp ? Protocol::udp : Protocol::tcp,
                                std::string{value.substr(6)}});
}

TaskLabelError parse_single_label(std::string_view value, TaskInfo& info) {
  const auto single = parse_single_value(value);
  info.single = single.value_or(false);
  if (single) return {};
  return {"task", "ignoring label MUSTER_SINGLE=" + in_quotes(value) +
                      ", so all instances receive traffic: expected true or false"};
}

}  // namespace

bool is_task_label(std::string_view key) {
  return is_single_label(key) ||
         equals_ignoring_case(strip_aurora_prefix(key).substr(0, 4), "vip_");
}

TaskLabelError parse_task_label(std::string_view key, std::string_view value, TaskInfo& info) {
  if (is_single_label(key)) return parse_single_label(value, info);
  key = strip_aurora_prefix(key).substr(0, kMaxText);
  if (is_misspelled_canary(key, value)) {
    info.misspelled_canary_key = cut_text(key, kMaxText);
    return {};
  }
  if (key.size() < 3 || (key[0] != 'v' && key[0] != 'V')) return {};
  const std::string lower = ascii_lower(key);
  value = value.substr(0, kMaxVipValue + 1);
  if (lower.starts_with(kPortKey)) {
    return parse_port_label(key, lower, value, info);
  }
  if (!lower.starts_with("vip_")) return {};
  if (const auto canary_of = strip_canary_suffix(key)) {
    return add(info.canaries, {std::string{*canary_of}, std::string{value}});
  }
  const bool policy = is_policy_key(key);
  return add(policy ? info.policies : info.vips,
             {std::string{policy ? vip_key_of(key) : key}, std::string{value}});
}

}  // namespace muster::mesos
