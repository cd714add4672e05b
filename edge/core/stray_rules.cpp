#include "edge/core/stray_rules.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "edge/core/dedicated_values.hpp"
#include "edge/core/label_names.hpp"

namespace muster::edge {
namespace {

bool is_access_rule_name(std::string_view name) {
  return name == kAuthLabel || name == kAllowlistLabel;
}

/// Returns the label that accepts the value, or an empty string.
std::string_view access_rule_kind(std::string_view value) {
  if (read_auth(trim(value))) return kAuthLabel;
  // The last entry of a truncated list is incomplete; see keep_edge_label().
  if (value.ends_with("…")) value = value.substr(0, value.find_last_of(" \t\r\n,"));
  return read_networks(value) ? kAllowlistLabel : std::string_view{};
}

}  // namespace

std::vector<StrayRule> find_stray_rules(const Labels& labels, std::size_t port_count) {
  std::vector<StrayRule> strays;
  for (const auto& [label, value] : labels) {
    if (!is_edge_label(label) || is_app_label(label)) continue;
    const auto [index, name] = split_label_name(label);
    const bool has_port = index && *index < port_count;
    // Other settings, such as BIND_ADDR, can have an address as their value. A template cannot.
    const bool is_setting = is_port_label(name) && !is_template(name);
    if (is_access_rule_name(name) ? has_port : is_setting) continue;
    const std::string_view kind = access_rule_kind(value);
    if (!kind.empty()) strays.push_back({label, kind, has_port ? index : std::nullopt});
  }
  return strays;
}

Labels without_rules_of_new_ports(Labels labels, const Labels& old_labels,
                                  std::size_t old_port_count) {
  const auto is_lost_rule = [&labels](const auto& label) {
    return is_access_rule_name(split_label_name(label.first).name) && !labels.contains(label.first);
  };
  if (std::ranges::any_of(old_labels, is_lost_rule)) return labels;
  std::erase_if(labels, [&](const auto& label) {
    const auto [index, name] = split_label_name(label.first);
    return index && *index >= old_port_count && is_access_rule_name(name) &&
           !old_labels.contains(label.first);
  });
  return labels;
}

}  // namespace muster::edge
