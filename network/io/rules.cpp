#include "network/io/rules.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <cerrno>
#include <map>
#include <string_view>
#include <sys/socket.h>

#include <linux/netfilter/nfnetlink.h>

#include "base/io/conntrack.hpp"
#include "base/io/nft/fields.hpp"
#include "base/io/nft/tables.hpp"
#include "network/core/addresses.hpp"
#include "network/io/links.hpp"
#include "network/io/rules_schema.hpp"

namespace muster::network {
namespace {

/// A batch is rejected if another process, such as a concurrent plugin, changes any table first.
constexpr int kMaxAttempts = 50;

/// Begins a batch that the kernel applies only if the ruleset is still at `generation`.
void begin_batch_at(netlink::Writer& out, netlink::Socket& socket, std::uint32_t generation) {
  const nfgenmsg header{
      .nfgen_family = AF_UNSPEC, .version = NFNETLINK_V0, .res_id = htons(NFNL_SUBSYS_NFTABLES)};
  out.begin(NFNL_MSG_BATCH_BEGIN, NLM_F_REQUEST, socket.next_sequence(), header);
  if (generation != 0) out.u32_be(NFNL_BATCH_GENID, generation);
  out.end();
}

void write_entries(netlink::Writer& out, netlink::Socket& socket, bool removal,
                   const std::vector<Entry>& entries) {
  std::map<std::pair<Family, std::string>, std::vector<nft::Element>> sets;
  for (const Entry& entry : entries) {
    sets[{entry.family, entry.set}].push_back(entry.element);
  }
  for (const auto& [where, elements] : sets) {
    nft::write_elements(out, socket, {kTable, where.first, where.second}, removal, elements);
  }
}

bool equal_bytes(netlink::Bytes left, netlink::Bytes right) {
  return std::equal(left.begin(), left.end(), right.begin(), right.end());
}

/// The kernel's element for the key of an entry.
struct ElementState {
  bool exists = false;
  bool same_value = false;
  std::optional<IpAddress> target;
};

Result<ElementState> find(netlink::Socket& socket, const Entry& entry) {
  ElementState found;
  const auto done =
      nft::dump_set(socket, entry.family, kTable, entry.set, [&](const netlink::Message& message) {
        nft::each_element(message, [&](netlink::Bytes element) {
          if (!equal_bytes(nft::data_of(element, NFTA_SET_ELEM_KEY), entry.element.key.bytes()))
            return;
          found.exists = true;
          netlink::Bytes value = nft::data_of(element, NFTA_SET_ELEM_DATA);
          found.same_value =
              !entry.element.value || equal_bytes(value, entry.element.value->bytes());
          found.target = nft::read_address(value, entry.family);
        });
      });
  if (!done) return done.error();
  return found;
}

/// Adds or removes the entries in one transaction.
Result<void> commit_entries(netlink::Socket& socket, bool removal,
                            const std::vector<Entry>& entries) {
  if (entries.empty()) return {};
  netlink::Writer out;
  nft::begin_batch(out, socket.next_sequence());
  write_entries(out, socket, removal, entries);
  return nft::commit(socket, out);
}

}  // namespace

Result<std::size_t> remove_tables(netlink::Socket& socket, std::string_view name) {
  if (!nft::is_there(socket)) return std::size_t{0};
  std::size_t count = 0;
  for (const Family family : {Family::v4, Family::v6}) {
    const auto table = nft::read_table(socket, family, name);
    if (!table) return table.error();
    if (!table->there) continue;
    netlink::Writer out;
    nft::begin_batch(out, socket.next_sequence());
    nft::write_removal(out, socket, name, family);
    if (const auto done = nft::commit(socket, out); !done) return done.error();
    ++count;
  }
  return count;
}

Result<Rules> Rules::open() {
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket) return socket.error();
  auto routes = netlink::Socket::open(NETLINK_ROUTE);
  if (!routes) return routes.error();
  return Rules{std::move(*socket), std::move(*routes)};
}

Result<std::size_t> Rules::count_outdated(const NodeFile& node) {
  std::size_t count = 0;
  for (const Family family : families_of(node)) {
    const auto table = nft::read_table(socket_, family, kTable);
    if (!table) return table.error();
    const auto rules = nft::count_rules(socket_, family, kTable);
    if (!rules) return rules.error();
    const nft::SchemaCounts expected = count_table(socket_, node, family);
    const bool intact = table->there && table->flags == 0 && table->comment == comment_of(node) &&
                        table->objects == expected.objects && *rules == expected.rules;
    if (!intact) ++count;
  }
  return count;
}

Result<void> Rules::replace(const NodeFile& node, const Containers& containers) {
  const std::uint32_t generation = nft::generation(socket_);
  // Another plugin may have rebuilt the tables since the first check.
  if (const auto count = count_outdated(node); count && *count == 0) return {};
  netlink::Writer out;
  begin_batch_at(out, socket_, generation);
  for (const Family family : {Family::v4, Family::v6}) {
    nft::write_removal(out, socket_, kTable, family);
  }
  const std::vector<Family> families = families_of(node);
  for (const Family family : families) write_table(out, socket_, node, family);
  std::map<std::pair<std::pair<Family, std::string>, std::vector<std::uint8_t>>, Entry> entries;
  std::vector<ContainerFile> with_ports = containers();
  // Interfaces are checked after the files are read, because a new container that reuses an address
  // replaces the file.
  std::erase_if(with_ports, [this](const ContainerFile& container) {
    if (container.ports.empty()) return true;
    const auto link = links::find(routes_, interface_of(container.address));
    return link && !*link;
  });
  for (const ContainerFile& container : with_ports) {
    for (const Entry& entry : entries_of(container)) {
      if (std::find(families.begin(), families.end(), entry.family) == families.end()) continue;
      const auto key = entry.element.key.bytes();
      entries.try_emplace({{entry.family, entry.set}, {key.begin(), key.end()}}, entry);
    }
  }
  std::vector<Entry> all;
  all.reserve(entries.size());
  for (const auto& [key, entry] : entries) all.push_back(entry);
  write_entries(out, socket_, false, all);
  auto done = nft::commit(socket_, out);
  if (done) redirect_udp_flows(with_ports);
  return done;
}

Result<std::size_t> Rules::keep(const NodeFile& node, const Containers& containers) {
  const auto count = count_outdated(node);
  if (!count || *count == 0) return count;
  Result<void> done;
  for (int i = 0; i < kMaxAttempts; ++i) {
    done = replace(node, containers);
    if (done || done.error().value() != ERESTART) break;
  }
  if (!done) return done.error();
  return count;
}

Result<std::size_t> Rules::remove_all() {
  return remove_tables(socket_, kTable);
}

Result<void> Rules::open_ports(const ContainerFile& container,
                               const std::function<bool(const IpAddress&)>& is_alive) {
  auto done = write_ports(container, is_alive);
  if (done) redirect_udp_flows({container});
  return done;
}

void Rules::redirect_udp_flows(const std::vector<ContainerFile>& containers) {
  struct Mapping {
    std::optional<IpAddress> at;  // if empty, every address of the node
    Endpoint to;
  };
  for (const Family family : {Family::v4, Family::v6}) {
    std::multimap<std::uint16_t, Mapping> mappings;  // by host port
    for (const ContainerFile& container : containers) {
      const auto own = family == Family::v4 ? std::optional{container.address} : container.address6;
      for (const HostPort& port : container.ports) {
        if (!own || port.protocol != Protocol::udp) continue;
        if (port.address && port.address->family() != family) continue;
        mappings.emplace(port.port.number(), Mapping{port.address, {*own, port.container_port}});
      }
    }
    if (mappings.empty()) continue;
    const auto local_addresses = links::addresses(routes_, family);
    if (!local_addresses) continue;
    const auto is_local = [&local_addresses](const IpAddress& address) {
      return address.is_loopback() ||
             std::ranges::find(*local_addresses, address, &links::Address::address) !=
                 local_addresses->end();
    };
    // If this fails, a client recovers when its conntrack entry expires.
    (void)conntrack::forget_udp(
        socket_, family, [&](const Endpoint& destination, const std::optional<Endpoint>& server) {
          const auto [from, to] = mappings.equal_range(destination.port.number());
          return std::any_of(from, to, [&](const auto& entry) {
            const Mapping& mapping = entry.second;
            return server != mapping.to && (mapping.at ? *mapping.at == destination.address
                                                       : is_local(destination.address));
          });
        });
  }
}

Result<void> Rules::write_ports(const ContainerFile& container,
                                const std::function<bool(const IpAddress&)>& is_alive) {
  const std::vector<Entry> wanted = entries_of(container);
  auto done = commit_entries(socket_, false, wanted);
  if (done || done.error().value() != EEXIST) return done;
  std::vector<Entry> missing;
  std::vector<Entry> stale;
  for (const Entry& entry : wanted) {
    const auto found = find(socket_, entry);
    if (!found) return found.error();
    if (found->exists && found->same_value) continue;
    missing.push_back(entry);
    if (!found->exists) continue;
    if (found->target && is_alive(*found->target)) {
      taken_ = {entry.port, found->target->to_string()};
      return ErrorCode{EADDRINUSE, boost::system::system_category()};
    }
    stale.push_back(entry);
  }
  netlink::Writer out;
  nft::begin_batch(out, socket_.next_sequence());
  write_entries(out, socket_, true, stale);
  write_entries(out, socket_, false, missing);
  return missing.empty() ? Result<void>{} : nft::commit(socket_, out);
}

Result<void> Rules::close_ports(const ContainerFile& container) {
  std::vector<Entry> present;
  for (const Entry& entry : entries_of(container)) {
    const auto found = find(socket_, entry);
    if (!found && found.error().value() == ENOENT) continue;  // no table, no ports
    if (!found) return found.error();
    if (found->exists && found->same_value) present.push_back(entry);
  }
  return commit_entries(socket_, true, present);
}

}  // namespace muster::network
