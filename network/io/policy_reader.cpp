#include "network/io/policy_reader.hpp"

#include <cerrno>
#include <functional>
#include <netinet/in.h>

#include "base/io/nft/fields.hpp"
#include "base/io/nft/tables.hpp"
#include "network/io/policy_schema.hpp"
#include "network/io/policy_table.hpp"

namespace muster::network {
namespace {

/// Calls `each` with the attributes of the table's chains, rules, sets or objects. Attribute 1 is
/// the table's name in all of these messages.
Result<void> dump_policy_objects(netlink::Socket& socket, Family family, std::uint16_t request,
                                 std::string_view chain,
                                 const std::function<void(netlink::Bytes)>& each) {
  netlink::Writer out;
  nft::begin(out, request, NLM_F_DUMP, socket.next_sequence(), nft::nf_family(family));
  out.text(NFTA_TABLE_NAME, kPolicyTable);
  if (!chain.empty()) out.text(NFTA_RULE_CHAIN, chain);
  out.end();
  const auto done = socket.request(out.bytes(), [&each](const netlink::Message& message) {
    const netlink::Bytes attributes = message.attributes(sizeof(nfgenmsg));
    if (netlink::find(attributes, NFTA_TABLE_NAME).text() == kPolicyTable) each(attributes);
  });
  // EINTR means that some table changed during the dump, which is normal on a busy node.
  if (!done && done.error().value() != EINTR && done.error().value() != ENOENT) return done;
  return {};
}

Result<void> dump_policy_set(netlink::Socket& socket, Family family, std::string_view set,
                             const std::function<void(netlink::Bytes)>& each) {
  return nft::dump_set(socket, family, kPolicyTable, set, [&each](const netlink::Message& message) {
    nft::each_element(message, each);
  });
}

Result<void> read_policy_set(netlink::Socket& socket, Family family, const std::string& name,
                             PolicyContents& contents) {
  const bool is_map = name == policy_schema::kContainers;
  std::set<IpAddress>* const members = is_map ? nullptr : &contents.sets[name];
  return dump_policy_set(socket, family, name, [&](netlink::Bytes element) {
    netlink::Bytes key = nft::data_of(element, NFTA_SET_ELEM_KEY);
    const auto address = nft::read_address(key, family);
    if (!address) return;
    if (members != nullptr) {
      members->insert(*address);
      return;
    }
    const auto verdict =
        netlink::find(netlink::find(element, NFTA_SET_ELEM_DATA).value, NFTA_DATA_VERDICT);
    contents.containers.emplace(*address, netlink::find(verdict.value, NFTA_VERDICT_CHAIN).text());
  });
}

std::uint64_t packets_of(netlink::Bytes counter) {
  return netlink::find(counter, NFTA_COUNTER_PACKETS).u64_be().value_or(0);
}

}  // namespace

Result<PolicyContents> read_policy_contents(netlink::Socket& socket, Family family) {
  PolicyContents contents;
  std::vector<std::string> sets;
  auto done = dump_policy_objects(socket, family, NFT_MSG_GETSET, {}, [&](netlink::Bytes set) {
    sets.emplace_back(netlink::find(set, NFTA_SET_NAME).text());
  });
  if (!done) return done.error();
  for (const std::string& name : sets) {
    if (name == policy_schema::kDenials || name == policy_schema::kRevoked) continue;
    done = read_policy_set(socket, family, name, contents);
    if (!done) return done.error();
  }
  done = dump_policy_objects(socket, family, NFT_MSG_GETCHAIN, {}, [&](netlink::Bytes chain) {
    contents.chains.emplace(netlink::find(chain, NFTA_CHAIN_NAME).text(), 0);
  });
  if (!done) return done.error();
  done = dump_policy_objects(socket, family, NFT_MSG_GETRULE, {}, [&](netlink::Bytes rule) {
    ++contents.chains[std::string{netlink::find(rule, NFTA_RULE_CHAIN).text()}];
  });
  if (!done) return done.error();
  return contents;
}

std::uint32_t count_policy_rules(netlink::Socket& socket, Family family, std::string_view chain) {
  std::uint32_t count = 0;
  const auto done =
      dump_policy_objects(socket, family, NFT_MSG_GETRULE, chain, [&](netlink::Bytes rule) {
        if (netlink::find(rule, NFTA_RULE_CHAIN).text() == chain) ++count;
      });
  return done ? count : 0;
}

Result<void> find_policy_element(netlink::Socket& socket, std::string_view set,
                                 const IpAddress& address) {
  netlink::Writer out;
  nft::begin(out, NFT_MSG_GETSETELEM, NLM_F_ACK, socket.next_sequence(),
             nft::nf_family(address.family()));
  out.text(NFTA_SET_ELEM_LIST_TABLE, kPolicyTable);
  out.text(NFTA_SET_ELEM_LIST_SET, set);
  out.nest(NFTA_SET_ELEM_LIST_ELEMENTS, [&] {
    out.nest(NFTA_LIST_ELEM, [&] {
      out.nest(NFTA_SET_ELEM_KEY, [&] { out.attribute(NFTA_DATA_VALUE, address.octets()); });
    });
  });
  out.end();
  return socket.request(out.bytes(), [](const netlink::Message&) {});
}

PolicyCounts read_policy_counts(netlink::Socket& socket) {
  PolicyCounts counts;
  for (const Family family : {Family::v4, Family::v6}) {
    (void)dump_policy_objects(socket, family, NFT_MSG_GETOBJ, {}, [&](netlink::Bytes object) {
      const std::string_view name = netlink::find(object, NFTA_OBJ_NAME).text();
      const std::uint64_t packets = packets_of(netlink::find(object, NFTA_OBJ_DATA).value);
      if (name == policy_schema::kDeniedCounter) counts.denied += packets;
      if (name == policy_schema::kAuditedCounter) counts.audited += packets;
      if (name == policy_schema::kUnknownCounter) counts.unknown_source += packets;
    });
  }
  return counts;
}

std::map<Denial, std::uint64_t> read_denials(netlink::Socket& socket) {
  constexpr std::size_t kProtocolAndPortBytes = 8;  // each is padded to a register
  std::map<Denial, std::uint64_t> denials;
  for (const Family family : {Family::v4, Family::v6}) {
    (void)dump_policy_set(socket, family, policy_schema::kDenials, [&](netlink::Bytes element) {
      netlink::Bytes key = nft::data_of(element, NFTA_SET_ELEM_KEY);
      const auto source = nft::read_address(key, family);
      const auto destination = nft::read_address(key, family);
      if (!source || !destination || key.size() != kProtocolAndPortBytes) return;
      const auto port = Port::from(static_cast<std::uint64_t>(key[4]) << 8 | key[5]);
      if (!port) return;
      const Protocol protocol = key[0] == IPPROTO_UDP ? Protocol::udp : Protocol::tcp;
      const auto counter =
          netlink::find(netlink::find(element, NFTA_SET_ELEM_EXPR).value, NFTA_EXPR_DATA);
      denials[{*source, {*destination, *port}, protocol}] = packets_of(counter.value);
    });
  }
  return denials;
}

}  // namespace muster::network
