#include "base/io/log_once.hpp"

#include <spdlog/spdlog.h>

namespace muster {

bool LogOnce::warn(std::string_view message, TimePoint now) {
  const auto said = said_.find(std::string{message});
  if (said != said_.end() && now - said->second < kAgain) return false;
  const long long minute =
      std::chrono::duration_cast<std::chrono::minutes>(now.time_since_epoch()).count();
  if (minute != minute_) {
    if (left_out_ > 0)
      spdlog::warn("suppressed {} more warnings because of the log rate limit", left_out_);
    minute_ = minute;
    this_minute_ = 0;
    left_out_ = 0;
  }
  if (this_minute_ >= kMaxPerMinute) {
    ++left_out_;
    return false;
  }
  ++this_minute_;
  if (said_.size() >= kMaxRemembered) said_.clear();
  said_.insert_or_assign(std::string{message}, now);
  spdlog::warn("{}", message);
  return true;
}

}  // namespace muster
