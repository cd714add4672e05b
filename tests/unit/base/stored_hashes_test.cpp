// Pins the hashes that are saved, sent to other nodes or left in the kernel. A new value would
// break a rolling upgrade.

#include <cstdint>
#include <cstring>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include <doctest/doctest.h>

#include "base/io/nft/table_writer.hpp"
#include "base/vxlan.hpp"
#include "cluster/core/records.hpp"
#include "gossip/core/types.hpp"
#include "lb/core/slots.hpp"

namespace muster {
namespace {

/// The bytes above 0x7F reveal a sign extension.
constexpr std::string_view kSample = "web.\xC3\xA9\xFF";

struct RuleWriter : nft::TableWriter {
  using TableWriter::TableWriter;
  void write_rule() {
    rule("chain", [this] { expression(kSample, [] {}); });
  }
};

TEST_CASE("the hash of records and saved state is stable") {
  CHECK(cluster::content_hash(std::as_bytes(std::span{kSample})) == 0xF8D0AF797D63E152);
}

TEST_CASE("the hashes in gossip messages are stable") {
  CHECK(gossip::hash_text(kSample) == 0x6559894CF05DCB5B);
  CHECK(gossip::hash_text(kSample, 0x0123456789ABCDEF) == 0x2719CE43FEE00892);
}

TEST_CASE("the tunnel MAC address of an IPv6 node is stable") {
  const vxlan::Mac mac = vxlan::tunnel_mac(*IpAddress::parse("fd01::ff:1"));
  CHECK(mac == vxlan::Mac{0x06, 0x9C, 0xCE, 0x54, 0x07, 0xAB});
}

TEST_CASE("the slots of hash balancing are stable") {
  const std::vector<Backend> backends{{{*IpAddress::parse("10.0.0.1"), *Port::from(80)}},
                                      {{*IpAddress::parse("10.0.0.200"), *Port::from(31999)}}};
  const lb::Slots slots = lb::stable_slots(backends);
  std::string owners;
  for (const Endpoint& slot : std::span{slots}.first(48)) {
    owners += slot == backends[0].endpoint ? 'a' : 'b';
  }
  CHECK(owners == "baaaabbaabbbaaaaabbaabbabaaabbbabbaabaaabbbabaab");
}

TEST_CASE("the digest of an nftables rule is stable") {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);  // only provides sequence numbers
  REQUIRE(socket.has_value());
  netlink::Writer out;
  RuleWriter{out, *socket, "table", Family::v4}.write_rule();
  std::uint32_t digest = 0;
  std::memcpy(&digest, out.bytes().last(6).data(), sizeof digest);  // before 2 bytes of padding
  CHECK(digest == 0xA6A960C4);
}

}  // namespace
}  // namespace muster
