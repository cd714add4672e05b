#include "lb/io/kernel/wake_table.hpp"

#include <array>
#include <netinet/in.h>
#include <vector>

#include <linux/netfilter.h>

#include "base/io/nft/owned_table.hpp"
#include "base/io/nft/table_names.hpp"
#include "base/io/nft/table_writer.hpp"

namespace muster::lb::wake_table {
namespace {

using muster::nft::kReg;
using muster::nft::octets_of;

constexpr const char* kConvertSet = "to_convert";  // the client's next ACK becomes a keepalive
constexpr const char* kResetSet = "to_reset";      // the client's segments are rejected
constexpr std::uint64_t kClientTimeoutMs = 1000;
constexpr std::uint64_t kResultLifetimeMs = 30'000;
constexpr std::uint32_t kMaxElements = 65'535;  // five times the SYNs of kResultLifetimeMs

/// At both priorities, a segment has the addresses that the client sees.
constexpr std::int32_t kBeforeConntrack = -300;
constexpr std::int32_t kAfterNat = 300;

// The TCP header (RFC 9293, section 3.1).
constexpr std::uint32_t kDestinationPortOffset = 2;
constexpr std::uint32_t kSequenceOffset = 4;
constexpr std::uint32_t kHeaderSizeOffset = 12;
constexpr std::uint32_t kFlagsOffset = 13;
constexpr std::uint32_t kChecksumOffset = 16;
constexpr std::uint32_t kMinHeaderWords = 5;
constexpr std::uint32_t kMaxHeaderWords = 15;
constexpr std::uint8_t kFin = 0x01;
constexpr std::uint8_t kSyn = 0x02;
constexpr std::uint8_t kRst = 0x04;
constexpr std::uint8_t kAck = 0x10;

/// Firewalls drop a segment that is more than a window behind.
constexpr std::uint32_t kMaxSequenceDecrement = 8192;

class WakeRules : private muster::nft::TableWriter {
 public:
  WakeRules(netlink::Writer& out, netlink::Socket& socket, Family family)
      : TableWriter{out, socket, muster::nft::kWakeTable, family} {}

  void write() {
    table("muster, keepalives and resets for the clients of ended tasks");
    add_sets();
    add_reset_chain();
    add_keepalive_chain();
    add_conversion_chain();
    hook("output", NF_INET_LOCAL_OUT, "filter", kBeforeConntrack);
    handle_own_segments();
    handle_client_segments("output");
    hook("prerouting", NF_INET_PRE_ROUTING, "filter", kBeforeConntrack);
    handle_client_segments("prerouting");
    hook("input", NF_INET_LOCAL_IN, "filter", kAfterNat);
    handle_server_segments("input");
    hook("postrouting", NF_INET_POST_ROUTING, "filter", kAfterNat);
    handle_server_segments("postrouting");
  }

 private:
  enum class Sender : std::uint8_t { client, server };

  void add_sets() {
    using muster::nft::concat;
    const muster::nft::SetShape endpoint = service_shape();
    const muster::nft::SetShape connection{
        concat(concat(endpoint.key_type, address_type()), muster::nft::kTypeService),
        2 * endpoint.key_size};
    for (const char* name : {kConvertSet, kResetSet}) {
      dynamic_set(name, connection, kClientTimeoutMs, kMaxElements);
    }
    for (const char* name : {kWatchedSet, kUnansweredSet, kAnsweredSet}) {
      dynamic_set(name, connection, kResultLifetimeMs, kMaxElements);
    }
  }

  void add_reset_chain() {
    chain("send_reset");
    tcp_rule("send_reset", [this] {  // a new connection from the same port
      match_flags(kSyn, kSyn);
      change_set(kResetSet, NFT_DYNSET_OP_DELETE, Sender::client);
      end(NF_ACCEPT);
    });
    tcp_rule("send_reset", [this] {
      match_flags(kRst, 0);
      reject(NFT_REJECT_TCP_RST, 0);
    });
  }

  /// A keepalive is an ACK with an old sequence number. nftables cannot subtract, so these rules
  /// clear the number's lowest set bit.
  void add_keepalive_chain() {
    chain("keepalive");
    tcp_rule("keepalive",
             [this] { change_set(kConvertSet, NFT_DYNSET_OP_DELETE, Sender::client); });
    for (std::uint32_t decrement = 1; decrement <= kMaxSequenceDecrement; decrement *= 2) {
      const std::uint32_t bit = htonl(decrement);
      tcp_rule("keepalive", [&] {
        match_bits(kSequenceOffset, octets_of(bit), octets_of(bit));
        flip_bits(kSequenceOffset, octets_of(bit));
        change_set(kUnansweredSet, NFT_DYNSET_OP_UPDATE, Sender::client);
        end(NF_ACCEPT);
      });
    }
  }

  /// Selects the segments without data. Another sequence number would corrupt any data.
  void add_conversion_chain() {
    constexpr std::uint8_t kHeaderSizeMask = 0xF0;
    const std::uint32_t ip_header_size = v4_ ? 20 : 40;
    chain("convert");
    for (std::uint32_t words = kMinHeaderWords; words <= kMaxHeaderWords; ++words) {
      const std::uint32_t length = ip_header_size + 4 * words;
      const auto header_size = static_cast<std::uint8_t>(words << 4);
      tcp_rule("convert", [&] {
        meta_load(NFT_META_LEN, kReg);
        compare(NFT_CMP_EQ, octets_of(length));
        match_bits(kHeaderSizeOffset, {&kHeaderSizeMask, 1}, {&header_size, 1});
        jump(NFT_GOTO, "keepalive");
      });
    }
  }

  void handle_own_segments() {
    const auto record_syn = [this](std::uint32_t priority, const std::vector<const char*>& sets) {
      tcp_rule("output", [&] {
        meta_load(NFT_META_PRIORITY, kReg);
        compare(NFT_CMP_EQ, octets_of(priority));
        match_flags(kSyn, kSyn);
        flip_bits(kDestinationPortOffset, std::array<std::uint8_t, 2>{0, kPortBit});
        for (const char* name : sets) change_set(name, NFT_DYNSET_OP_UPDATE, Sender::server);
        bypass_conntrack_and_policy();
      });
    };
    record_syn(kKeepalivePriority, {kWatchedSet, kConvertSet});
    record_syn(kResetPriority, {kResetSet});
    tcp_rule("output", [this] {  // the response of the chain send_reset
      match_flags(kRst, kRst);
      match_set(kResetSet, Sender::server);
      bypass_conntrack_and_policy();
    });
  }

  void handle_client_segments(const char* name) {
    tcp_rule(name, [this] {
      match_set(kResetSet, Sender::client);
      jump(NFT_GOTO, "send_reset");
    });
    tcp_rule(name, [this] {
      match_set(kConvertSet, Sender::client);
      match_flags(kFin | kSyn | kRst | kAck, kAck);
      jump(NFT_GOTO, "convert");
    });
    // NAT inside a container refuses the SYN, although the connection behind it works. Conntrack
    // must not see that reset, which has the sequence number 0.
    tcp_rule(name, [this] {
      match_flags(kRst, kRst);
      match_set(kConvertSet, Sender::client);
      payload(NFT_PAYLOAD_TRANSPORT_HEADER, kSequenceOffset, 4, kReg);
      compare(NFT_CMP_EQ, std::array<std::uint8_t, 4>{});
      end(NF_DROP);
    });
  }

  void handle_server_segments(const char* name) {
    tcp_rule(name, [this] {
      match_flags(kSyn, 0);
      match_set(kWatchedSet, Sender::server);
      change_set(kUnansweredSet, NFT_DYNSET_OP_DELETE, Sender::server);
      match_flags(kRst, 0);
      change_set(kAnsweredSet, NFT_DYNSET_OP_UPDATE, Sender::server);
    });
  }

  template <class Fill>
  void tcp_rule(const char* name, Fill fill) {
    rule(name, [&] {
      match_protocol(Protocol::tcp);
      fill();
    });
  }

  void load_key(Sender sender) {
    const auto load_endpoint = [this](bool is_source, std::uint32_t to) {
      is_source ? load_source(to) : load_destination(to);
      payload(NFT_PAYLOAD_TRANSPORT_HEADER, is_source ? 0 : kDestinationPortOffset, 2,
              to + address_size() / 4);
    };
    load_endpoint(sender == Sender::client, kReg);
    load_endpoint(sender == Sender::server, after_address() + 1);
  }

  void match_set(const char* name, Sender sender) {
    load_key(sender);
    must_be_in(name);
  }

  void change_set(const char* name, std::uint32_t operation, Sender sender) {
    load_key(sender);
    dynset(name, operation);
  }

  void match_bits(std::uint32_t offset, netlink::Bytes bits, netlink::Bytes value) {
    payload(NFT_PAYLOAD_TRANSPORT_HEADER, offset, static_cast<std::uint32_t>(bits.size()), kReg);
    mask(bits);
    compare(NFT_CMP_EQ, value);
  }

  void match_flags(std::uint8_t flags, std::uint8_t value) {
    match_bits(kFlagsOffset, {&flags, 1}, {&value, 1});
  }

  /// Inverts bits of the TCP header, and updates its checksum.
  void flip_bits(std::uint32_t offset, netlink::Bytes bits) {
    const auto size = static_cast<std::uint32_t>(bits.size());
    payload(NFT_PAYLOAD_TRANSPORT_HEADER, offset, size, kReg);
    bitwise(std::vector<std::uint8_t>(size, 0xFF), bits);
    expression("payload", [&] {
      out_.u32_be(NFTA_PAYLOAD_SREG, kReg);
      out_.u32_be(NFTA_PAYLOAD_BASE, NFT_PAYLOAD_TRANSPORT_HEADER);
      out_.u32_be(NFTA_PAYLOAD_OFFSET, offset);
      out_.u32_be(NFTA_PAYLOAD_LEN, size);
      out_.u32_be(NFTA_PAYLOAD_CSUM_TYPE, NFT_PAYLOAD_CSUM_INET);
      out_.u32_be(NFTA_PAYLOAD_CSUM_OFFSET, kChecksumOffset);
    });
  }

  void bypass_conntrack_and_policy() {
    expression("notrack", [] {});
    expression("immediate", [this] {
      out_.u32_be(NFTA_IMMEDIATE_DREG, kReg);
      data(NFTA_IMMEDIATE_DATA, kWakePriority);
    });
    set_priority();
    end(NF_ACCEPT);
  }
};

}  // namespace

Result<void> install(netlink::Socket& socket, Family family) {
  muster::nft::TableSpec spec{muster::nft::kWakeTable, family};
  spec.structure = [&](netlink::Writer& out) { WakeRules{out, socket, family}.write(); };
  if (const auto done = muster::nft::reconcile_table(socket, spec); !done) return done.error();
  return {};
}

}  // namespace muster::lb::wake_table
