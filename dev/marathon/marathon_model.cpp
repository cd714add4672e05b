#include "dev/marathon/marathon_model.hpp"

#include <cstdio>
#include <ctime>

namespace muster::dev {

std::string marathon_time(WallTime time) {
  const std::time_t seconds = time / 1'000'000'000;
  std::tm parts{};
  ::gmtime_r(&seconds, &parts);
  char text[32];
  const std::size_t size = std::strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", &parts);
  std::snprintf(text + size, sizeof text - size, ".%03dZ",
                static_cast<int>(time / 1'000'000 % 1000));
  return text;
}

}  // namespace muster::dev
