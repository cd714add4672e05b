// The IPVS guard built from nf_tables: one table per family, which is updated atomically.

#include <algorithm>
#include <cerrno>
#include <mutex>
#include <utility>

#include <linux/netfilter/nf_tables.h>

#include "base/io/kernel_features.hpp"
#include "lb/core/kinds.hpp"
#include "lb/io/ipvs/guards.hpp"
#include "lb/io/nft/elements.hpp"
#include "lb/io/nft/link.hpp"

namespace muster::lb::ipvs {
namespace {

Result<void> read_sets(netlink::Socket& socket, const Layout& layout, Family family, Known& known) {
  using netlink::Message;
  bool valid = true;
  const auto dump = [&](std::string_view set, auto read) {
    return nft::dump_set(socket, family, layout.table, set,
                         [&](const Message& message) { valid = read(message) && valid; });
  };
  for (const Protocol protocol : kProtocols) {
    for (const nft::Set set : {nft::Set::vips, nft::Set::refused}) {
      auto& into = set == nft::Set::vips ? known.sets.vips : known.sets.refused;
      const auto done = dump(nft::set_name(set, protocol), [&](const Message& message) {
        return nft::read_vips(message, family, protocol, into);
      });
      if (!done) return done.error();
    }
  }
  auto done = dump(kAddressesSet, [&](const Message& message) {
    return nft::read_addresses(message, family, known.sets.addresses);
  });
  if (!done) return done.error();
  nft::ElementReader pairs;
  done = dump(nft::kHairpinSet, [&](const Message& message) {
    pairs.read(message, family, nft::kHairpinSet);
    return true;
  });
  if (!done) return done.error();
  KernelState state;
  (void)pairs.finish(state);  // the guard has no slots
  known.sets.hairpin.merge(state.hairpin);
  known.intact = known.intact && valid && pairs.strange() == 0;
  return {};
}

Result<void> read_tables(netlink::Socket& socket, const Layout& layout, Known& known) {
  for (const Family family : kFamilies) {
    const auto table = nft::read_table(socket, family, layout.table);
    if (!table) return table.error();
    if (!table->there) continue;
    ++known.tables;
    const auto read = read_sets(socket, layout, family, known);
    if (!read && read.error().value() != ENOENT) return read.error();
    if (!read) known.intact = false;  // a set is missing
  }
  return {};
}

/// Repairs the rules up to `limit`. A table of another schema or range is only reported.
Result<void> repair_rules(netlink::Socket& socket, const GuardOptions& options,
                          nft::TableChange limit, Known& known) {
  bool has_mark = false;
  auto read =
      nft::read_objects(socket, nft::nf_family(options.family), NFT_MSG_GETCHAIN, options.table,
                        guard_mark(options), [&has_mark](const auto&) { has_mark = true; });
  if (!read) return read;
  const auto structure = [&](netlink::Writer& out) { write_guard(out, socket, options); };
  const auto change =
      has_mark ? nft::reconcile_table(socket, {options.table, options.family, structure}, limit)
               : nft::TableChange::table;
  if (!change) return change.error();
  if (*change == nft::TableChange::table) {
    known.intact = false;
  } else if (*change != nft::TableChange::none) {
    ++known.repaired_tables;
  }
  return {};
}

class NftGuard final : public Guard {
 public:
  std::string_view name() const noexcept override { return "nft"; }
  Result<Opened> open(const Layout& layout, bool check_only) override;
  void watch(Monitor&) override {}  // the monitor already watches nftables
  // Only read() and write() change the tables, and ForwardRules manages nftables firewalls.
  void stop_repairs() override {}
  void adopt(const GuardSets&) override {}
  std::optional<Result<ForwardOutcome>> keep_forward(const forward::Acceptance&) override {
    return std::nullopt;
  }
  bool vips_set_admits() const noexcept override { return false; }
  Result<void> write(bool reset, const Edits& edits, const GuardSets& current) override;
  Result<void> set_paused(const Vip& vip, bool is_paused) override;
  Result<void> read(Known& known) override;
  Result<std::size_t> publish_bridges(netlink::Socket& routes) override;
  std::string detail() const override { return detail_; }

 private:
  Result<void> probe_support();

  Layout layout_;
  std::optional<netlink::Socket> nft_;
  std::mutex reader_mutex_;  // both of the driver's threads call read()
  std::optional<netlink::Socket> reader_;
  bool check_only_ = false;
  std::string detail_;
};

/// Tests kernel support by creating and deleting the tables in one transaction, which has no
/// visible effect.
Result<void> NftGuard::probe_support() {
  for (const Family family : kFamilies) {
    GuardOptions options = layout_.guard(family);
    options.table += "_probe";
    netlink::Writer out;
    nft::begin_batch(out, nft_->next_sequence());
    write_guard(out, *nft_, options);
    nft::begin(out, NFT_MSG_DELTABLE, 0, nft_->next_sequence(), nft::nf_family(family));
    out.text(NFTA_TABLE_NAME, options.table);
    out.end();
    const auto done = nft::commit(*nft_, out);
    if (done) continue;
    const bool has_detail = !nft_->detail().empty() || is_missing_features_error(done.error());
    detail_ = has_detail ? nft_->detail() : done.error().message();
    return done.error();
  }
  return {};
}

Result<Guard::Opened> NftGuard::open(const Layout& layout, bool check_only) {
  layout_ = layout;
  check_only_ = check_only;
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket) return socket.error();
  nft_.emplace(std::move(*socket));
  auto reader = netlink::Socket::open(NETLINK_NETFILTER);
  if (!reader) return reader.error();
  reader_.emplace(std::move(*reader));
  auto supported = probe_support();
  std::string missing;
  // Fall back only after a permanent error, because the reduced tables would replace working ones.
  if (!supported && supported.error().value() != EPERM && !netlink::is_passing(supported.error())) {
    missing =
        "the kernel does not support nf_tables timeout policies (CONFIG_NF_CONNTRACK_TIMEOUT) or "
        "conntrack events (CONFIG_NF_CONNTRACK_EVENTS): " +
        supported.error().message();
    layout_.hears_unanswered = false;
    supported = probe_support();
  }
  const Monitor::Own ports{.nft = nft_->port(), .worker_nft = reader_->port(), .routes = 0};
  if (supported) return Opened{.ejection_missing = missing, .ports = ports};
  if (netlink::is_passing(supported.error())) return supported.error();
  const int error = supported.error().value();
  if (error == EPERM) return Errc::not_permitted;
  if (error == ETIMEDOUT || error == EPROTONOSUPPORT) return Errc::no_nftables;
  if (!nft::is_there(*nft_)) return Errc::no_nftables;
  if (is_missing_features_error(supported.error())) return supported.error();
  return Errc::missing_feature;
}

Result<void> NftGuard::read(Known& known) {
  const std::scoped_lock lock{reader_mutex_};
  reader_->drain();  // after an error, part of a response may remain
  const auto limit = check_only_ ? nft::TableChange::none : nft::TableChange::rules;
  for (const Family family : kFamilies) {
    if (auto done = repair_rules(*reader_, layout_.guard(family), limit, known); !done) return done;
  }
  return read_tables(*reader_, layout_, known);
}

Result<void> NftGuard::write(bool reset, const Edits& edits, const GuardSets& /*there*/) {
  netlink::Writer out;
  nft::begin_batch(out, nft_->next_sequence());
  if (reset) {
    for (const Family family : kFamilies) {
      nft::write_removal(out, *nft_, layout_.table, family);
      write_guard(out, *nft_, layout_.guard(family));
    }
  }
  nft::write_vips(out, *nft_, layout_.table, nft::Set::vips, edits.vips);
  nft::write_vips(out, *nft_, layout_.table, nft::Set::refused, edits.refused);
  nft::write_addresses(out, *nft_, layout_.table, kAddressesSet, edits.addresses_added,
                       edits.addresses_removed);
  nft::write_commands(out, *nft_, layout_.table, edits.hairpin);
  const auto commit = [&] { return nft::commit(*nft_, out); };
  const auto done =
      edits.size() < nft::kNoticedCommands ? commit() : nft::without_notifications(*nft_, commit);
  detail_ = nft_->detail();
  return done;
}

Result<void> NftGuard::set_paused(const Vip& vip, bool is_paused) {
  nft::KeyChanges changes;
  (is_paused ? changes.added : changes.removed).push_back(vip);
  netlink::Writer out;
  nft::begin_batch(out, nft_->next_sequence());
  nft::write_vips(out, *nft_, layout_.table, nft::Set::paused, changes);
  return nft::commit(*nft_, out);
}

Result<std::size_t> NftGuard::publish_bridges(netlink::Socket& routes) {
  routes::Tally tally;
  for (const Family family : kFamilies) {
    tally.add(nft::publish_bridges(*nft_, routes, family, layout_.table, kBridgeIdsMap));
  }
  return tally.result();
}

}  // namespace

std::unique_ptr<Guard> make_nft_guard() {
  return std::make_unique<NftGuard>();
}

Result<void> read_nft_guard(const Layout& layout, Known& known) {
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket) return socket.error();
  if (!nft::is_there(*socket)) return {};
  return read_tables(*socket, layout, known);
}

}  // namespace muster::lb::ipvs
