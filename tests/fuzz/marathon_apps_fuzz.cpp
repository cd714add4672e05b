#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/assert.hpp"
#include "marathon/core/health_tracker.hpp"

using namespace muster;
using namespace muster::marathon;

namespace {

void check(const MarathonUpdate& update) {
  for (const CheckedTask& task : update.tasks) {
    MUSTER_ASSERT(!task.key.task.empty());
    MUSTER_ASSERT(task.cause.size() <= 2 * kMaxCause);  // with the readiness
  }
  for (const MarathonApp& app : update.apps) {
    MUSTER_ASSERT(app.id.starts_with('/') && app.service_ports.size() <= kMaxPorts);
    MUSTER_ASSERT(app.labels.size() <= kMaxLabels);
  }
}

}  // namespace

// Each input line is a Marathon response: the list of apps, one app, or the server information.
// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer requires this name.
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  std::string_view rest{reinterpret_cast<const char*>(data), size};
  HealthTracker tracker{FrameworkId{"F"}, {}};
  bool interrupted = true;
  while (!rest.empty()) {
    const std::size_t end = rest.find('\n');
    const std::string_view line = rest.substr(0, end);
    if (auto all = parse_apps(line)) {
      check(tracker.apply_all(std::move(all->list), interrupted));
      interrupted = !interrupted;
    } else if (auto one = parse_app(line)) {
      for (App& app : one->list) check(tracker.apply(std::move(app)));
    } else {
      static_cast<void>(parse_info(line));
      if (is_app_not_found(line)) check(tracker.remove("/a"));
    }
    rest.remove_prefix(end == std::string_view::npos ? rest.size() : end + 1);
  }
  return 0;
}
