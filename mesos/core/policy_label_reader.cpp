#include "mesos/core/policy_label_reader.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include "base/nearest.hpp"
#include "base/policy_labels.hpp"
#include "base/prefix.hpp"
#include "base/task_label.hpp"
#include "base/task_label_networks.hpp"
#include "base/text.hpp"
#include "base/utf8.hpp"
#include "mesos/core/single_label.hpp"

namespace muster::mesos {
namespace {

/// Longer than any valid name of a network or group, so that truncation cannot produce one.
constexpr std::size_t kMaxGroupText = 80;
/// These replace empty values, which would count as unset and yield to the labels of a pod.
constexpr std::string_view kInvalidGroup = "-";
constexpr std::string_view kNoAllowEntries = ",";

/// Returns true if the value begins like a group name or an entry of MUSTER_ALLOW.
bool resembles_policy_value(std::string_view value) {
  const auto entries = split(value, ", \t\r\n");
  if (entries.empty()) return false;
  const std::string_view entry = entries.front();
  if (std::string_view{"@*["}.contains(entry.front()) || Prefix::parse(entry)) return true;
  const std::string_view source = entry.substr(0, entry.find(':'));
  const std::string_view port = entry.substr(source.size());
  if (!port.empty() && port.find_first_of("0123456789") != 1) return false;
  constexpr std::string_view kNameCharacters = "abcdefghijklmnopqrstuvwxyz0123456789-_.";
  return Prefix::parse(source) || (entry.front() >= 'a' && entry.front() <= 'z' &&
                                   source.find_first_not_of(kNameCharacters) == source.npos);
}

/// The value decides, because no list of misspellings is complete. A value such as `true` is more
/// likely to belong to a misspelled MUSTER_SINGLE.
bool may_be_policy_label(std::string_view key, std::string_view value) {
  if (!has_muster_prefix(key) || is_single_label(key)) return false;
  return is_one_typo_apart(key, kGroupLabel) || is_one_typo_apart(key, kAllowLabel) ||
         (resembles_policy_value(value) && !parse_single_value(value));
}

}  // namespace

bool PolicyLabelReader::read(std::string_view key, std::string_view value) {
  key = strip_aurora_prefix(trim(key));
  const bool is_group = equals_ignoring_case(key, kGroupLabel);
  if (!is_group && !equals_ignoring_case(key, kAllowLabel)) {
    if (checks_unknown_labels_ && suspect_key_.empty() && may_be_policy_label(key, value)) {
      suspect_key_ = key;
    }
    return false;
  }
  std::optional<std::string_view>& label = is_group ? group_ : allow_;
  if (!label) label = trim(value);
  return true;
}

void PolicyLabelReader::add_to(Labels& labels, std::string_view network) const {
  const bool has_suspect = !suspect_key_.empty();
  if (!group_ && !allow_ && !has_suspect) return;
  std::string group{cut_text(group_.value_or(""), kMaxGroupText)};
  if (group_ && group.empty()) group = kInvalidGroup;
  if (!group_ && has_suspect) {
    group = std::string{cut_text(suspect_key_, kMaxGroupText)} + kUnknownLabelSuffix;
  }
  const std::string_view entries = allow_.value_or(group_ && has_suspect ? kNoAllowEntries : "");
  std::string allow{cut_text(entries, kMaxEdgeLabel)};
  if (allow != entries) allow += "…";  // makes a truncated list invalid
  network = cut_text(network, kMaxGroupText);
  labels.emplace(group_key(network), std::move(group));
  labels.emplace(allow_key(network), std::move(allow));
}

void add_task_label_networks(std::span<const std::string_view> networks, bool is_docker,
                             TaskInfo& task) {
  Labels labels = *task.edge_labels;
  const auto own_group = labels.find(group_key(""));
  const bool has_task_labels = own_group != labels.end();
  if (!has_task_labels && !is_docker) return;
  std::set<std::string_view> names;
  for (const std::string_view network : networks) {
    if (network == kMesosBridgeNetwork) continue;
    const std::string_view name = cut_text(network, kMaxGroupText);
    if (labels.contains(group_key(name)) ? is_docker : has_task_labels) names.insert(name);
  }
  if (names.empty() && has_task_labels && !unknown_label_of(own_group->second).empty()) {
    // Policy labels would have no effect here, so the unknown label needs no precaution.
    labels.erase(own_group);
    labels.erase(allow_key(""));
  } else {
    labels.emplace(kTaskLabelNetworksKey, join(names, " "));
  }
  task.edge_labels = labels.empty() ? Shared<Labels>{} : Shared{std::move(labels)};
}

void drop_unknown_label_on_host_network(Task& task) {
  if (task.state == TaskState::staging || task.state == TaskState::starting) return;
  if (!has_group_label(*task.edge_labels) || sole_unknown_label(*task.edge_labels).empty() ||
      task.edge_labels->contains(kTaskLabelNetworksKey)) {
    return;
  }
  const auto is_of_agent = [&task](const IpAddress& address) {
    return std::ranges::contains(task.agent_addresses, address);
  };
  if (!std::ranges::all_of(task.addresses, is_of_agent)) return;
  Labels labels = *task.edge_labels;
  labels.erase(group_key(""));
  labels.erase(allow_key(""));
  task.edge_labels = labels.empty() ? Shared<Labels>{} : Shared{std::move(labels)};
}

}  // namespace muster::mesos
