#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <boost/system/error_category.hpp>

#include "base/endpoint.hpp"
#include "base/prefix.hpp"
#include "base/result.hpp"
#include "base/time.hpp"
#include "lb/core/connection_sample.hpp"
#include "lb/core/forward.hpp"
#include "lb/core/plan.hpp"
#include "lb/core/range_conflicts.hpp"

namespace muster::lb {

/// Why the load balancer cannot work here at all; message() is for people.
enum class Errc {
  not_permitted = 1,  // CAP_NET_ADMIN is missing
  no_nftables,        // the kernel has no nf_tables
  no_ipvs,            // the kernel has no IPVS
  no_scheduler,       // it has, but not this scheduler
  bad_driver,         // no such driver
  missing_feature,    // it has, but not all that is needed: see status().last_error
  bad_range,          // a Vip range is not `address/length`
  no_bpf_build,       // muster was built without the bpf driver
  no_bpf,             // the kernel cannot run its programs: see OpenError::detail
  no_bpf_fs,          // no BPF file system at /sys/fs/bpf
  no_cgroup2,         // no cgroup2 hierarchy, or not its root
  bpf_not_permitted,  // CAP_BPF is missing, or the BPF file system is not ours to write
  range_taken,        // hosts that this node has to reach have addresses in a Vip range
  ipvs_settings,      // net.ipv4.vs.* is not as it has to be, and not ours to write
  no_iptables,        // ipset or iptables cannot create the IPVS guard; see OpenError::detail
  no_ipset_helper,    // muster-ipset, which changes those, cannot be reached
};
const boost::system::error_category& error_category() noexcept;
inline ErrorCode make_error_code(Errc code) noexcept {
  return {static_cast<int>(code), error_category()};
}

/// Where muster-ipset listens.
inline constexpr std::string_view kIpsetHelper = "/run/muster-ipset.sock";

struct DriverConfig {
  std::string table = "muster";
  std::optional<Prefix> range_v4;
  std::optional<Prefix> range_v6;
  Policy policy = Policy::random;  // what services will mostly ask for
  /// IPVS: the scheduler that stands for Policy::random. It spreads no worse, and wlc also looks
  /// at how many connections are open.
  std::string scheduler = "wlc";
  /// IPVS: how long connections to a backend that has left may go on. It cannot let them go on
  /// without keeping the backend; the other drivers can, and do.
  Duration drain{std::chrono::minutes{10}};
  /// IPVS: whether the backend is still one of the Vip's, though it may get no new connections:
  /// then it has not left. Asked on the control thread. Empty: none is.
  std::function<bool(const Vip&, const Endpoint&)> is_declared = {};
  /// IPVS: what is to stand around it: `nft`, `iptables`, or `auto`, nft where the kernel has it.
  std::string guard = "auto";
  /// Its rules let connections to Vips through from the start, as ForwardRules will ask.
  bool forward_accept = false;
  /// bpf: the cgroup2 folder whose processes are served without nftables. Empty: all, the root's.
  std::string bpf_cgroup = {};
  /// None of them may lie in a range of Vips.
  std::vector<RequiredAddress> needed = {};
  /// open() finds out what there is, and changes no settings.
  bool check_only = false;

  const std::optional<Prefix>& range(Family family) const {
    return family == Family::v4 ? range_v4 : range_v6;
  }
  /// Returns true for the VIPs of the self-test, whose connections are not reported.
  bool is_probe(const Vip& vip) const;
};

struct Capabilities {
  std::string driver;
  /// Why a connection to a dead backend fails instead of moving on; empty if it moves on.
  std::string syn_failover_missing = {};
  /// Why backends that do not answer are not noticed; empty if they are, or SYN failover is
  /// missing.
  std::string ejection_missing = {};
  std::string passed_over = {};  // driver auto: why not a better one; empty if there is none
  std::string guard = {};        // IPVS: `nft` or `iptables`
  /// Chains of iptables that drop what is sent to Vips, as far as only the guard can tell.
  std::vector<std::string> dropping = {};
  bool has_separate_counters = false;  // DriverReader::read_counts() works
};

/// Rules that are there once some Vip has needed them.
struct SizeClass {
  Family family;
  Protocol protocol;
  Selector selector;
  friend auto operator<=>(const SizeClass&, const SizeClass&) = default;
};

/// The VIPs whose connections the nft driver counts. A family has an entry if its table has the
/// rules for that.
using CountedVips = std::map<Family, std::set<Vip>>;

/// How a driver implements a requested policy.
struct PolicyChoice {
  Policy policy = Policy::random;  // for the Selector
  std::string_view note = {};      // a literal that explains a difference which users can notice
};

/// What is there of ours.
struct KernelState {
  enum class Schema : std::uint8_t { absent, current, other };
  Schema schema = Schema::absent;
  AppliedTable vips = {};
  std::set<IpAddress> hairpin = {};
  std::set<SizeClass> classes = {};
  /// New connections counted by each slot, as AppliedTable numbers them.
  std::map<Vip, std::vector<std::uint64_t>> connections = {};
  /// The same where the kernel counts by backend and knows of no slots.
  std::map<Vip, std::map<Endpoint, std::uint64_t>> backend_connections = {};
  /// The read cannot have omitted elements, so it needs no repetition.
  bool is_confirmed = false;
  /// The number of tables whose rules read() has repaired in place.
  std::size_t repaired_tables = 0;
  /// What the driver itself wants to know of its own read once it is adopted.
  struct Own {
    virtual ~Own() = default;
  };
  std::shared_ptr<Own> own = {};
  CountedVips counted_vips = {};
};

/// One all-or-nothing change. Hairpin entries and slots may come in any order within it.
struct Transaction {
  /// Puts an empty table of the current schema in the place of whatever is there, in the same
  /// instant as `commands`.
  bool reset = false;
  std::vector<Command> commands = {};
};

/// The source addresses of our routes; none: no route of that family.
struct RouteSources {
  std::optional<IpAddress> v4 = {};
  std::optional<IpAddress> v6 = {};
  std::vector<IpAddress> node = {};   // all addresses of this node that others may know it by
  std::vector<IpAddress> inner = {};  // those that it has for itself, such as DC/OS's for DNS
  bool link_local = false;            // it has such, too, which are of no use to Vips
  friend auto operator<=>(const RouteSources&, const RouteSources&) = default;
};

/// For each Vip the backends that old udp flows, or remembered clients, may still go to; those of
/// any other are stale.
using UdpKeep = std::map<Vip, std::set<Endpoint>>;

/// The same while one thread judges the kernel by it and another goes on changing that: what is
/// read may be younger than the list, so who joins meanwhile is spared.
class StaleJudge {
 public:
  /// A VIP in `swept_ranges` that is missing from `keep` has no backends.
  explicit StaleJudge(UdpKeep keep, std::vector<Prefix> swept_ranges = {}, bool has_new_vips = true)
      : keep_{std::move(keep)},
        swept_ranges_{std::move(swept_ranges)},
        has_new_vips_{has_new_vips} {}

  const UdpKeep& keep() const noexcept { return keep_; }
  const std::vector<Prefix>& swept_ranges() const noexcept { return swept_ranges_; }
  /// Returns true if flows may have begun while their VIP was not balanced.
  bool has_new_vips() const noexcept { return has_new_vips_; }
  /// True: `vip` is concerned, and nothing may go on to `backend`. Any thread.
  bool is_stale(const Vip& vip, const Endpoint& backend) const;
  /// To be called before the kernel hears of the backends that `commands` bring. Any thread.
  void spare(const std::vector<Command>& commands);

 private:
  bool excludes(const Vip& vip, const Endpoint& backend) const;

  const UdpKeep keep_;
  const std::vector<Prefix> swept_ranges_;
  const bool has_new_vips_;
  mutable std::mutex mutex_;
  std::set<std::pair<Vip, Endpoint>> joined_;  // guarded by mutex_
};

/// What an update of the accept rules found and did. Chains are named as nft(8) names them: `ip
/// filter FORWARD`.
struct ForwardOutcome {
  std::size_t changed = 0;            // rules put in or taken out
  std::vector<std::string> standing;  // chains that hold all of ours
  /// Chains that drop whatever no rule of theirs accepts, and do not hold ours, of families that
  /// this node forwards.
  std::vector<std::string> dropping;
  std::vector<std::string> refused;  // chains that could not be changed, each with the reason
  std::size_t beyond = 0;            // chains and Vips there was no room for
  ErrorCode outside_error = {};      // why Acceptance::outside could not be applied
};

/// A tcp connection that got no answer.
struct Unanswered {
  Vip vip;
  Endpoint backend;
  std::optional<Endpoint> client = {};  // known only in the host's namespace, like the next field
  /// The backend of the retransmission that has replaced this SYN's conntrack entry.
  std::optional<Endpoint> next_backend = {};
};

/// What other programs have changed.
struct ForeignChanges {
  bool own_state = false;  // muster's tables or routes; also set if notifications were lost
  bool firewall = false;   // other tables; also set if notifications were lost
  bool addresses = false;  // this node's addresses or uplinks, so the routes may be outdated
  /// `own_state` is set only because notifications were lost, so nothing may have changed.
  bool is_unconfirmed = false;
};

/// New connections that one slot has counted.
struct SlotCount {
  Vip vip;
  std::uint32_t index = 0;
  Endpoint backend;
  std::uint64_t connections = 0;
};

/// The part of a driver that changes the kernel. The control thread owns it. No function has a
/// default, so the compiler rejects a driver that omits one.
class Driver {
 public:
  virtual ~Driver() = default;

  /// `is_split`: the weights must divide the new connections between a canary and the main app.
  virtual PolicyChoice choose_policy(Policy requested, bool is_split) const = 0;
  /// Returns true while a VIP's weights depend on DriverReader::sample_connections().
  virtual bool needs_samples() const = 0;
  /// Returns nothing unless the kernel implements least connections itself.
  virtual std::optional<OpenCounts> read_open_connections(const Vip& vip) = 0;

  /// Accepts a result of DriverReader::read() as the kernel's state. It may empty `state.own`.
  virtual void adopt(const KernelState& state) = 0;
  /// Returns true if another read would find nothing new, because drain_monitor() has reported no
  /// change since adopt(). Other programs' tables do not matter.
  virtual bool untouched() = 0;
  /// Applies all of `transaction` or nothing. IPVS has no transactions, so an error from its kernel
  /// can leave a part applied. After an error, the caller must read and plan again, or split the
  /// transaction to find the rejected VIP. Applying a part twice is harmless.
  virtual Result<void> apply(const Transaction& transaction) = 0;

  /// Returns this node's source addresses, as routes::find_sources() does.
  virtual RouteSources find_sources(const RouteSources& before) = 0;
  /// Reconciles the routes and the set of bridges, and returns the number of changes.
  virtual Result<std::size_t> publish_routes(const RouteSources& sources) = 0;
  /// Returns true if apply() has changed the set of needed routes since publish_routes().
  virtual bool routes_outdated() const = 0;

  /// Becomes readable when another program may have changed muster's state.
  virtual int monitor_fd() const noexcept = 0;
  /// Reads the pending notifications.
  virtual ForeignChanges drain_monitor() = 0;

  /// Returns the kernel's description of the last error, if it gave one.
  virtual std::string detail() const = 0;
};

/// The part of a driver that does slow work. One worker thread owns it, and may use it while the
/// control thread uses the Driver.
class DriverReader {
 public:
  virtual ~DriverReader() = default;

  /// The result may be inconsistent if the table changes during the read. The caller tracks its own
  /// changes, and the monitor reports those of other programs. Repairs damaged rules first, unless
  /// the driver is `check_only`.
  virtual Result<KernelState> read() = 0;
  /// Returns the slots that have counted anything, in any order. This costs far less than read().
  /// A slot may be missing or repeated while the table changes. The self-test's may be omitted.
  virtual Result<std::vector<SlotCount>> read_counts() = 0;
  /// Returns the final counter values of the slots that Driver::apply() has replaced or dropped
  /// since the last call. Call it after each read.
  virtual std::vector<SlotCount> take_removed_counts() = 0;
  /// Returns true if a TCP connection that the counters miss may have begun since `time`.
  virtual bool may_have_connected_since(TimePoint time) = 0;
  virtual Result<ConnectionSamples> sample_connections() = 0;

  /// Deletes the UDP flows that `judge` reports as stale, and returns their number.
  virtual Result<std::size_t> flush_udp(const StaleJudge& judge) = 0;
  /// Deletes the conntrack entries of TCP connections to `vips` that began while the rules were
  /// missing, and returns their number.
  virtual Result<std::size_t> flush_untranslated_tcp(const std::vector<Vip>& vips) = 0;
  /// Deletes the affinity of clients whose backend is stale, and returns their number.
  virtual Result<std::size_t> forget_clients(const StaleJudge& judge) = 0;
  /// Reconciles the accept rules in a firewall that only this driver can change, if there is one.
  virtual std::optional<Result<ForwardOutcome>> keep_own_forward(
      const forward::Acceptance& acceptance) = 0;
};

class UnansweredWatch;

/// A driver for the network namespace that it was opened in.
struct OpenedDriver {
  struct Host {
    std::string ipset_helper;
    bool has_previous_driver = false;  // nft's state was in the kernel for ipvs, or the reverse
  };

  Capabilities capabilities;
  std::unique_ptr<Driver> driver = {};
  std::unique_ptr<DriverReader> reader = {};
  std::shared_ptr<UnansweredWatch> unanswered = {};  // the control thread's; null without ejection
  /// Set only for the host's kernel, which also has firewalls and possibly another driver's state.
  std::optional<Host> host = {};
};

struct OpenError {
  ErrorCode code;           // an Errc, or the kernel's error
  std::string detail = {};  // the specific cause, if known
};
using OpenResult = Result<OpenedDriver, OpenError>;
using DriverOpener = std::function<OpenResult(const DriverConfig&)>;

}  // namespace muster::lb

template <>
struct boost::system::is_error_code_enum<muster::lb::Errc> : std::true_type {};
