#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "base/io/netlink.hpp"
#include "base/result.hpp"
#include "lb/io/kernel/driver.hpp"

namespace muster::lb {

/// The conntrack mark of an outside client's connection that this node first saw after its
/// handshake. A reset or silence then does not indicate a backend failure. The whole value is
/// compared, so that the mark bits of other programs never match.
inline constexpr std::uint32_t kMidStreamMark = 0x6d750000;

/// Hears of translated tcp connections that ended without one packet in answer: conntrack's notices
/// of entries that go. With SYN failover that is when the client repeats its SYN.
///
/// The kernel writes a notice of every flow's end while anybody listens, 1.5 µs each; a filter on
/// the socket lets only the unanswered ones through to us. What is lost in a flood is lost: there
/// are enough then.
class UnansweredWatch {
 public:
  /// Of the namespace of the calling thread, or `source`'s. Errors: what the kernel said; it may
  /// lack ctnetlink.
  static Result<UnansweredWatch> open(netlink::Source* source = nullptr);

  int fd() const noexcept { return socket_.fd(); }
  /// What there is. Bounded: what it leaves keeps fd() readable.
  std::vector<Unanswered> drain();

 private:
  static constexpr std::size_t kMaxDatagrams = 256;
  UnansweredWatch(netlink::Socket socket, std::optional<netlink::Socket> lookups)
      : socket_{std::move(socket)}, lookups_{std::move(lookups)} {}

  netlink::Socket socket_;
  std::optional<netlink::Socket> lookups_;  // only in the host's namespace
};

/// Sets `opened.unanswered`, or else `ejection_missing`. Fails only if the error is transient.
Result<void> watch_unanswered(OpenedDriver& opened, netlink::Source* source = nullptr);

/// Returns true if net.netfilter.nf_conntrack_events is 0 in the calling thread's namespace. The
/// kernel then reports only the flows for which a rule requests events.
bool are_conntrack_events_off();

}  // namespace muster::lb
