#include "host/only_one.hpp"

#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <boost/system/errc.hpp>
#include <doctest/doctest.h>
#include <linux/capability.h>

#include "tests/support/skip.hpp"

namespace muster::host {
namespace {

std::string own_name(const char* what) {
  return std::string{"muster-test-"} + what + std::to_string(::getpid());
}

bool has_net_admin() {
  __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
  __user_cap_data_struct sets[2]{};
  return ::syscall(SYS_capget, &header, sets) == 0 &&
         (sets[0].permitted & (1U << CAP_NET_ADMIN)) != 0;
}

TEST_CASE("only one can have the name, and the next one once it has gone") {
  const std::string name = own_name("only");
  {
    const auto first = OnlyOne::acquire(name);
    REQUIRE(first.has_value());
    CHECK(first->taken());
    for (int again = 0; again < 3; ++again) {
      const auto second = OnlyOne::acquire(name);
      REQUIRE_FALSE(second.has_value());
      CHECK(second.error() == boost::system::errc::address_in_use);
    }
  }
  CHECK(OnlyOne::acquire(name)->taken());
}

/// A process of another user that holds a name, until it goes out of scope. `set_up` runs in it
/// first, as root, and says whether it could.
class Holder {
 public:
  Holder(const std::string& name, bool (*set_up)()) {
    REQUIRE(::pipe(ready_) == 0);
    REQUIRE(::pipe(end_) == 0);
    child_ = ::fork();
    if (child_ != 0) return;
    ::close(end_[1]);
    char octet = 's';
    if (set_up()) {
      const auto held = OnlyOne::acquire(name);
      octet = held && held->taken() ? 'y' : 'n';
      if (::write(ready_[1], &octet, 1) == 1) (void)!::read(end_[0], &octet, 1);
    } else {
      (void)!::write(ready_[1], &octet, 1);
    }
    ::_exit(0);
  }
  Holder(const Holder&) = delete;
  Holder& operator=(const Holder&) = delete;
  ~Holder() {
    for (const int fd : {ready_[0], ready_[1], end_[0], end_[1]}) ::close(fd);
    ::waitpid(child_, nullptr, 0);
  }
  /// 'y': it has the name; 's': it could not become what it was to be.
  char state() const {
    char octet = 0;
    return ::read(ready_[0], &octet, 1) == 1 ? octet : '-';
  }

 private:
  int ready_[2] = {-1, -1};
  int end_[2] = {-1, -1};
  int child_ = -1;
};

TEST_CASE("a name that some other user has taken keeps nobody from serving") {
  if (::geteuid() != 0) return muster::testing::skip("needs root to switch users");
  const std::string name = own_name("other");
  const Holder holder{name, [] { return ::setuid(65534) == 0; }};
  REQUIRE(holder.state() == 'y');
  const auto mine = OnlyOne::acquire(name);
  REQUIRE(mine.has_value());
  CHECK_FALSE(mine->taken());
}

TEST_CASE("a daemon of another user that may balance is another daemon") {
  if (::geteuid() != 0 || !has_net_admin()) {
    return muster::testing::skip("needs root with CAP_NET_ADMIN");
  }
  const std::string name = own_name("packaged");
  // As the unit starts it: a user of its own, with CAP_NET_ADMIN.
  const Holder holder{name, [] {
                        __user_cap_header_struct head{_LINUX_CAPABILITY_VERSION_3, 0};
                        __user_cap_data_struct sets[2]{};
                        sets[0].effective = sets[0].permitted = 1U << CAP_NET_ADMIN;
                        return ::prctl(PR_SET_KEEPCAPS, 1, 0, 0, 0) == 0 && ::setuid(65534) == 0 &&
                               ::syscall(SYS_capset, &head, sets) == 0;
                      }};
  REQUIRE(holder.state() == 'y');
  const auto mine = OnlyOne::acquire(name);
  REQUIRE_FALSE(mine.has_value());
  CHECK(mine.error() == boost::system::errc::address_in_use);
}

TEST_CASE("a second daemon stays out however often it is started") {
  const std::string name = own_name("often");
  const auto first = OnlyOne::acquire(name);
  REQUIRE(first->taken());
  std::size_t kept_out = 0;
  constexpr std::size_t kStarts = 10'000;  // more than any queue holds (net.core.somaxconn)
  for (std::size_t i = 0; i < kStarts; ++i) {
    if (i % 100 == 0) first->dismiss();
    kept_out += OnlyOne::acquire(name).has_value() ? 0U : 1U;
  }
  CHECK(kept_out == kStarts);
}

}  // namespace
}  // namespace muster::host
