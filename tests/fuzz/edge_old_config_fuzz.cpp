#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/assert.hpp"
#include "edge/core/compare.hpp"
#include "edge/core/empty_apps.hpp"

using namespace muster::edge;

// The input is marathon-lb's configuration, a NUL byte, and its host map. The same input
// also serves as the file of apps without tasks.
// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer requires this name.
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text{reinterpret_cast<const char*>(data), size};
  const std::size_t end = std::min(text.find('\0'), size);
  const MarathonLbConfig old =
      parse_marathon_lb_config(text.substr(0, end), text.substr(std::min(end + 1, size)));
  MUSTER_ASSERT(std::ranges::is_sorted(old.unparsed_backends));
  for (const Difference& found : compare(old, Routes{})) {
    MUSTER_ASSERT(found.muster_backend.empty() && !found.muster_redirects);
    MUSTER_ASSERT(!found.marathon_lb_backend.empty() || found.marathon_lb_redirects);
  }
  const std::string saved = empty_apps_text(read_empty_apps(text));
  MUSTER_ASSERT(read_empty_apps(saved).size() == read_empty_apps(text).size());
  return 0;
}
