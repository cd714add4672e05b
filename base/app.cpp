#include "base/app.hpp"

#include <algorithm>
#include <cctype>

#include "base/marathon_id.hpp"
#include "base/task_label.hpp"
#include "base/text.hpp"
#include "base/utf8.hpp"

namespace muster {
namespace {

constexpr std::string_view kPrefix = "HAPROXY_";

char upper(char c) noexcept {
  return static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
}

std::size_t size_of(const Labels& labels) noexcept {
  std::size_t bytes = 0;
  for (const auto& [name, value] : labels) bytes += name.size() + value.size();
  return bytes;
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
         equals_ignoring_case(name.substr(0, kPrefix.size()), kPrefix);
}

void keep_edge_label(std::string_view name, std::string_view value, Labels& kept) {
  if (!is_edge_label(name) || kept.contains(std::string{kTooManyEdgeLabels})) return;
  std::string key{strip_aurora_prefix(name)};
  std::ranges::transform(key, key.begin(), upper);
  std::string text{value};
  if (text.size() > kMaxEdgeLabel) text = std::string{cut_text(to_utf8(text), kMaxEdgeLabel)} + "…";
  if (key.size() + text.size() + size_of(kept) > kMaxEdgeLabels) {
    kept = {{std::string{kTooManyEdgeLabels}, {}}};
    return;
  }
  kept.emplace(std::move(key), std::move(text));
}

}  // namespace muster
