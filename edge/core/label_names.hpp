#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

namespace muster::edge {

inline constexpr std::string_view kAuthLabel = "AUTH";
inline constexpr std::string_view kAllowlistLabel = "BACKEND_NETWORK_ALLOWED_ACL";

/// The parts of `HAPROXY_{n}_NAME`.
struct LabelName {
  std::optional<std::size_t> index;  // unset if the label does not have this form
  std::string_view name;
};
LabelName split_label_name(std::string_view label);

/// Returns true for a known label of the whole app, such as HAPROXY_GROUP.
bool is_app_label(std::string_view label) noexcept;
/// Returns true if `HAPROXY_{n}_` followed by `name` is a known label.
bool is_port_label(std::string_view name) noexcept;
/// Returns true if the label's value consists of HAProxy directives.
bool is_template(std::string_view name) noexcept;

/// The part of marathon-lb's configuration that a template belongs to.
enum class TemplateScope : std::uint8_t {
  backend,
  server_options,  // the end of a `server` line
  service_port,
  http_routes,
  https_routes,
  app_id_routes,
};
TemplateScope scope_of_template(std::string_view name) noexcept;

/// Returns the labels without which marathon-lb does not use the template.
std::vector<std::string_view> labels_required_by(std::string_view name);

/// Returns the label that replaces a template directive, or an empty string.
std::string_view replacement_label(std::string_view line) noexcept;

}  // namespace muster::edge
