#include "network/io/rules.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <cerrno>
#include <map>
#include <string_view>
#include <sys/socket.h>

#include <linux/netfilter/nfnetlink.h>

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
  for (const Family family : families_in_use(node)) {
    const auto table = nft::read_table(socket_, family, kContainerTable);
    if (!table) return table.error();
    const auto rules = nft::count_rules(socket_, family, kContainerTable);
    if (!rules) return rules.error();
    const nft::SchemaCounts expected = count_table(socket_, node, family);
    const bool intact = table->there && table->flags == 0 &&
                        table->comment == table_comment(node) &&
                        table->objects == expected.objects && *rules == expected.rules;
    if (!intact || !is_original_table(socket_, family)) ++count;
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
    nft::write_removal(out, socket_, kContainerTable, family);
  }
  const std::vector<Family> families = families_in_use(node);
  for (const Family family : families) write_table(out, socket_, node, family);
  std::map<std::pair<std::pair<Family, std::string>, std::vector<std::uint8_t>>, ContainerElement>
      entries;
  std::vector<ContainerFile> with_ports = containers();
  // Interfaces are checked after the files are read, because a new container that reuses an address
  // replaces the file.
  std::erase_if(with_ports, [this](const ContainerFile& container) {
    if (container.ports.empty()) return true;
    const auto link = links::find(routes_, container_interface(container.address));
    return link && !*link;
  });
  for (const ContainerFile& container : with_ports) {
    for (const ContainerElement& entry : container_elements(container)) {
      if (std::find(families.begin(), families.end(), entry.family) == families.end()) continue;
      const auto key = entry.element.key.bytes();
      entries.try_emplace({{entry.family, entry.set}, {key.begin(), key.end()}}, entry);
    }
  }
  std::vector<ContainerElement> all;
  all.reserve(entries.size());
  for (const auto& [key, entry] : entries) all.push_back(entry);
  write_entries(out, socket_, false, all);
  auto done = nft::commit(socket_, out);
  if (done) redirect_udp_flows(with_ports);
  return done;
}

Result<std::size_t> Rules::reconcile(const NodeFile& node, const Containers& containers) {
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
  return remove_tables(socket_, kContainerTable);
}

}  // namespace muster::network
