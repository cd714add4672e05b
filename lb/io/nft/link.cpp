#include "lb/io/nft/link.hpp"

#include <algorithm>
#include <cerrno>
#include <iterator>
#include <sys/socket.h>
#include <vector>

#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>

#include "base/io/sysctl.hpp"
#include "lb/io/kernel/routes.hpp"
#include "lb/io/nft/elements.hpp"
#include "lb/io/nft/schema.hpp"

namespace muster::lb::nft {
namespace {

/// Bridged packets already pass the rules: br_netfilter is on.
bool bridges_call_us(Family family) {
  return is_sysctl_on(family == Family::v4 ? "/proc/sys/net/bridge/bridge-nf-call-iptables"
                                           : "/proc/sys/net/bridge/bridge-nf-call-ip6tables");
}

}  // namespace

Result<std::size_t> publish_bridges(
    netlink::Socket& nft, netlink::Socket& routes, Family family, std::string_view table,
    std::string_view ids, bool elsewhere,
    const std::function<Result<void>(netlink::Writer&)>& write_rules) {
  std::vector<std::uint32_t> wanted;
  if (elsewhere || !bridges_call_us(family)) {
    auto found = routes::bridges(routes);
    if (!found) return found.error();
    wanted = std::move(*found);
  }
  std::vector<std::uint32_t> there;
  const auto read = dump_set(nft, family, table, kBridgesSet, [&](const netlink::Message& message) {
    read_bridges(message, there);
  });
  if (!read) return read.error();
  std::sort(there.begin(), there.end());
  std::vector<std::uint32_t> added;
  std::vector<std::uint32_t> removed;
  std::set_difference(wanted.begin(), wanted.end(), there.begin(), there.end(),
                      std::back_inserter(added));
  std::set_difference(there.begin(), there.end(), wanted.begin(), wanted.end(),
                      std::back_inserter(removed));
  if (added.empty() && removed.empty()) return std::size_t{0};
  netlink::Writer out;
  begin_batch(out, nft.next_sequence());
  if (write_rules && !added.empty()) {
    if (const auto written = write_rules(out); !written) return written.error();
  }
  write_bridges(out, nft, table, family, ids, added, removed);
  const auto done = commit(nft, out);
  if (!done) return done.error();
  return added.size() + removed.size();
}

}  // namespace muster::lb::nft
