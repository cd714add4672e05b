#include "base/io/capabilities.hpp"

#include <array>
#include <sys/syscall.h>
#include <unistd.h>

#include <linux/capability.h>

namespace muster {

bool has_namespace_capabilities() {
  constexpr unsigned kRequired = (1U << CAP_SYS_ADMIN) | (1U << CAP_NET_ADMIN);
  __user_cap_header_struct header{.version = _LINUX_CAPABILITY_VERSION_3, .pid = 0};
  std::array<__user_cap_data_struct, _LINUX_CAPABILITY_U32S_3> sets{};
  return ::syscall(SYS_capget, &header, sets.data()) == 0 &&
         (sets[0].effective & kRequired) == kRequired;
}

}  // namespace muster
