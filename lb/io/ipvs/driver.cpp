#include "lb/io/ipvs/driver.hpp"

#include <algorithm>

#include "lb/core/driver_limits.hpp"
#include "lb/core/kinds.hpp"
#include "lb/io/ipvs/shared_state.hpp"
#include "lb/io/kernel/conntrack.hpp"
#include "lb/io/kernel/routes.hpp"
#include "lb/io/kernel/unanswered.hpp"

namespace muster::lb {
namespace {

/// Exceeds the 7,200 s until the first keepalive (tcp_keepalive_time).
constexpr std::uint32_t kTcpSeconds = 7500;
/// Equals conntrack's timeout for VIPs. After the client has closed, IPVS always allows 60 s.
constexpr std::uint32_t kServerClosedSeconds = 3600;

class IpvsReader final : public DriverReader {
 public:
  explicit IpvsReader(std::shared_ptr<IpvsSharedState> shared) : shared_{std::move(shared)} {}

  Result<KernelState> read() override;
  // IPVS counts every connection, by backend, and read() returns the counts.
  Result<std::vector<SlotCount>> read_counts() override { return std::vector<SlotCount>{}; }
  std::vector<SlotCount> take_removed_counts() override { return {}; }
  bool may_have_connected_since(TimePoint) override { return false; }
  Result<ConnectionSamples> sample_connections() override { return ConnectionSamples{}; }
  Result<std::size_t> flush_udp(const StaleJudge& judge) override { return flush_stale_udp(judge); }
  // IPVS balances without conntrack's translation, and expires a removed backend's affinity itself.
  Result<std::size_t> flush_untranslated_tcp(const std::vector<Vip>&) override { return 0U; }
  Result<std::size_t> forget_clients(const StaleJudge&) override { return 0U; }
  std::optional<Result<ForwardOutcome>> keep_own_forward(
      const forward::Acceptance& acceptance) override {
    return shared_->guard->keep_forward(acceptance);
  }

 private:
  void merge_final_counts(KernelState& state);

  std::shared_ptr<IpvsSharedState> shared_;
};

Result<KernelState> IpvsReader::read() {
  auto known = ipvs::read_kernel(shared_->layout, shared_->guard.get());
  if (!known) return known.error();
  KernelState state{.repaired_tables = known->repaired_tables};
  if (known->tables > 0 || !known->services.empty() || !known->routes.empty()) {
    const bool whole = known->tables == static_cast<int>(kFamilies.size()) && known->intact;
    state.schema = whole ? KernelState::Schema::current : KernelState::Schema::other;
  }
  if (state.schema == KernelState::Schema::current) {
    for (const auto& [vip, kept] : known->services) {
      Applied applied =
          applied_of(kept.weights, shared_->policy_of(kept.scheduler), kept.affinity_seconds);
      if (!applied.empty()) state.vips.emplace_hint(state.vips.end(), vip, std::move(applied));
    }
    for (const Vip& vip : known->sets.refused) state.vips[vip].refuses = true;
    state.hairpin = known->sets.hairpin;
    state.backend_connections = std::move(known->connections);
    merge_final_counts(state);
  }
  state.own = std::make_shared<ipvs::Known>(std::move(*known));
  return state;
}

/// Reports removed backends in one more read. They are not passed to take_removed_counts(), because
/// IPVS resumes the counter of a backend that returns.
void IpvsReader::merge_final_counts(KernelState& state) {
  const std::scoped_lock lock{shared_->final_counts_mutex};
  for (const auto& [key, connections] : std::exchange(shared_->final_counts, {})) {
    std::uint64_t& count = state.backend_connections[key.first][key.second];
    count = std::max(count, connections);
  }
}

/// Checks IPVS and its settings. This precedes the guard, whose rules would stay after a failure.
Result<void, OpenError> prepare_ipvs(ipvs::Link& link, const DriverConfig& config) {
  for (const Family family : kFamilies) {
    if (family == Family::v6 && !config.range_v6) continue;
    const auto done = link.probe(family, config.scheduler);
    if (done) continue;
    const ErrorCode error = done.error();
    const bool is_explained = error.category() == error_category() || netlink::is_passing(error);
    return OpenError{is_explained ? error : make_error_code(Errc::missing_feature),
                     error == Errc::no_scheduler ? ipvs::scheduler_fix(config.scheduler)
                                                 : "IPVS: " + error.message()};
  }
  std::string detail;
  const auto set = config.check_only ? ipvs::check_sysctls(detail) : ipvs::set_sysctls(detail);
  if (!set) return OpenError{set.error(), detail};
  if (config.check_only) return {};
  const auto done = link.raise_timeouts(kTcpSeconds, kServerClosedSeconds);
  if (!done) return OpenError{done.error()};
  return {};
}

/// Opens the configured guard. For `auto`, that is the first one that works.
Result<ipvs::Guard::Opened, OpenError> open_guard(IpvsSharedState& shared) {
  const DriverConfig& config = shared.config;
  std::string nft_failure;
  if (config.guard != "iptables") {
    shared.guard = ipvs::make_nft_guard();
    const auto opened = shared.guard->open(shared.layout, config.check_only);
    if (opened) return *opened;
    const ErrorCode error = opened.error();
    if (config.guard == "nft" || error == Errc::not_permitted || netlink::is_passing(error)) {
      return OpenError{error, shared.guard->detail()};
    }
    nft_failure = "; with nf_tables: " + error.message();
  }
  shared.guard = ipvs::make_iptables_guard(shared.layout.helper);
  const auto opened = shared.guard->open(shared.layout, config.check_only);
  if (!opened) return OpenError{opened.error(), shared.guard->detail() + nft_failure};
  return *opened;
}

}  // namespace

OpenResult open_ipvs_driver(const DriverConfig& config, const std::string& helper) {
  const auto shared = std::make_shared<IpvsSharedState>();
  shared->config = config;
  shared->layout = {.table = ipvs::guard_table(config.table),
                    .helper = helper,
                    .range_v4 = config.range_v4,
                    .range_v6 = config.range_v6,
                    .accepts = config.forward_accept};
  auto routes = netlink::Socket::open(NETLINK_ROUTE);
  if (!routes) return OpenError{routes.error()};
  auto link = ipvs::Link::open();
  if (!link) return OpenError{link.error()};
  if (const auto done = prepare_ipvs(*link, config); !done) return done.error();
  const auto guard_state = open_guard(*shared);
  if (!guard_state) return guard_state.error();
  Monitor::Own ports = guard_state->ports;
  ports.routes = routes->port();
  auto monitor = Monitor::open(shared->layout.table, ports, routes::kIpvs);
  if (!monitor) return OpenError{monitor.error()};
  OpenedDriver opened{
      {.driver = std::string{kIpvsLimits.driver},
       .syn_failover_missing = std::string{kIpvsLimits.syn_failover},
       .ejection_missing = guard_state->ejection_missing,
       .guard = std::string{shared->guard->name()},
       .dropping = guard_state->dropping},
      make_ipvs_writer(shared, std::move(*link), std::move(*routes), std::move(*monitor)),
      std::make_unique<IpvsReader>(shared)};
  if (guard_state->ejection_missing.empty() && !config.check_only) {
    if (const auto done = watch_unanswered(opened); !done) return OpenError{done.error()};
  }
  // The subscription stays, so that detection resumes as soon as the operator enables the events.
  if (!guard_state->can_request_events && are_conntrack_events_off()) {
    opened.capabilities.ejection_missing =
        "net.netfilter.nf_conntrack_events is 0, but the iptables guard needs it to be 1";
  }
  return opened;
}

}  // namespace muster::lb
