#include "dev/load/dns_query.hpp"

#include <algorithm>

#include "dns/core/name.hpp"
#include "dns/core/octets.hpp"
#include "dns/core/query.hpp"
#include "dns/core/reply.hpp"
#include "dns/core/resolv_conf.hpp"

namespace muster::dev {

namespace {

constexpr std::size_t kMaxNameservers = 3;  // glibc's MAXNS

std::uint16_t type_of(Family family) {
  return family == Family::v4 ? dns::type::kA : dns::type::kAaaa;
}

}  // namespace

std::string dns_query(std::uint16_t id, std::string_view name, Family family) {
  const auto wanted = dns::Name::parse(name);
  if (!wanted || wanted->wire().size() == 1) return {};  // the root has no address
  const auto query = dns::make_query(*wanted, type_of(family), {.id = id, .udp_size = 0});
  return {reinterpret_cast<const char*>(query.data()), query.size()};
}

std::optional<DnsAnswer> parse_dns_answer(std::span<const std::uint8_t> packet, std::uint16_t id,
                                          Family family) {
  const auto message = std::as_bytes(packet);
  const auto shape = dns::walk_reply(message);
  if (!shape || shape->cut || shape->id != id || (shape->flags & dns::flag::kResponse) == 0) {
    return std::nullopt;
  }
  DnsAnswer out{.rcode = shape->rcode, .addresses = {}};
  for (std::size_t i = 0; i < shape->answers; ++i) {
    // Type and class stand before the TTL, size and data behind it (RFC 1035 §4.1.3).
    const std::size_t ttl = shape->ttl_offsets[i];
    const auto data = packet.subspan(ttl + 6, dns::at16(message, ttl + 4));
    const bool ours = dns::at16(message, ttl - 4) == type_of(family) &&
                      dns::at16(message, ttl - 2) == dns::kClassIn;
    if (!ours || data.size() != (family == Family::v4 ? 4U : 16U)) continue;
    IpAddress::V6 octets{};
    std::ranges::copy(data, octets.begin());
    out.addresses.push_back(family == Family::v6 ? IpAddress{octets}
                                                 : IpAddress{IpAddress::V4{octets[0], octets[1],
                                                                           octets[2], octets[3]}});
  }
  return out;
}

std::vector<IpAddress> nameservers(std::string_view text) {
  std::vector<IpAddress> out;
  for (const dns::Upstream& server : dns::parse_resolv_conf(text, {})) {
    if (out.size() < kMaxNameservers) out.push_back(server.endpoint.address);
  }
  if (out.empty()) out.push_back(*IpAddress::parse("127.0.0.1"));
  return out;
}

}  // namespace muster::dev
