#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/io/netlink.hpp"
#include "base/result.hpp"
#include "lb/core/forward.hpp"
#include "lb/io/ipvs/kernel.hpp"
#include "lb/io/ipvs/plan.hpp"
#include "lb/io/kernel/driver.hpp"
#include "lb/io/kernel/monitor.hpp"

namespace muster::lb::ipvs {

/// The packet filter rules that complement IPVS: they reject unbalanced VIP traffic, and masquerade
/// where replies would bypass IPVS. Implemented with nf_tables (guard.hpp), or with ipsets and
/// iptables (lb/ipset). Only read() and keep_forward() may be called outside the control thread.
class Guard {
 public:
  virtual ~Guard() = default;
  /// Returns `nft` or `iptables`.
  virtual std::string_view name() const noexcept = 0;

  struct Opened {
    std::string ejection_missing = {};       // why unresponsive backends cannot be detected, if so
    std::vector<std::string> dropping = {};  // as in Capabilities
    bool can_request_events = true;          // of individual flows, in spite of nf_conntrack_events
  };
  /// Checks kernel support and privileges. Call it first. With `check_only`, it changes nothing.
  virtual Result<Opened> open(const Layout& layout, bool check_only) = 0;
  /// Returns the netlink port that identifies notifications of this guard's own changes.
  virtual std::uint32_t port() const noexcept { return 0; }
  /// The same for the repairs that read() makes.
  virtual std::uint32_t reader_port() const noexcept { return 0; }
  /// Reports changes by other programs to `monitor`, which must outlive the guard.
  virtual void watch(Monitor& monitor) = 0;
  /// Stops repairing the rules.
  virtual void stop_repairs() {}

  /// Returns true if the set `vips` admits new connections, so a VIP is added after its IPVS
  /// service is ready. Otherwise the set marks muster's services, and a VIP is added before its
  /// service.
  virtual bool vips_set_admits() const noexcept = 0;

  /// Applies `edits` to the sets, which contain `current`. With `reset`, it rebuilds the guard from
  /// `edits` alone.
  virtual Result<void> write(bool reset, const Edits& edits, const GuardSets& current) = 0;
  /// Starts or stops dropping the SYNs to a TCP VIP. A pause ends by itself after three seconds.
  virtual Result<void> set_paused(const Vip& vip, bool is_paused) = 0;
  /// Adds the set contents to `known`, with the number of families present and whether the guard is
  /// intact.
  virtual Result<void> read(Known& known) = 0;
  /// Accepts the result of read() as the expected state.
  virtual void adopt(const GuardSets&) {}

  /// Updates the set of bridges on which replies bypass netfilter, and returns the number of
  /// changes. Also fails if the guard's rules are known to be broken.
  virtual Result<std::size_t> publish_bridges(netlink::Socket& routes) = 0;

  /// Implements Driver::keep_forward(). Returns nothing if the guard does not manage those rules.
  virtual std::optional<Result<ForwardOutcome>> keep_forward(const forward::Acceptance&) {
    return std::nullopt;
  }

  virtual std::string detail() const = 0;
};

std::unique_ptr<Guard> make_nft_guard();
std::unique_ptr<Guard> make_iptables_guard(const std::string& helper);

/// Adds the sets of both kinds of guard to `known`, even if an earlier process created them.
Result<void> read_guards(const Layout& layout, Known& known);
/// Returns the number of tables and sets that belong to either kind of guard.
Result<std::size_t> count_guards(const Layout& layout);
/// Removes all guards but the one named `except`. Returns a description of each removed object.
Result<std::vector<std::string>> remove_guards(const Layout& layout, std::string_view except = {});

}  // namespace muster::lb::ipvs
