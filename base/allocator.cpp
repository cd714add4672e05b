#include <cstdlib>
#include <cstring>
#include <jemalloc/jemalloc.h>

/// What jemalloc reads before anything is allocated; MALLOC_CONF in the environment goes before it.
///
/// One arena: threads have caches of their own before it, and more arenas would each keep what
/// somebody once needed. What is free goes back to the system within a second or so, by a thread
/// of jemalloc's own. A large free piece is not cut up for a small one. Large pages where the
/// process allows them: base/io/small_pages.cpp. Threads cache only blocks of up to 2 KB, because
/// an idle thread never empties its cache. See docs/adr/001 and jemalloc(3), "TUNING".
extern "C" {
extern const char* malloc_conf;
const char* malloc_conf =
    "narenas:1,dirty_decay_ms:1000,muzzy_decay_ms:0,thp:always,lg_extent_max_active_fit:3,"
    "lg_tcache_max:11";
}

namespace {

/// jemalloc would start it with the first allocation. In a static program that is before the C
/// library knows that stacks need not be executable, and where none may be the thread would not
/// come.
[[gnu::constructor]] void start_background_thread() {
  const char* const given = std::getenv("MALLOC_CONF");
  if (given != nullptr && std::strstr(given, "background_thread") != nullptr) return;
  bool on = true;
  ::mallctl("background_thread", nullptr, nullptr, &on, sizeof on);
}

}  // namespace
