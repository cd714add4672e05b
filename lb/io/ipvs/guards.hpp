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
    Monitor::Own ports = {};  // of the guard's nf_tables sockets, whose changes are not foreign
  };
  /// Checks kernel support and privileges. Call it first. With `check_only`, it changes nothing.
  virtual Result<Opened> open(const Layout& layout, bool check_only) = 0;
  /// Reports changes by other programs to `monitor`, until stop_repairs().
  virtual void watch(Monitor& monitor) = 0;
  /// Stops repairing the rules.
  virtual void stop_repairs() = 0;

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
  virtual void adopt(const GuardSets& sets) = 0;

  /// Updates the set of bridges on which replies bypass netfilter, and returns the number of
  /// changes. Also fails if the guard's rules are known to be broken.
  virtual Result<std::size_t> publish_bridges(netlink::Socket& routes) = 0;

  /// Implements DriverReader::keep_own_forward().
  virtual std::optional<Result<ForwardOutcome>> keep_forward(const forward::Acceptance&) = 0;

  virtual std::string detail() const = 0;
};

std::unique_ptr<Guard> make_nft_guard();
std::unique_ptr<Guard> make_iptables_guard(const std::string& helper);

// These need no Guard object, and also find what an earlier process has created.
Result<void> read_nft_guard(const Layout& layout, Known& known);
Result<void> read_iptables_guard(const Layout& layout, Known& known);
Result<std::size_t> count_iptables_guard();
Result<std::vector<std::string>> remove_iptables_guard(const Layout& layout);

}  // namespace muster::lb::ipvs
