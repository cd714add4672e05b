#pragma once

#include <chrono>
#include <string>
#include <vector>

#include <boost/json/object.hpp>

#include "base/time.hpp"

namespace muster::testing::replay {

/// One line of a recorded history. tests/fixtures/marathon-live/README.md describes the kinds.
struct Line {
  Duration time{};  // when the replay applies the line, since the start of the history
  std::string kind;
  boost::json::object fields;

  std::string text(std::string_view key) const { return std::string{fields.at(key).as_string()}; }
};

struct History {
  std::chrono::system_clock::time_point started;
  std::string vip;          // "web.marathon:80"
  std::vector<Line> lines;  // ordered by time
};

/// Reads a history for the replay. The recorder polled Marathon, so it saw each new response late.
/// Such a response is moved before the first event that followed the previous poll. Likewise, a
/// snapshot of the master is moved before the agent change that made the recorder fetch it.
History load_history(const std::string& name);

}  // namespace muster::testing::replay
