#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "mesos/core/task_info.hpp"

namespace muster::mesos {

/// Collects MUSTER_GROUP and MUSTER_ALLOW from the labels of a network or a task. The labels must
/// outlive it.
class PolicyLabelReader {
 public:
  /// With `checks_unknown_labels`, a label that may be a misspelling of either one never leaves the
  /// container more open than the correct label would. muster-cni checks the labels that it sees.
  explicit PolicyLabelReader(bool checks_unknown_labels = true)
      : checks_unknown_labels_{checks_unknown_labels} {}

  /// Returns false for other labels.
  bool read(std::string_view key, std::string_view value);
  /// `network` is empty for the labels of the task itself.
  void add_to(Labels& labels, std::string_view network) const;

 private:
  bool checks_unknown_labels_;
  std::optional<std::string_view> group_;
  std::optional<std::string_view> allow_;
  std::string_view suspect_key_;  // of the first label that may be a misspelling
};

/// Adds kTaskLabelNetworksKey to a task with policy labels. `networks` are all that it joins.
void add_task_label_networks(std::span<const std::string_view> networks, bool is_docker,
                             TaskInfo& task);

/// Removes the precaution for an unknown label, once a task whose networks were unknown turns out
/// to use the host's network.
void drop_unknown_label_on_host_network(Task& task);

}  // namespace muster::mesos
