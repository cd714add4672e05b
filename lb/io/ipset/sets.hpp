#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/endpoint.hpp"
#include "base/io/netlink.hpp"
#include "base/result.hpp"

/// Reads ipsets from the kernel (linux/netfilter/ipset/ip_set.h). Only muster-ipset changes them.
namespace muster::lb::ipset {

/// A set element, with the fields that muster's set types use.
struct Element {
  std::optional<IpAddress> first;
  std::optional<IpAddress> second;
  std::uint8_t length = 0;  // the prefix length of `first`, or 0 for a single address
  std::optional<Protocol> protocol;
  std::optional<Port> port;
  std::string_view interface;  // valid only during the callback
};

/// Calls `each` for every element of `set`. A missing set counts as empty. Fails with EINVAL if the
/// kernel does not support ipsets.
Result<void> each_element(netlink::Socket& socket, std::string_view set,
                          const std::function<void(const Element&)>& each);

struct Header {
  std::uint32_t references = 0;           // the number of rules that use the set
  std::optional<std::uint32_t> elements;  // not reported before Linux 4.10
};
/// Returns the headers of muster's sets, by name.
Result<std::map<std::string, Header>> headers(netlink::Socket& socket);

}  // namespace muster::lb::ipset
