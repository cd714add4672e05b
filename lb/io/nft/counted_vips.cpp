#include "lb/io/nft/counted_vips.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <netinet/in.h>  // must precede the kernel's headers
#include <netinet/tcp.h>
#include <variant>
#include <vector>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_tables.h>

#include "lb/io/nft/elements.hpp"
#include "lb/io/nft/link.hpp"
#include "lb/io/nft/schema_parts.hpp"
#include "lb/io/nft/slot_reader.hpp"

namespace muster::lb::nft {
namespace {

constexpr const char* kCountedVipsSet = "counted_vips";
constexpr const char* kAttemptsSet = "connection_attempts";
constexpr const char* kOpenSet = "open_connections";
constexpr const char* kCountChain = "count_connections";
constexpr const char* kCountPreroutingChain = "count_prerouting";
constexpr const char* kCountOutputChain = "count_output";

/// After conntrack (-200), and before DNAT replaces the VIP in a SYN.
constexpr std::int32_t kCountPriority = -120;
/// After this time without connections, a VIP returns to equal weights.
constexpr std::uint64_t kAttemptsMilliseconds = 60'000;
/// Removes the connections that end without a packet.
constexpr std::uint64_t kOpenMilliseconds = 3'600'000;

class CountingWriter : private FlowWriter {
 public:
  CountingWriter(netlink::Writer& out, netlink::Socket& socket, const SchemaOptions& options)
      : FlowWriter{out, socket, options} {}

  void create() {
    const SetShape service = service_shape();
    set(kCountedVipsSet, service);
    dynamic_set(kAttemptsSet, service, kAttemptsMilliseconds, kMaxCountedElements);
    dynamic_set(kOpenSet,
                {.key_type = concat(concat(concat(service.key_type, address_type()), kTypeService),
                                    kTypeService),
                 .key_size = 2 * service.key_size + 4},
                kOpenMilliseconds, kMaxCountedElements);
    counting_chain();
    counting_hook(kCountPreroutingChain, NF_INET_PRE_ROUTING);
    counting_hook(kCountOutputChain, NF_INET_LOCAL_OUT);
  }

  void remove() {
    for (const char* name : {kCountPreroutingChain, kCountOutputChain, kCountChain}) {
      write_flush(out_, socket_, options_.table, options_.family, name);
      remove_object(NFT_MSG_DELCHAIN, NFTA_CHAIN_NAME, name);
    }
    for (const char* name : {kCountedVipsSet, kAttemptsSet, kOpenSet}) {
      remove_object(NFT_MSG_DELSET, NFTA_SET_NAME, name);
    }
  }

 private:
  void remove_object(std::uint16_t message, std::uint16_t name_attribute, std::string_view name) {
    begin(out_, message, 0, socket_.next_sequence(), family_);
    out_.text(NFTA_TABLE_NAME, name_);  // attribute 1 in all messages
    out_.text(name_attribute, name);
    out_.end();
  }

  /// Every packet reaches this match. It loads four bytes, because the kernel evaluates only a mask
  /// of that size inline. The bits must be adjacent: nft 1.1.3 lists any other mask of raw bytes
  /// wrongly, and then cannot load the ruleset that it has saved.
  void match_syn_fin_or_reset() {
    constexpr std::uint32_t kFlagsWordOffset = 12;
    payload(NFT_PAYLOAD_TRANSPORT_HEADER, kFlagsWordOffset, 4, kReg);
    mask(std::array<std::uint8_t, 4>{0, TH_SYN | TH_FIN | TH_RST, 0, 0});
    compare(NFT_CMP_NEQ, std::array<std::uint8_t, 4>{});
    match_protocol(Protocol::tcp);
  }

  /// The protocol comes first, so that nft lists the byte as `tcp flags`.
  void match_flags(std::uint8_t flags, std::uint32_t operation, std::uint8_t value) {
    constexpr std::uint32_t kFlagsOffset = 13;
    match_protocol(Protocol::tcp);
    payload(NFT_PAYLOAD_TRANSPORT_HEADER, kFlagsOffset, 1, kReg);
    mask({&flags, 1});
    compare(operation, {&value, 1});
  }

  /// Loads the VIP, the backend and the client's port. A key has at most five fields, so two
  /// clients with the same port count once. In return, the reuse of a port removes a stale element.
  void load_connection() {
    const std::uint32_t endpoint_registers = address_size() / 4 + 1;
    load_original_service(Protocol::tcp);
    load_reply_source(kReg + endpoint_registers);
    original(NFT_CT_PROTO_SRC, kReg + 2 * endpoint_registers);
  }

  /// No rule has a verdict, so a full set drops no packet.
  void counting_chain() {
    chain(kCountChain);
    rule(kCountChain, [this] {
      match_flags(TH_SYN | TH_ACK, NFT_CMP_EQ, TH_SYN);
      load_service(Protocol::tcp);
      must_be_in(kCountedVipsSet);
      count_in(kAttemptsSet);
    });
    rule(kCountChain, [this] {
      match_flags(TH_SYN | TH_ACK, NFT_CMP_EQ, TH_SYN | TH_ACK);
      load_connection();
      must_be_in(kCountedVipsSet);
      dynset(kOpenSet, NFT_DYNSET_OP_UPDATE);
    });
    rule(kCountChain, [this] {
      match_flags(TH_FIN | TH_RST, NFT_CMP_NEQ, 0);
      match_conntrack(NFT_CT_STATUS, IPS_DST_NAT);
      load_connection();
      dynset(kOpenSet, NFT_DYNSET_OP_DELETE);
    });
  }

  void counting_hook(std::string_view name, std::uint32_t number) {
    hook(name, number, "filter", kCountPriority);
    rule(name, [this] {
      match_syn_fin_or_reset();
      jump(NFT_GOTO, kCountChain);
    });
  }
};

void read_attempts(netlink::Bytes element, Family family, ConnectionSamples& samples) {
  netlink::Bytes key = data_of(element, NFTA_SET_ELEM_KEY);
  if (const auto vip = read_endpoint(key, family)) {
    samples[{Protocol::tcp, *vip}].attempts = packets_of(element);
  }
}

void read_open_connection(netlink::Bytes element, Family family, ConnectionSamples& samples) {
  netlink::Bytes key = data_of(element, NFTA_SET_ELEM_KEY);
  const auto vip = read_endpoint(key, family);
  const auto backend = read_endpoint(key, family);
  const auto remaining = netlink::find(element, NFTA_SET_ELEM_EXPIRATION).u64_be();
  if (!vip || !backend || !remaining) return;
  const std::uint64_t age_ms = kOpenMilliseconds - std::min(*remaining, kOpenMilliseconds);
  samples[{Protocol::tcp, *vip}].ages_seconds[*backend].push_back(
      static_cast<std::uint16_t>(age_ms / 1000));
}

}  // namespace

void write_counting_rules(netlink::Writer& out, netlink::Socket& socket,
                          const SchemaOptions& options) {
  CountingWriter{out, socket, options}.create();
}

bool has_counting_rules(netlink::Socket& socket, const SchemaOptions& options) {
  return check_set_exists(socket, options.family, options.table, kCountedVipsSet).has_value();
}

Result<void> read_counted_vips(netlink::Socket& socket, const SchemaOptions& options,
                               KernelState& state) {
  std::set<Vip> vips;
  const auto done = dump_set(
      socket, options.family, options.table, kCountedVipsSet,
      [&](const auto& message) { read_vips(message, options.family, Protocol::tcp, vips); });
  if (!done) return done.error().value() == ENOENT ? Result<void>{} : done;
  for (const Vip& vip : vips) {
    const auto applied = state.vips.find(vip);
    if (applied == state.vips.end()) continue;
    std::optional<Selector>& selector = applied->second.selector;
    if (selector && selector->policy == Policy::random)
      selector->policy = Policy::least_connections;
  }
  state.counted_vips[options.family] = std::move(vips);
  return {};
}

Result<ConnectionSamples> sample_connections(netlink::Socket& socket, std::string_view table) {
  ConnectionSamples samples;
  for (const Family family : kFamilies) {
    const auto read_set = [&](const char* set, auto read_element) {
      return dump_set(socket, family, table, set, [&](const netlink::Message& message) {
        each_element(message, [&](netlink::Bytes one) { read_element(one, family, samples); });
      });
    };
    auto done = read_set(kAttemptsSet, read_attempts);
    if (done) done = read_set(kOpenSet, read_open_connection);
    if (!done && done.error().value() != ENOENT) return done.error();
  }
  return samples;
}

CountedVipsChange::CountedVipsChange(const CountedVips& before, Family family,
                                     std::span<const Command> commands)
    : family_{family}, had_rules_{before.contains(family)} {
  const auto set_policy = [&](const Vip& vip, Policy policy) {
    if (vip.endpoint.address.family() != family) return;
    const bool was_counted = had_rules_ && before.at(family).contains(vip);
    if (was_counted != (policy == Policy::least_connections)) {
      (was_counted ? removed_ : added_).insert(vip);
    }
  };
  for (const Command& command : commands) {
    if (const auto* put = std::get_if<PutSelector>(&command)) {
      set_policy(put->vip, put->selector.policy);
    } else if (const auto* replace = std::get_if<ReplaceSelector>(&command)) {
      set_policy(replace->vip, replace->selector.policy);
    } else if (const auto* drop = std::get_if<DropSelector>(&command)) {
      set_policy(drop->vip, Policy::random);
    }
  }
  needs_rules_ = !added_.empty() || (had_rules_ && before.at(family).size() > removed_.size());
}

void CountedVipsChange::write(netlink::Writer& out, netlink::Socket& socket,
                              const SchemaOptions& options) const {
  if (!needs_rules_) {
    if (had_rules_) CountingWriter{out, socket, options}.remove();
    return;
  }
  if (!had_rules_) write_counting_rules(out, socket, options);
  for (const bool is_removal : {true, false}) {
    std::vector<Element> elements;
    for (const Vip& vip : is_removal ? removed_ : added_) {
      elements.push_back({Fields{}.endpoint(vip.endpoint), std::nullopt});
    }
    write_elements(out, socket, {options.table, family_, kCountedVipsSet}, is_removal, elements);
  }
}

void CountedVipsChange::apply_to(CountedVips& counted) const {
  if (!needs_rules_) {
    counted.erase(family_);
    return;
  }
  std::set<Vip>& vips = counted[family_];
  vips.insert(added_.begin(), added_.end());
  for (const Vip& vip : removed_) vips.erase(vip);
}

}  // namespace muster::lb::nft
