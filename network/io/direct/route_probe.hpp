#pragma once

#include <cstdint>
#include <optional>

#include "base/endpoint.hpp"
#include "base/io/unique_fd.hpp"

namespace muster::network {

/// Tests whether packets reach another node through a given interface, even if another route has a
/// better metric. The packets go to a closed UDP port, so the node's kernel responds with an ICMP
/// error, which may return by any path. No call blocks.
class RouteProbe {
 public:
  /// `from` and `to` are the nodes' overlay addresses, and `device` is an interface index.
  RouteProbe(const IpAddress& from, const IpAddress& to, std::uint32_t device);

  /// Sends an unfragmented packet of `size` bytes, including headers. Returns 0 or errno.
  int send(std::uint32_t size) const;

  struct Response {
    int error = 0;                  // the errno value for the ICMP error
    bool from_destination = false;  // otherwise a router or this node sent it
  };
  /// Returns the next response that has arrived, if any.
  std::optional<Response> receive() const;

 private:
  UniqueFd fd_;
  IpAddress from_;
  IpAddress to_;
  std::uint32_t device_;
};

}  // namespace muster::network
