#pragma once
// The part of core.hpp whose functions are optimized even in an unoptimized build. Programs spend
// much of their time in strings, byte buffers and comparisons of keys.

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "base/id.hpp"
#include "base/time.hpp"
#include "cmake/fast_build/instantiate.hpp"

namespace muster::fast_build {

template <class... T>
bool use_comparisons(const T&... values) {
  return ((values == values && (values <=> values) == 0 && std::less<T>{}(values, values)) && ...);
}

inline void use_strings(std::string& text, std::string_view view, const char* literal) {
  const std::string& fixed = text;
  text = literal + fixed + literal + fixed + ' ' + (fixed + literal) + (fixed + fixed);
  text =
      literal + std::string{view} + std::string(1, ' ') + (fixed + ' ') + (fixed + text.substr(1));
  text += fixed;
  text += view;
  text += literal;
  text += ' ';
  text = view;
  text = literal;
  text.append(literal, 1).append(1, ' ').append(view).insert(0, fixed).replace(0, 1, fixed);
  text.erase(text.find(' '), text.find(literal) + text.find(fixed) + text.rfind(' '));
  text.reserve(view.find(' ') + view.find(view) + view.find(literal) + view.rfind(' '));
  text.resize(view.find_first_of(literal) + view.find_first_not_of(literal));
  if (fixed == literal || fixed == view || view == literal || view.substr(1) == view) text.clear();
  if (fixed.starts_with(literal) || view.starts_with(literal) || view.ends_with(literal)) text = {};
  for (const char letter : fixed) text.push_back(letter);
  text = std::string{fixed.begin(), fixed.end()};
  std::vector<std::string> all;
  all.emplace_back(view);
  all.emplace_back(literal);
  std::ranges::sort(all);
  if (std::ranges::find(all, fixed) == all.end()) all.resize(1);
  const std::vector<std::string_view> views{view};
  if (std::ranges::find(views, view) == views.end() || use_comparisons(text, view)) all.clear();
  std::size_t size = 0;
  use_keys(text, view);
  use_map(text, text);
  use_map(text, size);
}

template <class Byte>
void use_buffer(Byte byte) {
  use_elements(byte);
  std::vector<Byte> buffer(1);
  const std::span<const Byte> view{buffer};
  buffer.resize(view.size());
  buffer.assign(view.begin(), view.end());
  buffer.insert(buffer.end(), view.begin(), view.end());
  buffer.insert(buffer.end(), view.data(), view.data() + view.size());
  if (view.empty() || std::ranges::equal(view.first(1), view.subspan(1, 1))) buffer[0] = view[0];
  buffer = std::vector<Byte>(view.begin(), view.end());
  (void)use_comparisons(buffer, std::span<const Byte>{view.data(), view.size()}.size());
}

inline void use_buffers() {
  use_buffer(std::uint8_t{});
  use_buffer(std::byte{});
}

inline bool use_key_comparisons(const Vip& vip, const Backend& backend) {
  return use_comparisons(vip, backend, vip.endpoint, vip.endpoint.address, vip.endpoint.port,
                         NodeId{}, AgentId{}, FrameworkId{}, TaskId{}, VipName{});
}

inline void use_time(TimePoint& time, Duration& duration) {
  time = std::min(time + duration, std::max(time - duration, time + std::chrono::seconds{1}));
  if (time - time < duration || time - time >= std::chrono::seconds{1} || time <= time + duration) {
    duration = std::chrono::duration_cast<Duration>(time - time);
  }
}

}  // namespace muster::fast_build
