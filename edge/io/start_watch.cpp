#include "edge/io/start_watch.hpp"

#include <array>
#include <cstring>
#include <string_view>
#include <sys/inotify.h>
#include <unistd.h>
#include <utility>

#include "edge/core/config_text.hpp"

namespace muster::edge {

StartWatch::StartWatch(std::filesystem::path directory)
    : directory_{std::move(directory)}, inotify_{::inotify_init1(IN_NONBLOCK | IN_CLOEXEC)} {}

bool StartWatch::consume_attempts() {
  if (!inotify_.valid()) return false;
  // Adding the watch again has no effect, unless the directory was replaced.
  (void)::inotify_add_watch(inotify_.get(), directory_.c_str(), IN_CLOSE_NOWRITE);
  bool attempted = false;
  std::array<char, 4096> buffer{};
  for (ssize_t size = 0; (size = ::read(inotify_.get(), buffer.data(), buffer.size())) > 0;) {
    for (std::size_t at = 0; at < static_cast<std::size_t>(size);) {
      inotify_event event{};
      std::memcpy(&event, buffer.data() + at, sizeof event);
      at += sizeof event;
      if (event.len > 0 && std::string_view{buffer.data() + at} == kBackendsDirectory)
        attempted = true;
      at += event.len;
    }
  }
  return attempted;
}

}  // namespace muster::edge
