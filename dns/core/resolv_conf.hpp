#pragma once

#include <set>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "dns/core/upstream.hpp"

namespace muster::dns {

/// The `nameserver` lines of a resolv.conf(5), port 53, without those in `own` and without
/// duplicates. Lines that hold no address are skipped. The servers of lines that glibc
/// ignores, such as indented ones, come last.
std::vector<Upstream> parse_resolv_conf(std::string_view text, const std::vector<Endpoint>& own);

/// The name servers of a host that queries muster first.
struct FallbackSetup {
  std::set<IpAddress> own;
  std::set<IpAddress> fallbacks;
  bool empty() const noexcept { return fallbacks.empty(); }
};

/// Divides the `servers` of a resolv.conf by the addresses at which muster listens. The result is
/// empty unless muster is the first server, and another one follows.
FallbackSetup find_fallbacks(const std::vector<Upstream>& servers,
                             const std::vector<Endpoint>& listen);

}  // namespace muster::dns
