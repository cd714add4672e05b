#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "mesos/core/task_info.hpp"

namespace muster::mesos {

/// Returns `VIP_0` for the key `VIP_0_CANARY_PERCENT`, and nothing for a key with another ending.
std::optional<std::string_view> strip_canary_suffix(std::string_view key);

/// Returns true for a label such as `VIP_0_CANARY: 5` or `VIP_0_CANARY_WEIGHT: 5`. Only its value
/// distinguishes it from a VIP. A key with other words, such as `vip_canary_enabled`, may belong to
/// another program.
bool is_misspelled_canary(std::string_view key, std::string_view value);

/// Matches a task's canary labels with its VIP labels. A mistake makes the task a standby, because
/// ignoring the label would give an untested release a full share.
class CanaryLabels {
 public:
  /// Empty for a task of the main app.
  using Percent = std::optional<std::uint8_t>;

  /// `info` must outlive this object.
  explicit CanaryLabels(const TaskInfo& info);

  /// For a VIP label of a port. A canary label of the task applies if the port has none.
  Percent of_port_label(const DeclaredPort& port, std::string_view vip_key) const;
  Percent of_task_label(std::string_view vip_key) const;
  Percent of_chosen_port(const PortChoice& port) const;

  /// Describes each invalid or unmatched label.
  const std::vector<std::string>& errors() const noexcept { return errors_; }

 private:
  void check(const std::string& vip_key, std::string_view value, bool has_vip);

  const TaskInfo& info_;
  Percent fallback_;  // for the VIPs without a canary label
  std::vector<std::string> errors_;
};

}  // namespace muster::mesos
