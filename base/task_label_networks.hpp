#pragma once

#include <string_view>

#include "base/policy_labels.hpp"
#include "base/text.hpp"

/// What a task record states about the policy labels that the daemon applies, because muster-cni
/// does not see them. Like the labels themselves, it travels in Task::edge_labels.
namespace muster {

/// The value lists the networks in which such labels protect the task, separated by spaces. A task
/// has no such key if its networks are unknown, or if it has only labels that muster-cni applies.
inline constexpr const char* kTaskLabelNetworksKey = "MUSTER_NETWORKS/";

/// Returns true if the key begins with muster's name, in any letter case.
inline bool has_muster_prefix(std::string_view key) {
  constexpr std::string_view kPrefix = "muster";
  return equals_ignoring_case(key.substr(0, kPrefix.size()), kPrefix);
}

/// If an unknown label may be a misspelled policy label, the task's group is the label's key with
/// this suffix. No group name has it, so every release closes the container.
inline constexpr char kUnknownLabelSuffix = '?';

/// Returns the key of the unknown label that a group stands for, or an empty string.
inline std::string_view unknown_label_of(std::string_view group) {
  const bool is_label = group.ends_with(kUnknownLabelSuffix) && has_muster_prefix(group);
  return is_label ? group.substr(0, group.size() - 1) : std::string_view{};
}

/// Returns the key of an unknown label, if a task has no policy labels except for such ones.
/// Otherwise, returns an empty string.
inline std::string_view sole_unknown_label(const Labels& labels) {
  std::string_view unknown;
  for (const auto& [key, value] : labels) {
    if (key.starts_with(kAllowLabel) && !value.empty()) return {};
    if (!key.starts_with(kGroupLabel)) continue;
    unknown = unknown_label_of(value);
    if (unknown.empty()) return {};
  }
  return unknown;
}

}  // namespace muster
