#include "base/app.hpp"

#include <algorithm>
#include <array>
#include <cctype>
#include <utility>

#include "base/marathon_id.hpp"
#include "base/nearest.hpp"
#include "base/task_label.hpp"
#include "base/text.hpp"
#include "base/utf8.hpp"

namespace muster {
namespace {

constexpr std::string_view kPrefix = "HAPROXY_";

/// A task's record has at most 1,024 labels, which include those for policy and canaries.
constexpr std::size_t kMaxEdgeLabelCount = 900;

/// The value of kTooManyEdgeLabels while the labels that define routes still fit.
constexpr std::string_view kRoutesKept = "routes";
constexpr auto kRouteLabels = std::to_array<std::string_view>(
    {"BACKEND_WEIGHT", "CANARY_PERCENT", "ENABLED", "GROUP", "MODE", "PATH", "PORT",
     "REDIRECT_TO_HTTPS", "SSL_PASSTHROUGH", "VHOST"});
constexpr auto kAccessLabels =
    std::to_array<std::string_view>({"AUTH", "BACKEND_NETWORK_ALLOWED_ACL"});

char upper(char c) noexcept {
  return static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
}

std::size_t size_of(const Labels& labels) noexcept {
  std::size_t bytes = 0;
  for (const auto& [name, value] : labels) bytes += name.size() + value.size();
  return bytes;
}

bool exceeds_limits(const Labels& labels) noexcept {
  return labels.size() > kMaxEdgeLabelCount || size_of(labels) > kMaxEdgeLabels;
}

/// JSON has no comments, so operators disable a label by putting one of these marks before its
/// name.
bool is_commented_out(std::string_view name) noexcept {
  return !name.empty() && std::string_view{"#_xX"}.contains(name.front()) &&
         equals_ignoring_case(name.substr(1, kPrefix.size()), kPrefix);
}

/// Returns true for names such as HAPROXI_0_AUTH, which the ingress must see to close their ports.
bool is_access_label_with_typo_in_prefix(std::string_view name) noexcept {
  const auto ends_with = [name](std::string_view end) {
    return name.size() > end.size() &&
           equals_ignoring_case(name.substr(name.size() - end.size()), end);
  };
  const auto is_prefix = [name](std::size_t size) {
    return is_one_typo_apart(name.substr(0, size), kPrefix);
  };
  return (ends_with("AUTH") || ends_with("ACL")) && !is_commented_out(name) &&
         (is_prefix(kPrefix.size() - 1) || is_prefix(kPrefix.size()) ||
          is_prefix(kPrefix.size() + 1));
}

/// Adds a label that an app above the limits needs to claim its routes. Of an access rule, only the
/// name matters. Returns true if the label was added.
bool keep_route_label(const std::string& name, const std::string& value, Labels& kept) {
  if (!name.starts_with(kPrefix)) return false;
  const std::string_view setting = std::string_view{name}.substr(
      std::min(name.find_first_not_of("0123456789_", kPrefix.size()), name.size()));
  if (std::ranges::contains(kAccessLabels, setting)) return kept.emplace(name, "").second;
  return std::ranges::contains(kRouteLabels, setting) && kept.emplace(name, value).second;
}

}  // namespace

std::string task_prefix(std::string_view app) {
  std::string out{app.starts_with('/') ? app.substr(1) : app};
  std::ranges::replace(out, '/', '_');
  return out;
}

std::string_view task_prefix(const TaskId& task) noexcept {
  const auto parts = parse_marathon_id(task);
  return parts ? parts->path : std::string_view{};
}

bool is_edge_label(std::string_view name) noexcept {
  name = strip_aurora_prefix(name);
  return name.size() > kPrefix.size() &&
         (equals_ignoring_case(name.substr(0, kPrefix.size()), kPrefix) ||
          is_access_label_with_typo_in_prefix(name));
}

void keep_edge_label(std::string_view name, std::string_view value, Labels& kept) {
  if (!is_edge_label(name)) return;
  const std::string marker{kTooManyEdgeLabels};
  const bool is_marked = kept.contains(marker);
  if (is_marked && kept.at(marker) != kRoutesKept) return;
  std::string key{strip_aurora_prefix(name)};
  std::ranges::transform(key, key.begin(), upper);
  std::string text{value};
  if (text.size() > kMaxEdgeLabel) text = std::string{cut_text(to_utf8(text), kMaxEdgeLabel)} + "…";
  const bool is_new = is_marked ? keep_route_label(key, text, kept)
                                : kept.emplace(std::move(key), std::move(text)).second;
  if (!is_new || !exceeds_limits(kept)) return;
  const Labels all = std::exchange(kept, Labels{{marker, std::string{kRoutesKept}}});
  for (const auto& [label, its_value] : all) keep_route_label(label, its_value, kept);
  if (exceeds_limits(kept)) kept = {{marker, {}}};
}

}  // namespace muster
