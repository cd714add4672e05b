#include "mesos/core/task_labels.hpp"

#include <algorithm>
#include <charconv>
#include <optional>
#include <utility>

#include "base/app.hpp"
#include "base/problems.hpp"
#include "base/task_label.hpp"
#include "mesos/core/single_label.hpp"
#include "mesos/core/vip_label.hpp"

namespace muster::mesos {
namespace {

constexpr std::string_view kPortKey = "vip_port";
constexpr std::string_view kPolicy = "_policy";
constexpr std::size_t kUuid = 36;
constexpr std::size_t kUuidVersion = 14;  // where in it

/// `vip_port0` or `vip_port_http`, as far as it names the port.
std::optional<PortChoice> parse_choice(std::string_view text) {
  if (text.size() > 1 && text.front() == '_') return PortChoice{0, std::string{text.substr(1)}};
  PortChoice choice;
  const char* const end = text.data() + text.size();
  const auto parsed = std::from_chars(text.data(), end, choice.index);
  if (parsed.ec != std::errc{} || parsed.ptr != end) return std::nullopt;
  return choice;
}

template <class T>
LabelFault add(std::vector<T>& list, T label) {
  if (list.size() >= kMaxPorts) {
    return {"limit", "task VIP labels: only the first " + std::to_string(kMaxPorts) + " are used"};
  }
  list.push_back(std::move(label));
  return {};
}

/// `key` is in small letters and starts with kPortKey.
LabelFault take_port_label(std::string_view raw, std::string_view key, std::string_view value,
                           TaskInfo& info) {
  std::string_view port = key.substr(kPortKey.size());
  const bool udp = value.starts_with("udp://");
  const bool names_vip = udp || value.starts_with("tcp://");
  // A port may be called "old_policy": only its value tells.
  if (!names_vip && port.ends_with(kPolicy) && port.size() > kPolicy.size()) {
    port.remove_suffix(kPolicy.size());
    if (auto choice = parse_choice(port)) {
      return add(info.chosen_policies, {std::move(*choice), std::string{value}});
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

LabelFault take_single_label(std::string_view value, TaskInfo& info) {
  const auto single = parse_single_value(value);
  info.single = single.value_or(false);
  if (single) return {};
  return {"task", "ignoring label MUSTER_SINGLE=" + in_quotes(value) +
                      ", so all instances receive traffic: expected true or false"};
}

}  // namespace

LabelFault take_task_label(std::string_view key, std::string_view value, TaskInfo& info) {
  if (is_single_label(key)) return take_single_label(value, info);
  key = strip_aurora_prefix(key).substr(0, kMaxText);
  if (key.size() < 3 || (key[0] != 'v' && key[0] != 'V')) return {};
  std::string lower{key};
  for (char& c : lower) {
    if (c >= 'A' && c <= 'Z') c = static_cast<char>(c - 'A' + 'a');
  }
  value = value.substr(0, kMaxVipValue + 1);
  if (lower.starts_with(kPortKey)) {
    return take_port_label(key, lower, value, info);
  }
  if (!lower.starts_with("vip_")) return {};
  const bool policy = is_policy_key(key);
  return add(policy ? info.policies : info.vips,
             {std::string{policy ? vip_key_of(key) : key}, std::string{value}});
}

bool is_same_name(std::string_view name, std::string_view in_small_letters) noexcept {
  return std::ranges::equal(name, in_small_letters, [](char a, char b) {
    return (a >= 'A' && a <= 'Z' ? static_cast<char>(a - 'A' + 'a') : a) == b;
  });
}

bool is_of_marathon(const std::string& id, std::string_view name) {
  if (id.find(".instance-") != std::string::npos) return true;
  const TaskId task{id};
  std::string_view path = task_prefix(task);
  // Marathon makes its UUIDs from the time (version 1), most others at random.
  const std::size_t uuid = path.size() + 1;
  if (id.size() >= uuid + kUuid && id[uuid + kUuidVersion] != '1') return false;
  std::string reversed;
  while (!path.empty()) {
    const std::size_t cut = path.rfind('_');
    const std::size_t from = cut == std::string_view::npos ? 0 : cut + 1;
    reversed += (reversed.empty() ? "" : ".") + std::string{path.substr(from)};
    path = path.substr(0, from == 0 ? 0 : cut);
  }
  return !reversed.empty() && reversed == name;
}

}  // namespace muster::mesos
