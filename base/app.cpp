#include "base/app.hpp"

#include <algorithm>
#include <cctype>
#include <optional>

#include "base/task_label.hpp"
#include "base/text.hpp"
#include "base/utf8.hpp"

namespace muster {
namespace {

constexpr std::string_view kPrefix = "HAPROXY_";
constexpr std::size_t kUuidChars = 36;

char upper(char c) noexcept {
  return static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
}

bool is_uuid(std::string_view text) noexcept {
  return text.size() == kUuidChars && text[8] == '-' && text[13] == '-' && text[18] == '-' &&
         text[23] == '-';
}

/// Equivalent to `id.rfind(mark)` for a mark that starts with a dot, and several times faster.
std::size_t find_last_mark(std::string_view id, std::string_view mark) noexcept {
  std::size_t last = std::string_view::npos;
  for (auto dot = id.find('.'); dot != std::string_view::npos; dot = id.find('.', dot + 1)) {
    if (id.substr(dot).starts_with(mark)) last = dot;
  }
  return last;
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
  const std::string_view id = task.str();
  for (const std::string_view mark : {".instance-", ".marathon-"}) {
    if (const auto at = find_last_mark(id, mark); at != std::string_view::npos)
      return id.substr(0, at);
  }
  // Before Marathon 1.8: `app.UUID`, and `app.UUID.N` for apps with persistent volumes.
  std::string_view rest = id;
  const auto last = rest.find_last_not_of("0123456789");
  if (last != std::string_view::npos && rest[last] == '.') rest = rest.substr(0, last);
  const auto dot = rest.rfind('.');
  if (dot == std::string_view::npos || !is_uuid(rest.substr(dot + 1))) return {};
  return rest.substr(0, dot);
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
