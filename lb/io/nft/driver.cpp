#include "lb/io/nft/driver.hpp"

#include <cerrno>

#include "base/io/kernel_features.hpp"
#include "lb/core/driver_limits.hpp"
#include "lb/core/kinds.hpp"
#include "lb/io/nft/link.hpp"
#include "lb/io/nft/writer.hpp"

namespace muster::lb {
namespace {

/// Creates and deletes the tables in one transaction, which has no visible effect.
Result<void> probe_nft(netlink::Socket& socket, const NftSharedState& shared) {
  for (const Family family : kFamilies) {
    nft::SchemaOptions options = shared.schema_of(family);
    options.table += "-probe";
    netlink::Writer out;
    nft::begin_batch(out, socket.next_sequence());
    nft::write_schema(out, socket, options);
    nft::write_optional_rules(out, socket, options,
                              {.outside = true, .udp = true, .masquerade = true});
    nft::write_class(out, socket, options, {family, Protocol::tcp, {Policy::random, 2}}, false);
    nft::write_class(out, socket, options, {family, Protocol::udp, {Policy::round_robin, 2}},
                     false);
    nft::write_class(out, socket, options,
                     {family, Protocol::udp, {Policy::source_hash, 2, kAffinitySeconds[0]}}, true);
    nft::begin(out, NFT_MSG_DELTABLE, 0, socket.next_sequence(), nft::nf_family(family));
    out.text(NFTA_TABLE_NAME, options.table);
    out.end();
    const auto done = nft::commit(socket, out);
    if (!done) return done.error();
  }
  return {};
}

/// Disables the features in `shared` that the kernel does not have.
Result<Capabilities, OpenError> find_capabilities(netlink::Socket& socket, NftSharedState& shared) {
  Capabilities capabilities{.driver = std::string{kNftLimits.driver},
                            .has_separate_counters = true};
  auto able = probe_nft(socket, shared);
  if (!able && able.error().value() == EOPNOTSUPP) {  // the error for an unsupported rule
    shared.events = false;
    able = probe_nft(socket, shared);
  }
  // Tables without failover would replace working ones, so a transient error must not select them.
  if (!able && able.error().value() != EPERM && !netlink::is_passing(able.error())) {
    capabilities.syn_failover_missing =
        (is_missing_features_error(able.error())
             ? ""
             : "the kernel does not support nf_tables timeout policies "
               "(CONFIG_NF_CONNTRACK_TIMEOUT): ") +
        able.error().message();
    shared.syn_failover = false;
    able = probe_nft(socket, shared);
  }
  if (able) return capabilities;
  const ErrorCode error = able.error();
  std::string detail = socket.detail();
  if (!nft::is_there(socket)) return OpenError{Errc::no_nftables, detail};
  if (is_missing_features_error(error)) return OpenError{error, detail};
  if (detail.empty()) detail = error.message();
  if (netlink::is_passing(error)) return OpenError{error, detail};
  if (error.value() == EPERM) return OpenError{Errc::not_permitted, detail};
  // Without the nf_tables subsystem, nfnetlink rejects a batch or does not respond.
  const bool is_absent = error.value() == ETIMEDOUT || error.value() == EPROTONOSUPPORT;
  return OpenError{is_absent ? Errc::no_nftables : Errc::missing_feature, detail};
}

}  // namespace

OpenResult open_nft_driver(const DriverConfig& config, netlink::Source* source,
                           std::optional<Vip> only_vip) {
  auto nft = netlink::open_from(source, NETLINK_NETFILTER);
  if (!nft) return OpenError{nft.error()};
  auto routes = netlink::open_from(source, NETLINK_ROUTE);
  if (!routes) return OpenError{routes.error()};
  const auto shared = std::make_shared<NftSharedState>();
  shared->config = config;
  shared->is_host = source == nullptr;
  auto capabilities = find_capabilities(*nft, *shared);
  if (!capabilities) return capabilities.error();
  shared->minimal_events = shared->allows_minimal_events();
  auto worker = netlink::open_from(source, NETLINK_NETFILTER);
  if (!worker) return OpenError{worker.error()};
  auto monitor = Monitor::open(
      config.table, {.nft = nft->port(), .worker_nft = worker->port(), .routes = routes->port()},
      routes::kNft, source);
  if (!monitor) return OpenError{monitor.error()};
  OpenedDriver opened{
      *std::move(capabilities),
      std::make_unique<NftWriter>(shared, std::move(*nft), std::move(*routes), std::move(*monitor)),
      make_nft_reader(shared, std::move(*worker), only_vip)};
  if (shared->syn_failover && !shared->events) {
    opened.capabilities.ejection_missing =
        "the kernel does not support conntrack events (CONFIG_NF_CONNTRACK_EVENTS)";
  } else if (shared->syn_failover && !config.check_only) {
    if (const auto done = watch_unanswered(opened, source); !done) return OpenError{done.error()};
  }
  return opened;
}

Result<std::size_t> count_nft_tables(const std::string& table) {
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket) return socket.error();
  std::size_t count = 0;
  for (const Family family : kFamilies) {
    const auto found = nft::read_table(*socket, family, table);
    if (found && found->there) ++count;
  }
  return count;
}

Result<std::vector<std::string>> clean_up_nft(const std::string& table, netlink::Source* source) {
  auto routes = netlink::open_from(source, NETLINK_ROUTE);
  if (!routes) return routes.error();
  auto nft = netlink::open_from(source, NETLINK_NETFILTER);
  if (!nft) return nft.error();
  auto removed = routes::remove_all(*routes, routes::kNft);  // first, because they need the rules
  return removed ? remove_nft_tables(*nft, table, *std::move(removed)) : removed;
}

Result<std::vector<std::string>> remove_nft_tables(netlink::Socket& nft, const std::string& table,
                                                   std::vector<std::string> removed) {
  if (!nft::is_there(nft)) return removed;
  for (const Family family : kFamilies) {
    const auto found = nft::read_table(nft, family, table);
    if (!found && found.error().value() == EPERM) return Errc::not_permitted;
    if (!found) return found.error();
    if (!found->there) continue;
    // The chain `guard` is flushed separately. While Linux 6.1 deletes a table, that chain can
    // still refuse packets that another driver would balance.
    netlink::Writer unguard;
    nft::begin_batch(unguard, nft.next_sequence());
    nft::write_flush(unguard, nft, table, family, "guard");
    const auto flushed = nft::commit(nft, unguard);
    if (!flushed && flushed.error().value() != ENOENT) return flushed.error();
    netlink::Writer out;
    nft::begin_batch(out, nft.next_sequence());
    nft::write_removal(out, nft, table, family);
    if (const auto done = nft::commit(nft, out); !done) return done.error();
    removed.push_back(std::string{"nftables table "} + (family == Family::v4 ? "ip " : "ip6 ") +
                      table);
  }
  return removed;
}

}  // namespace muster::lb
