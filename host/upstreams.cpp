#include "host/upstreams.hpp"

#include <algorithm>
#include <system_error>

#include "dns/io/server.hpp"

namespace muster::host {
namespace {

// Where systemd-resolved answers the machine's own programs; systemd-resolved.service(8).
constexpr IpAddress kResolved{IpAddress::V4{127, 0, 0, 53}};
constexpr IpAddress kResolvedProxy{IpAddress::V4{127, 0, 0, 54}};

}  // namespace

SystemUpstreams system_upstreams(const std::vector<Endpoint>& own,
                                 const std::filesystem::path& root) {
  SystemUpstreams out;
  out.servers = dns::name_servers((root / "etc/resolv.conf").string(), own);
  // systemd-resolved must not be asked: where muster is one of its servers it would join ours to
  // the question that it waits for us to answer, and both would wait until one gives up.
  const auto others =
      std::stable_partition(out.servers.begin(), out.servers.end(), [](const dns::Upstream& at) {
        return at.endpoint.address != kResolved && at.endpoint.address != kResolvedProxy;
      });
  const std::vector<dns::Upstream> resolved{others, out.servers.end()};
  out.servers.erase(others, out.servers.end());
  if (!out.servers.empty()) return out;
  const std::filesystem::path behind = root / "run/systemd/resolve/resolv.conf";
  std::error_code ignored;
  const bool visible = std::filesystem::exists(behind, ignored);
  // A container may see no more of the node's systemd-resolved than its address.
  out.servers = visible ? dns::name_servers(behind.string(), own) : resolved;
  if (out.servers.empty()) {
    out.problem = (visible ? behind : root / "etc/resolv.conf").string() +
                  " lists no name server other than muster, so queries for external names are "
                  "refused; set dns.upstreams";
  }
  return out;
}

}  // namespace muster::host
