#include "host/notify.hpp"

#include <array>
#include <cstddef>
#include <cstdlib>
#include <cstring>
#include <string>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>
#include <vector>

#include <doctest/doctest.h>

namespace muster::host {
namespace {

constexpr std::size_t kMostAtOnce = 253;  // SCM_MAX_FD

struct Told {
  std::string text;  // empty: nothing was said
  std::size_t descriptors = 0;
};

// As a service manager hears it.
Told hear(const UniqueFd& manager) {
  std::array<char, 256> text{};
  alignas(cmsghdr) std::array<char, CMSG_SPACE(kMostAtOnce * sizeof(int))> control{};
  iovec place{text.data(), text.size()};
  msghdr message{};
  message.msg_iov = &place;
  message.msg_iovlen = 1;
  message.msg_control = control.data();
  message.msg_controllen = control.size();
  const ssize_t size = recvmsg(manager.get(), &message, MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
  Told out;
  if (size <= 0) return out;
  out.text.assign(text.data(), static_cast<std::size_t>(size));
  cmsghdr* const rights = CMSG_FIRSTHDR(&message);
  if (rights == nullptr) return out;
  out.descriptors = (rights->cmsg_len - CMSG_LEN(0)) / sizeof(int);
  for (std::size_t i = 0; i < out.descriptors; ++i) {
    int copy = -1;
    std::memcpy(&copy, CMSG_DATA(rights) + i * sizeof copy, sizeof copy);
    close(copy);
  }
  return out;
}

TEST_CASE("the service manager is given every socket to keep, however many there are") {
  const std::string name = "muster-test-notify-" + std::to_string(getpid());
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  std::memcpy(address.sun_path + 1, name.data(), name.size());  // the abstract namespace
  const UniqueFd manager{socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0)};
  const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + 1 + name.size());
  REQUIRE(bind(manager.get(), reinterpret_cast<const sockaddr*>(&address), size) == 0);
  setenv("NOTIFY_SOCKET", ("@" + name).c_str(), 1);

  keep_sockets(std::vector<int>(kMostAtOnce + 47, STDERR_FILENO));
  notify("READY=1");
  unsetenv("NOTIFY_SOCKET");

  for (const std::size_t count : {kMostAtOnce, std::size_t{47}}) {
    const Told told = hear(manager);
    CHECK(told.text == "FDSTORE=1\nFDNAME=dns");
    CHECK(told.descriptors == count);
  }
  const Told ready = hear(manager);
  CHECK(ready.text == "READY=1");
  CHECK(ready.descriptors == 0);
}

}  // namespace
}  // namespace muster::host
