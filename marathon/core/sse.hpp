#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

namespace muster::marathon {

struct SseEvent {
  std::string type;  // empty in Marathon 0.9 and 0.10, which send no `event:` line
  std::string data;
  bool oversized = false;  // the data exceeded the limit and was dropped
};

/// Decodes server-sent events (HTML Standard, 9.2). Call feed() with chunks of any size, then
/// next() until it returns nothing. The format has no syntax errors.
///
/// The CR and LF of Marathon's heartbeat often arrive separately and count as one line ending. The
/// decoder buffers one event of at most `max_event` bytes.
class SseDecoder {
 public:
  static constexpr std::size_t kMaxType = 100;
  static constexpr std::size_t kDefaultMaxEvent = std::size_t{1} << 20;

  explicit SseDecoder(std::size_t max_event = kDefaultMaxEvent) noexcept : max_event_{max_event} {}

  /// The bytes must remain valid until next() returns nothing.
  void feed(std::string_view bytes) noexcept { rest_ = bytes; }
  std::optional<SseEvent> next();

 private:
  void append_to_line(std::string_view part);
  void end_line();

  std::size_t max_event_;
  std::string_view rest_;
  std::string line_;  // the incomplete line; truncated if it is oversized
  bool after_cr_ = false;
  bool has_data_ = false;
  SseEvent event_;
};

}  // namespace muster::marathon
