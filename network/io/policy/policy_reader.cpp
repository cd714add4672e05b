#include "network/io/policy/policy_reader.hpp"

#include <algorithm>
#include <cerrno>
#include <functional>
#include <netinet/in.h>

#include "base/io/nft/fields.hpp"
#include "base/io/nft/tables.hpp"
#include "network/io/policy/policy_schema.hpp"
#include "network/io/policy/policy_table.hpp"

namespace muster::network {
namespace {

/// Calls `each` with the attributes of the table's rules, sets or objects.
Result<void> dump_policy_objects(netlink::Socket& socket, Family family, std::uint16_t request,
                                 std::string_view chain,
                                 const std::function<void(netlink::Bytes)>& each) {
  return nft::read_objects(
      socket, nft::nf_family(family), request, kPolicyTable, chain,
      [&each](const netlink::Message& message) { each(message.attributes(sizeof(nfgenmsg))); });
}

Result<void> dump_policy_set(netlink::Socket& socket, Family family, std::string_view set,
                             const std::function<void(netlink::Bytes)>& each) {
  return nft::dump_set(socket, family, kPolicyTable, set, [&each](const netlink::Message& message) {
    nft::each_element(message, each);
  });
}

Result<void> read_policy_set(nft::SetDumps& dumps, Family family, const std::string& name,
                             PolicyContents& contents) {
  if (name.starts_with(policy_schema::kRemotePrefix)) {
    return dumps.each_element(name, [&](netlink::Bytes element) {
      const netlink::Bytes key = nft::data_of(element, NFTA_SET_ELEM_KEY);
      const netlink::Bytes value = nft::data_of(element, NFTA_SET_ELEM_DATA);
      const std::size_t address_bytes = family == Family::v4 ? 4 : 16;
      // Another process may have replaced the set with one of a different type.
      const bool is_port_map = name.ends_with("_ports");
      const bool is_port = is_port_map || name.starts_with(policy_schema::kBlockedPortsPrefix);
      if (key.size() != address_bytes + (is_port ? 4 : 0)) return;
      if (value.size() != (is_port_map ? key.size() : 0)) return;
      contents.remote[{name, {key.begin(), key.end()}}].assign(value.begin(), value.end());
    });
  }
  const bool is_map = name == policy_schema::kContainers;
  std::set<IpAddress>* const members = is_map ? nullptr : &contents.sets[name];
  return dumps.each_element(name, [&](netlink::Bytes element) {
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

void read_callers(netlink::Socket& socket, Family family, CallerKind kind, KernelDenials& denials) {
  constexpr std::size_t kProtocolAndPortBytes = 8;  // each is padded to a register
  const char* const set = policy_schema::kCallerSets[static_cast<std::size_t>(kind)];
  std::size_t size = 0;
  (void)dump_policy_set(socket, family, set, [&](netlink::Bytes element) {
    ++size;
    netlink::Bytes key = nft::data_of(element, NFTA_SET_ELEM_KEY);
    const auto source = nft::read_address(key, family);
    const auto destination = nft::read_address(key, family);
    if (!source || !destination || key.size() != kProtocolAndPortBytes) return;
    const auto port = Port::from(static_cast<std::uint64_t>(key[4]) << 8 | key[5]);
    if (!port) return;
    const Protocol protocol = key[0] == IPPROTO_UDP ? Protocol::udp : Protocol::tcp;
    const auto counter =
        netlink::find(netlink::find(element, NFTA_SET_ELEM_EXPR).value, NFTA_EXPR_DATA);
    denials.packets[{*source, {*destination, *port}, protocol, kind}] = packets_of(counter.value);
  });
  if (size >= kMaxKernelDenials) denials.full_sets.emplace_back(family, kind);
}

}  // namespace

Result<std::vector<std::string>> list_policy_sets(netlink::Socket& socket, Family family) {
  std::vector<std::string> sets;
  const auto done =
      dump_policy_objects(socket, family, NFT_MSG_GETSET, {}, [&](netlink::Bytes set) {
        const std::string_view name = netlink::find(set, NFTA_SET_NAME).text();
        if (name != policy_schema::kRevoked && name != policy_schema::kBridged &&
            !std::ranges::contains(policy_schema::kCallerSets, name)) {
          sets.emplace_back(name);
        }
      });
  if (!done) return done.error();
  return sets;
}

Result<PolicyContents> read_policy_contents(nft::SetDumps& dumps, Family family,
                                            const std::vector<std::string>& sets) {
  PolicyContents contents;
  for (const std::string& name : sets) {
    if (const auto done = read_policy_set(dumps, family, name, contents); !done)
      return done.error();
  }
  return contents;
}

bool has_policy_counter(netlink::Socket& socket, Family family, std::string_view name) {
  bool is_found = false;
  (void)dump_policy_objects(socket, family, NFT_MSG_GETOBJ, {}, [&](netlink::Bytes object) {
    is_found = is_found || netlink::find(object, NFTA_OBJ_NAME).text() == name;
  });
  return is_found;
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
      if (name == policy_schema::kLocalCounter) counts.local += packets;
      if (name == policy_schema::kPickedUpCounter) counts.picked_up += packets;
    });
  }
  return counts;
}

KernelDenials read_denials(netlink::Socket& socket) {
  KernelDenials denials;
  for (const Family family : {Family::v4, Family::v6}) {
    for (std::size_t kind = 0; kind < policy_schema::kCallerSets.size(); ++kind) {
      read_callers(socket, family, static_cast<CallerKind>(kind), denials);
    }
  }
  return denials;
}

}  // namespace muster::network
