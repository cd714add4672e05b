#include "base/io/random.hpp"

#include <cerrno>
#include <fstream>
#include <sys/random.h>

#include "base/assert.hpp"

namespace muster {

void fill_random(void* out, std::size_t size) {
  const ssize_t got = ::getrandom(out, size, 0);
  if (got >= 0 && static_cast<std::size_t>(got) == size) return;
  MUSTER_ASSERT(got < 0 && errno == ENOSYS);  // reads of up to 256 bytes are never partial
  // Linux before 3.17.
  std::ifstream device{"/dev/urandom", std::ios::binary};
  device.read(static_cast<char*>(out), static_cast<std::streamsize>(size));
  MUSTER_ASSERT(device.good());
}

}  // namespace muster
