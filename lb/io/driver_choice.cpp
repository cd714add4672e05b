#include "lb/io/driver_choice.hpp"

#include <algorithm>
#include <utility>

#include "base/io/nft/owned_table.hpp"
#include "lb/io/bpf/driver.hpp"
#include "lb/io/bpf/pins.hpp"
#include "lb/io/firewall/forward_accept.hpp"
#include "lb/io/firewall/outside_clients.hpp"
#include "lb/io/ipvs/cleanup.hpp"
#include "lb/io/ipvs/driver.hpp"
#include "lb/io/kernel/routes.hpp"
#include "lb/io/nft/driver.hpp"

namespace muster::lb {
namespace {

std::unique_ptr<Driver> make(std::string_view name, const std::string& table,
                             const std::string& helper) {
  if (name == "ipvs") return make_ipvs_driver(table, helper);
  if (name == "bpf") return make_bpf_driver(table);
  return make_nft_driver(table);
}
std::string_view other_than(std::string_view name) {
  return name == "ipvs" ? "nft" : "ipvs";
}

/// Whom balancing would take away from this node, in words; empty: nobody.
std::string taken_away(const DriverConfig& config) {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  for (const auto& range : {config.range_v4, config.range_v6}) {
    if (!range) continue;
    std::string found = socket ? routes::neighbour_in(*socket, *range) : std::string{};
    if (!found.empty()) return found + " overlaps the VIP range " + range->to_string();
    found = find_range_conflict(config.needed, *range);
    if (!found.empty()) return found;
  }
  return {};
}

/// A driver, and the one that was before it.
class Succession final : public Driver {
 public:
  Succession(std::string_view name, std::string table, std::string helper)
      : name_{name},
        table_{std::move(table)},
        helper_{std::move(helper)},
        driver_{make(first_choice(), table_, helper_)} {}

  Result<Capabilities> open(const DriverConfig& config) override {
    table_ = config.table;
    forward_ = ForwardAccept{table_};
    detail_ = taken_away(config);
    if (!detail_.empty()) return Errc::range_taken;
    std::string passed_over;
    // First of all: what asks closes its sockets, which after open()'s trials takes long.
    const bool nft_there = is_there("nft");
    const bool ipvs_there = is_there("ipvs");
    auto opened = try_open(first_choice(), config);
    if (!opened && name_ == "auto" && opened.error() != Errc::not_permitted &&
        opened.error() != Errc::bad_range && !netlink::is_passing(opened.error())) {
      passed_over = "nft: " + opened.error().message();
      if (!driver_->detail().empty()) passed_over += " (" + driver_->detail() + ")";
      opened = try_open("ipvs", config);
    }
    if (!opened) {
      if (!passed_over.empty()) detail_ = driver_->detail() + "; " + passed_over;
      return opened;
    }
    opened->passed_over = std::move(passed_over);
    bpf_ = opened->driver == "bpf";
    other_serves_ = opened->driver == "ipvs" ? nft_there : ipvs_there;
    if (other_serves_) other_ = make(other_than(opened->driver), table_, helper_);
    return opened;
  }

  /// With the other one still serving, an empty table of ours must not come between: it would
  /// refuse what it does not know yet. As "another schema" it waits for the whole state.
  Result<KernelState> read() override {
    auto state = driver_->read();
    if (state && state->schema == KernelState::Schema::absent && other_serves_) {
      state->schema = KernelState::Schema::other;
    }
    return state;
  }

  Result<std::vector<SlotCount>> read_counts() override { return driver_->read_counts(); }
  bool may_have_connected_since(TimePoint time) override {
    return driver_->may_have_connected_since(time);
  }
  std::vector<SlotCount> take_removed_counts() override { return driver_->take_removed_counts(); }
  PolicyChoice choose_policy(Policy requested, bool is_split) const override {
    return driver_->choose_policy(requested, is_split);
  }
  bool needs_samples() const override { return driver_->needs_samples(); }
  Result<ConnectionSamples> sample_connections() override { return driver_->sample_connections(); }
  std::optional<OpenCounts> read_open_connections(const Vip& vip) override {
    return driver_->read_open_connections(vip);
  }
  void adopt(const KernelState& state) override { driver_->adopt(state); }
  bool untouched() override { return driver_->untouched(); }
  Result<void> apply(const Transaction& transaction) override {
    return driver_->apply(transaction);
  }
  Result<std::size_t> publish_routes(const RouteSources& sources) override {
    return driver_->publish_routes(sources);
  }
  bool routes_outdated() const override { return driver_->routes_outdated(); }
  RouteSources find_sources() override { return driver_->find_sources(); }
  Result<std::size_t> flush_udp(const StaleJudge& judge) override {
    return driver_->flush_udp(judge);
  }
  Result<std::size_t> flush_untranslated_tcp(const std::vector<Vip>& vips) override {
    return driver_->flush_untranslated_tcp(vips);
  }
  Result<std::size_t> forget_clients(const StaleJudge& judge) override {
    return driver_->forget_clients(judge);
  }
  int unanswered_fd() const noexcept override { return driver_->unanswered_fd(); }
  std::vector<Unanswered> take_unanswered() override { return driver_->take_unanswered(); }
  int monitor_fd() const noexcept override { return driver_->monitor_fd(); }
  ForeignChanges drain_monitor() override { return driver_->drain_monitor(); }
  Result<ForwardOutcome> keep_forward(const forward::Acceptance& acceptance) override {
    const auto outside = reconcile_outside_clients(table_, acceptance.outside);
    auto outcome = keep_accept_rules(acceptance);
    if (outcome && !outside) outcome->outside_error = outside.error();
    return outcome;
  }
  /// Where the driver has rules of its own there may be no nf_tables, whose chains are others'.
  Result<ForwardOutcome> keep_accept_rules(const forward::Acceptance& acceptance) {
    auto own = driver_->keep_own_forward(acceptance);
    if (!own) return forward_.keep(acceptance);
    const auto others = forward_.keep(acceptance);
    if (!*own || !others) return *own;
    const auto add = [](std::vector<std::string>& to, const std::vector<std::string>& from) {
      for (const std::string& chain : from) {
        if (std::ranges::find(to, chain) == to.end()) to.push_back(chain);
      }
    };
    ForwardOutcome both = **own;
    both.changed += others->changed;
    add(both.standing, others->standing);
    add(both.dropping, others->dropping);
    add(both.refused, others->refused);
    return both;
  }

  Result<std::size_t> retire_others() override {
    const auto guards = driver_->retire_others();
    if (!guards) return guards;
    // Its tcp connections need nothing of it.
    if (!bpf_ && bpf::pinned(table_)) {
      const auto unpinned = retire_bpf(table_);
      if (!unpinned) return unpinned.error();
      const auto rest = retire_other();
      return rest ? Result<std::size_t>{*rest + unpinned->size()} : rest;
    }
    return retire_other();
  }

  Result<std::size_t> present() override { return driver_->present(); }
  Result<std::size_t> held_connections() override { return driver_->held_connections(); }

  Result<std::vector<std::string>> cleanup() override {
    auto removed = bpf::unpin(table_);
    if (!removed) return removed;
    std::vector<std::string> all = *std::move(removed);
    const auto rules = forward_.remove();
    if (!rules) return rules.error();
    all.insert(all.end(), rules->begin(), rules->end());
    const auto outside = reconcile_outside_clients(table_, {});
    if (!outside) return outside.error();
    if (*outside > 0) all.push_back("nftables table " + table_ + "_outside");
    auto socket = netlink::Socket::open(NETLINK_NETFILTER);
    for (const std::string& name : {table_ + "_self_test", table_ + "_wake"}) {
      const auto count = socket ? muster::nft::remove_tables(*socket, name) : std::size_t{0};
      if (!count) return count.error();
      if (*count > 0) all.push_back("nftables table " + name);
    }
    for (const std::string_view name : {"nft", "ipvs"}) {
      const auto gone = make(name, table_, helper_)->cleanup();
      if (!gone) return gone.error();
      all.insert(all.end(), gone->begin(), gone->end());
    }
    return all;
  }

  std::string detail() const override { return detail_.empty() ? driver_->detail() : detail_; }

 private:
  /// What the kernel refuses for a moment it is asked for once more, by one who knows nothing of
  /// the first time.
  Result<Capabilities> try_open(std::string_view name, const DriverConfig& config) {
    driver_ = make(name, table_, helper_);
    auto opened = driver_->open(config);
    if (opened || !netlink::is_passing(opened.error())) return opened;
    driver_ = make(name, table_, helper_);
    return driver_->open(config);
  }

  /// Whether anything of that driver's is in the kernel, or cannot be said not to be.
  bool is_there(std::string_view driver) const {
    const auto count = make(driver, table_, helper_)->present();
    return !count || *count > 0;
  }

  std::string_view first_choice() const {
    return name_ == "auto" ? std::string_view{"nft"} : std::string_view{name_};
  }

  /// Without a limit: their backends have not left, and the two do not disturb one another. No new
  /// ones may come: a Vip outside the range that is declared no more would lead to whoever has its
  /// backends' addresses by then.
  Result<std::size_t> retire_other() {
    if (!other_) return std::size_t{0};
    const auto held = other_->held_connections();
    if (!held) return held.error();
    if (*held > 0) {  // only IPVS holds any
      if (quiet_) return std::size_t{0};
      ipvs::Layout layout;
      layout.table = ipvs::guard_table(table_);
      layout.helper = helper_;
      const auto done = ipvs::quiesce(layout);
      if (!done) return done.error();
      quiet_ = true;
      return std::size_t{0};
    }
    const auto removed = other_->cleanup();
    if (!removed) return removed.error();
    other_serves_ = false;
    other_.reset();
    return removed->size();
  }

  std::string name_;
  std::string table_;
  std::string helper_;
  std::string detail_;
  ForwardAccept forward_{table_};  // the same whichever driver it is
  std::unique_ptr<Driver> driver_;
  // Only open() and the thread of read() touch these.
  std::unique_ptr<Driver> other_;  // null: there is nothing of it
  bool other_serves_ = false;
  bool quiet_ = false;  // the other one gets no new connections
  bool bpf_ = false;    // it is the driver
};

}  // namespace

bool is_driver_name(std::string_view name) noexcept {
  return name == "auto" || name == "ipvs" || name == "nft" || name == "bpf";
}

Result<std::unique_ptr<Driver>> make_driver(std::string_view name, const std::string& table,
                                            const std::string& helper) {
  if (!is_driver_name(name)) return Errc::bad_driver;
  return std::unique_ptr<Driver>{std::make_unique<Succession>(name, table, helper)};
}

}  // namespace muster::lb
