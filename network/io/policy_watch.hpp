#pragma once

#include <cstdint>
#include <utility>

#include "base/io/netlink.hpp"
#include "base/result.hpp"

namespace muster::network {

/// Monitors other processes' changes to the policy tables.
class PolicyWatch {
 public:
  /// `own_port` is the netlink port of the socket whose changes are ignored.
  static Result<PolicyWatch> open(std::uint32_t own_port);

  /// Becomes readable when drain() has notifications to read.
  int fd() const noexcept { return socket_.fd(); }

  /// In order of urgency.
  enum class Change : std::uint8_t {
    none,
    unknown,  // muster-cni has rebuilt a table, or notifications were lost
    foreign,  // a process other than muster-cni has changed a table
  };
  Change drain();

 private:
  PolicyWatch(netlink::Socket socket, std::uint32_t own_port)
      : socket_{std::move(socket)}, own_port_{own_port} {}
  Change classify(const netlink::Message& message);

  netlink::Socket socket_;
  std::uint32_t own_port_;
  // These describe the current transaction, whose last message identifies its process.
  bool changes_table_ = false;
  bool replaces_table_ = false;
};

}  // namespace muster::network
