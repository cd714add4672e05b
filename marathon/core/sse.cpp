#include "marathon/core/sse.hpp"

#include <utility>

namespace muster::marathon {
namespace {

// Room for the field name, such as "data: ".
constexpr std::size_t kMaxField = 16;

}  // namespace

std::optional<SseEvent> SseDecoder::next() {
  while (!rest_.empty()) {
    if (std::exchange(after_cr_, false) && rest_.front() == '\n') {
      rest_.remove_prefix(1);
      continue;
    }
    const std::size_t end = rest_.find_first_of("\r\n");
    append_to_line(rest_.substr(0, end));
    if (end == std::string_view::npos) {
      rest_ = {};
      break;
    }
    after_cr_ = rest_[end] == '\r';
    rest_.remove_prefix(end + 1);
    if (!line_.empty()) {
      end_line();
      continue;
    }
    SseEvent event = std::exchange(event_, {});
    if (std::exchange(has_data_, false)) return event;
  }
  return std::nullopt;
}

void SseDecoder::append_to_line(std::string_view part) {
  const std::size_t limit = max_event_ + kMaxField;  // one more byte marks an oversized line
  if (line_.size() <= limit) line_.append(part.substr(0, limit + 1 - line_.size()));
}

/// Processes a complete, non-empty line.
void SseDecoder::end_line() {
  const std::string_view line = line_;
  const std::size_t colon = line.find(':');
  const std::string_view field = line.substr(0, colon);
  std::string_view value = colon == std::string_view::npos ? "" : line.substr(colon + 1);
  if (value.starts_with(' ')) value.remove_prefix(1);
  if (field == "event") {
    event_.type = value.substr(0, kMaxType);
  } else if (field == "data") {
    if (has_data_ && !event_.oversized) event_.data += '\n';
    has_data_ = true;
    event_.oversized = event_.oversized || event_.data.size() + value.size() > max_event_;
    if (event_.oversized) {
      event_.data = {};
    } else if (event_.data.empty() && value.size() > line_.size() / 2) {
      line_.erase(0, line_.size() - value.size());
      event_.data = std::exchange(line_, {});
    } else {
      event_.data += value;
    }
  }
  line_.clear();
}

}  // namespace muster::marathon
