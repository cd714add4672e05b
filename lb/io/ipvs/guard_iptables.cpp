// The IPVS guard built from ipsets and iptables rules, for hosts that do not use nf_tables.

#include <algorithm>
#include <cerrno>
#include <iterator>
#include <net/if.h>
#include <set>
#include <utility>
#include <variant>

#include "base/io/sysctl.hpp"
#include "lb/core/ipset_protocol.hpp"
#include "lb/core/kinds.hpp"
#include "lb/io/ipset/client.hpp"
#include "lb/io/ipset/rules.hpp"
#include "lb/io/ipset/sets.hpp"
#include "lb/io/ipvs/guards.hpp"

namespace muster::lb::ipvs {
namespace {

using ipset::Kind;

/// An edit takes milliseconds, but systemd may have to start the helper first.
constexpr int kEditTimeoutSeconds = 5;

std::vector<Prefix> ranges_of(const Layout& layout) {
  std::vector<Prefix> ranges;
  for (const Family family : kFamilies) {
    if (layout.range(family)) ranges.push_back(*layout.range(family));
  }
  return ranges;
}

/// Adds the sets of `family` to `known`, and sets `active` if they contain the VIP range.
Result<void> read_ipsets(netlink::Socket& socket, const Layout& layout, Family family, Known& known,
                         bool& active) {
  const auto read = [&](Kind kind, auto accept_element) {
    return ipset::each_element(socket, ipset::set_name(family, kind),
                               [&](const ipset::Element& element) {
                                 if (!element.first || !accept_element(element))
                                   known.intact = false;
                               });
  };
  for (const Kind kind : {Kind::vips, Kind::refused}) {
    auto& into = kind == Kind::vips ? known.sets.vips : known.sets.refused;
    const auto done = read(kind, [&into](const ipset::Element& element) {
      if (!element.protocol || !element.port) return false;
      into.insert({*element.protocol, {*element.first, *element.port}});
      return true;
    });
    if (!done) return done.error();
  }
  const auto addresses = read(Kind::addresses, [&](const ipset::Element& element) {
    const Prefix found{*element.first, element.length};
    const bool is_single_address = found == Prefix::whole(found.address);
    if (is_single_address) known.sets.addresses.insert(found.address);
    if (!is_single_address) known.networks.push_back(found);
    active = active || found == layout.range(family);
    return is_single_address || found == layout.range(family);
  });
  if (!addresses) return addresses.error();
  const auto hairpin = read(Kind::hairpin, [&known](const ipset::Element& element) {
    known.sets.hairpin.insert(*element.first);
    return element.first == element.second;
  });
  if (!hairpin) return hairpin.error();
  return {};
}

class IptablesGuard final : public Guard {
 public:
  explicit IptablesGuard(std::string helper) : helper_{std::move(helper)}, client_{helper_} {}

  std::string_view name() const noexcept override { return "iptables"; }
  Result<Opened> open(const Layout& layout, bool check_only) override;
  void watch(Monitor& monitor) override {
    rules_->watch([&monitor] { monitor.report_change(); });
  }
  void stop_repairs() override { rules_->stop(); }
  bool vips_set_admits() const noexcept override { return true; }
  Result<void> write(bool reset, const Edits& edits, const GuardSets& current) override;
  Result<void> set_paused(const Vip& vip, bool is_paused) override;
  Result<void> read(Known& known) override;
  void adopt(const GuardSets& sets) override;
  Result<std::size_t> publish_bridges(netlink::Socket& routes) override;
  std::optional<Result<ForwardOutcome>> keep_forward(const forward::Acceptance& wanted) override;
  std::string detail() const override { return detail_; }

 private:
  Result<void> send(const ipset::Edits& edits);
  Result<std::size_t> publish_bridges(netlink::Socket& routes, Family family);
  ipset::Edits ordered_changes(const Edits& edits, bool reset) const;
  void update_sizes(const Edits& edits, const GuardSets& current);

  std::string helper_;
  Layout layout_;
  ipset::Client client_;
  std::unique_ptr<ipset::Rules> rules_;
  ipset::Sizes sizes_;
  std::string detail_;
};

Result<Guard::Opened> IptablesGuard::open(const Layout& layout, bool check_only) {
  layout_ = layout;
  std::vector<forward::Accepted> accepted;
  for (const Prefix& range : ranges_of(layout)) {
    if (layout.accepts) accepted.push_back({.to = range});
  }
  rules_ = std::make_unique<ipset::Rules>(helper_, ranges_of(layout), std::move(accepted));
  const auto done = rules_->install(check_only);
  if (done) return Opened{.dropping = done->dropping, .can_request_events = false};
  detail_ = rules_->problem();
  return done.error();
}

Result<void> IptablesGuard::send(const ipset::Edits& edits) {
  for (const std::string& request : edits.requests()) {
    const auto done = client_.request(request, kEditTimeoutSeconds);
    if (done) continue;
    detail_ = client_.detail();
    // Report a missing helper as a timeout, so that no VIP is quarantined for it.
    return done.error() == Errc::no_ipset_helper ? netlink::errno_code(ETIMEDOUT) : done.error();
  }
  return {};
}

/// Returns the elements of `current` that are not in `wanted`.
template <class Item>
std::vector<Item> surplus(const std::set<Item>& current, const std::vector<Item>& wanted) {
  const std::set<Item> all{wanted.begin(), wanted.end()};
  std::vector<Item> result;
  std::set_difference(current.begin(), current.end(), all.begin(), all.end(),
                      std::back_inserter(result));
  return result;
}

/// Set changes are not atomic. Rejections are therefore added first and removed last, and a reset
/// removes only surplus elements, so that working VIPs are never interrupted.
Result<void> IptablesGuard::write(bool reset, const Edits& edits, const GuardSets& current) {
  Edits all = edits;
  if (reset) {
    Known actual;
    if (const auto read = read_iptables_guard(layout_, actual); !read) return read;
    all.vips.removed = surplus(actual.sets.vips, edits.vips.added);
    all.refused.removed = surplus(actual.sets.refused, edits.refused.added);
    all.addresses_removed = surplus(actual.sets.addresses, edits.addresses_added);
    GuardSets after;
    carry_out(edits, after);
    for (const IpAddress& address : actual.sets.hairpin) {
      if (!after.hairpin.contains(address)) all.hairpin.emplace_back(DropHairpin{address});
    }
  }
  rules_->suspend_size_check();
  if (const auto done = send(ordered_changes(all, reset)); !done) return done;
  if (reset) {
    GuardSets after;
    carry_out(edits, after);
    adopt(after);
    return {};
  }
  update_sizes(edits, current);
  rules_->expect(sizes_);
  return {};
}

ipset::Edits IptablesGuard::ordered_changes(const Edits& edits, bool reset) const {
  ipset::Edits changes;
  for (const Vip& vip : edits.refused.added) changes.change(true, Kind::refused, vip);
  for (const Vip& vip : edits.vips.removed) changes.change(false, Kind::vips, vip);
  for (const IpAddress& address : edits.addresses_added)
    changes.change(true, Kind::addresses, address);
  for (const Command& command : edits.hairpin) {
    if (const auto* put = std::get_if<PutHairpin>(&command)) {
      changes.change(true, Kind::hairpin, put->address);
    } else if (const auto* drop = std::get_if<DropHairpin>(&command)) {
      changes.change(false, Kind::hairpin, drop->address);
    }
  }
  for (const Vip& vip : edits.vips.added) changes.change(true, Kind::vips, vip);
  for (const Vip& vip : edits.refused.removed) changes.change(false, Kind::refused, vip);
  for (const IpAddress& address : edits.addresses_removed)
    changes.change(false, Kind::addresses, address);
  if (reset) {
    for (const Prefix& range : ranges_of(layout_)) changes.change(true, range);
  }
  return changes;
}

/// Updates the expected set sizes for applying `edits` to `current`.
void IptablesGuard::update_sizes(const Edits& edits, const GuardSets& current) {
  const auto adjust = [this](Kind kind, Family family, bool add, bool was_present) {
    if (add == was_present) return;
    sizes_[ipset::set_name(family, kind)] += add ? 1U : ~0U;  // modulo 2^32
  };
  const auto vips = [&](Kind kind, const nft::KeyChanges& changes, const std::set<Vip>& set) {
    for (const bool add : {true, false}) {
      for (const Vip& vip : add ? changes.added : changes.removed) {
        adjust(kind, vip.endpoint.address.family(), add, set.contains(vip));
      }
    }
  };
  vips(Kind::vips, edits.vips, current.vips);
  vips(Kind::refused, edits.refused, current.refused);
  for (const bool add : {true, false}) {
    for (const IpAddress& address : add ? edits.addresses_added : edits.addresses_removed) {
      adjust(Kind::addresses, address.family(), add, current.addresses.contains(address));
    }
  }
  for (const Command& command : edits.hairpin) {
    const auto* put = std::get_if<PutHairpin>(&command);
    const auto* drop = std::get_if<DropHairpin>(&command);
    if (put == nullptr && drop == nullptr) continue;
    const IpAddress& address = put != nullptr ? put->address : drop->address;
    adjust(Kind::hairpin, address.family(), put != nullptr, current.hairpin.contains(address));
  }
}

Result<void> IptablesGuard::set_paused(const Vip& vip, bool is_paused) {
  ipset::Edits edits;
  edits.change(is_paused, Kind::paused, vip);
  return send(edits);
}

Result<void> IptablesGuard::read(Known& known) {
  return read_iptables_guard(layout_, known);
}

void IptablesGuard::adopt(const GuardSets& sets) {
  sizes_.clear();
  for (const Prefix& range : ranges_of(layout_)) {
    const Family family = range.address.family();
    const auto count_of = [&](Kind kind, const auto& items, auto address_of) {
      sizes_[ipset::set_name(family, kind)] = static_cast<std::uint32_t>(
          std::count_if(items.begin(), items.end(),
                        [&](const auto& item) { return address_of(item).family() == family; }));
    };
    const auto of_vip = [](const Vip& vip) { return vip.endpoint.address; };
    const auto itself = [](const IpAddress& address) { return address; };
    count_of(Kind::vips, sets.vips, of_vip);
    count_of(Kind::refused, sets.refused, of_vip);
    count_of(Kind::addresses, sets.addresses, itself);
    ++sizes_[ipset::set_name(family, Kind::addresses)];  // the range
    count_of(Kind::hairpin, sets.hairpin, itself);
  }
  rules_->expect(sizes_);
}

Result<std::size_t> IptablesGuard::publish_bridges(netlink::Socket& routes, Family family) {
  using Bridge = std::pair<Prefix, std::string>;
  std::set<Bridge> wanted;
  if (!is_sysctl_on(family == Family::v4 ? "/proc/sys/net/bridge/bridge-nf-call-iptables"
                                         : "/proc/sys/net/bridge/bridge-nf-call-ip6tables")) {
    const auto found = routes::bridge_networks(routes, family);
    if (!found) return found.error();
    wanted.insert(found->begin(), found->end());
  }
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket) return socket.error();
  std::set<Bridge> current;
  const auto read = ipset::each_element(
      *socket, ipset::set_name(family, Kind::bridges), [&current](const ipset::Element& element) {
        if (!element.first) return;
        current.emplace(Prefix{*element.first, element.length}, std::string{element.interface});
      });
  if (!read) return read.error();
  ipset::Edits edits;
  std::size_t changed = 0;
  const auto change = [&](bool add, const std::set<Bridge>& from, const std::set<Bridge>& except) {
    for (const auto& [network, name] : from) {
      if (except.contains({network, name})) continue;
      edits.change(add, network, name);
      ++changed;
    }
  };
  change(true, wanted, current);
  change(false, current, wanted);
  if (const auto done = send(edits); !done) return done.error();
  return changed;
}

Result<std::size_t> IptablesGuard::publish_bridges(netlink::Socket& routes) {
  routes::Tally tally;
  for (const Prefix& range : ranges_of(layout_)) {
    tally.add(publish_bridges(routes, range.address.family()));
  }
  detail_ = rules_->problem();
  if (!detail_.empty()) return Errc::no_iptables;
  return tally.result();
}

std::optional<Result<ForwardOutcome>> IptablesGuard::keep_forward(
    const forward::Acceptance& wanted) {
  const auto report = rules_->accept(wanted.all);
  if (!report) return report.error();
  ForwardOutcome outcome;
  outcome.changed = report->changed ? 1U : 0U;
  outcome.beyond = wanted.beyond;
  if (wanted.empty()) {
    std::copy_if(report->dropping.begin(), report->dropping.end(),
                 std::back_inserter(outcome.dropping), [](const std::string& chain) {
                   return !disabled_forwarding(chain.starts_with("ip6") ? Family::v6 : Family::v4);
                 });
  } else {
    outcome.standing = {"ip filter FORWARD", "ip6 filter FORWARD"};
  }
  return outcome;
}

}  // namespace

std::unique_ptr<Guard> make_iptables_guard(const std::string& helper) {
  return std::make_unique<IptablesGuard>(helper);
}

/// A kernel without ipset support is treated as having no guard.
Result<void> read_iptables_guard(const Layout& layout, Known& known) {
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket) return socket.error();
  std::size_t active = 0;
  std::size_t families = 0;
  for (const Family family : kFamilies) {
    bool has_range = false;
    const auto done = read_ipsets(*socket, layout, family, known, has_range);
    if (!done && done.error().value() == EINVAL) return {};
    if (!done) return done;
    families += layout.range(family) ? 1U : 0U;
    active += has_range ? 1U : 0U;
  }
  if (active == 0) return {};
  known.tables = active == families ? static_cast<int>(kFamilies.size()) : 1;
  return {};
}

Result<std::size_t> count_iptables_guard() {
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket) return socket.error();
  const auto found = ipset::headers(*socket);
  return found ? found->size() : 0;
}

Result<std::vector<std::string>> remove_iptables_guard(const Layout& layout) {
  const auto current = count_iptables_guard();
  if (!current) return current.error();
  if (*current == 0) return std::vector<std::string>{};
  constexpr int kRemoveTimeoutSeconds = 15;
  ipset::Client client{layout.helper};
  auto removed = client.request("remove", kRemoveTimeoutSeconds);
  if (removed) return removed;
  return removed.error() == Errc::no_ipset_helper ? removed.error() : Errc::no_iptables;
}

}  // namespace muster::lb::ipvs
