#include "dev/marathon/marathon_model.hpp"

#include <ctime>
#include <fmt/chrono.h>

namespace muster::dev {

std::string marathon_time(WallTime time) {
  const std::time_t seconds = time / 1'000'000'000;
  return fmt::format("{:%FT%T}.{:03}Z", fmt::gmtime(seconds), time / 1'000'000 % 1000);
}

}  // namespace muster::dev
