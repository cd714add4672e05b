#pragma once

#include <cstdint>
#include <vector>

#include "lb/core/calls.hpp"
#include "lb/io/calls/owners.hpp"

namespace muster::lb {

/// Reads this node's part of the service map from the kernel, on demand. Not thread-safe.
class CallReader {
 public:
  /// Blocks for a few milliseconds, or about 60 ms longer if host processes have short connections.
  std::vector<Call> read(const AddressBook& book);
  /// Returns the number of connections that the last read omitted because of size limits.
  std::uint64_t omitted() const noexcept { return omitted_; }

 private:
  struct Sockets;
  void scan_sockets(const AddressBook& book, Sockets& sockets);

  OwnerFinder owners_;
  HostCallers host_;
  std::uint64_t omitted_ = 0;
};

}  // namespace muster::lb
