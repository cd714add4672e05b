#pragma once

#include <string>

#include "base/io/unique_fd.hpp"
#include "base/result.hpp"

namespace muster::host {

/// That no other muster balances in this network namespace: two would undo each other's rules for
/// ever. It is the listening on an abstract unix socket, which belongs to the namespace, leaves
/// nothing behind and ends with the process.
class OnlyOne {
 public:
  /// Errors: address_in_use, where another one is there, whoever runs it: refuse to start. Any user
  /// can take the name, so a holder who may not balance (CAP_NET_ADMIN) proves nothing, and is no
  /// error; nor is a kernel without such sockets. `name`: of the socket.
  static Result<OnlyOne> acquire(const std::string& name = "muster-balances-here");
  /// Hangs up on daemons that have asked who is here. To be called now and then: from a full
  /// queue nobody learns that, and a daemon that is started again and again would get in at last.
  void dismiss() const noexcept;
  /// False: it was not to be had, for a reason that is none not to serve.
  bool taken() const noexcept { return fd_.valid(); }

 private:
  explicit OnlyOne(int fd) noexcept : fd_{fd} {}
  UniqueFd fd_;
};

}  // namespace muster::host
