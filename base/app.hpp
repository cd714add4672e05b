#pragma once

#include <compare>
#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "base/id.hpp"

namespace muster {

/// Label values by name.
using Labels = std::map<std::string, std::string>;

/// The properties of a Marathon app that its tasks do not carry.
struct MarathonApp {
  std::string id;                   // "/shop/web"
  std::vector<Port> service_ports;  // in the order in which the app declares its ports
  Labels labels;
  friend auto operator<=>(const MarathonApp&, const MarathonApp&) = default;
};

/// Returns the prefix of an app's task IDs, without the dot: `shop_web` for "/shop/web".
std::string task_prefix(std::string_view app);
/// Returns the app prefix of a Marathon task ID (`shop_web.instance-…` or `shop_web.<uuid>`), or an
/// empty string for the IDs of other schedulers.
std::string_view task_prefix(const TaskId&) noexcept;

// Edge labels are marathon-lb's HAPROXY_* labels, which configure an app's ingress.

inline constexpr std::size_t kMaxEdgeLabel = 4000;         // bytes per value
inline constexpr std::size_t kMaxEdgeLabels = 16U * 1024;  // NOLINT: bytes per app

/// Marks an app whose labels exceed the limits. The ingress must not serve it, because a dropped
/// label might restrict access. The app keeps the labels that define its routes, if these fit.
inline constexpr std::string_view kTooManyEdgeLabels = "HAPROXY_TOO_LONG";

/// Also accepts an access label with one typo in its prefix, such as HAPROXI_0_AUTH.
bool is_edge_label(std::string_view name) noexcept;
/// Adds the label to `kept`, with an uppercase name, if it is an edge label. A value that is too
/// long is truncated and ends in "…", so that no parser accepts it as complete.
void keep_edge_label(std::string_view name, std::string_view value, Labels& kept);

}  // namespace muster
