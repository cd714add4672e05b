#pragma once

#include <string>
#include <string_view>

#include "base/id.hpp"

namespace muster {

/// Converts a Marathon app ID to the name of its tasks: `/shop/web` becomes `web.shop`.
std::string marathon_task_name(std::string_view app_id);

/// Returns true for a container of a Marathon pod: `shop.instance-UUID.api.1`.
bool is_pod_task(const TaskId&) noexcept;

/// Returns true if Marathon has restarted the task's instance, which keeps its UUID:
/// `db.instance-UUID._app.2` or `db.UUID.2`.
bool is_restarted_task(const TaskId&) noexcept;

/// An app as a user names it in any command or HTTP route: by Marathon ID (`/shop/web`, `shop/web`,
/// `shop_web`), by task name (`web.shop`) or by discovery name, in any letter case.
///
/// A Marathon ID takes precedence over task names that other Marathon apps and pods happen to use:
/// `api` selects a pod's container `api` only if there is no app `/api`. To apply this rule, pass
/// all task IDs to note() before calling matches().
class AppName {
 public:
  explicit AppName(std::string_view text);

  /// Returns true if the text was blank. An empty name matches every task.
  bool empty() const noexcept { return text_.empty(); }
  /// The task ID prefix of the Marathon app with this ID: `shop_web`.
  const std::string& prefix() const noexcept { return prefix_; }

  void note(const TaskId&) noexcept;
  /// Records that Marathon has an app with this ID, even if it has no tasks.
  void note_app_exists() noexcept { app_exists_ = true; }
  bool matches(const TaskId&, std::string_view task_name,
               std::string_view discovery_name = {}) const;

 private:
  bool matches_id(const TaskId&) const noexcept;
  bool matches_app(const TaskId&, std::string_view task_name,
                   std::string_view discovery_name) const;

  std::string text_;
  std::string app_id_;  // with a leading slash
  std::string prefix_;
  std::string task_name_;
  bool app_exists_ = false;
};

}  // namespace muster
