#include "daemon/static_vips/static_vips.hpp"

#include <algorithm>
#include <spdlog/spdlog.h>
#include <utility>

#include "base/io/either.hpp"
#include "base/io/token.hpp"
#include "base/text.hpp"
#include "daemon/gossip/gossip_module.hpp"
#include "dns/io/backend_lookup.hpp"

namespace muster::daemon {
namespace {

constexpr unsigned kBackendLookups = 32;  // concurrent; a few slow names do not delay the rest
/// Lookups and records arrive in bursts, which are applied together.
constexpr Duration kBatchDelay{20};
/// How long a node waits for a publisher before it applies static VIPs itself. An election takes
/// about two seconds, and a node that has met no other node may still be joining.
constexpr Duration kElectionWait{3'000};
constexpr Duration kJoinWait{10'000};
/// How long a publisher must work before its records replace a node's own changes. By then it has
/// published the same changes, so no traffic moves. One that has just started removes a VIP only
/// after External::kSettle.
constexpr Duration kHandBackWait = cluster::External::kSettle + Duration{15'000};

}  // namespace

StaticVips::StaticVips(Runtime& runtime, ClusterState& state, GossipModule& gossip)
    : config_{runtime.config},
      state_{state},
      gossip_{gossip},
      sources_{runtime.control(),
               [this] {
                 must_declare_ = true;
                 synchronize_soon();
               },
               dns::make_backend_lookup(runtime.control())},
      wake_{runtime.control(), TimePoint::max()} {
  gossip.attach(cluster::ShardKind::external, *this);
}

void StaticVips::set_identity(const NodeId& self, std::uint32_t /*epoch*/, bool may_write) {
  external_.set_self(self, may_write);
}

void StaticVips::update(std::span<const Member> members) {
  external_.set_members(members, Clock::now());
  synchronize();
}

void StaticVips::declare_initial() {
  reload();
  // The saved addresses keep a VIP working if DNS is unavailable after a restart.
  for (const VipLabel& vip : cluster::served_static_vips(cluster_.view())) {
    for (const auto& [endpoint, backend] : cluster::served_backends(cluster_.view(), vip)) {
      const bool has_port = backend.source.starts_with(kSrvPrefix);
      sources_.seed(backend.source,
                    {endpoint.address, has_port ? std::optional{endpoint.port} : std::nullopt},
                    backend.is_last_resort);
    }
  }
  declare();
  publisher_changed_ = Clock::now();
  external_.update(cluster_.view(), publisher_changed_);
}

void StaticVips::start(TaskGroup& tasks) {
  for (unsigned worker = 0; worker < kBackendLookups; ++worker) tasks.spawn(sources_.run_worker());
  tasks.spawn(run());
}

void StaticVips::synchronize() {
  if (must_declare_) {
    declare();
    gossip_.flush();
  }
  apply(Clock::now());
}

void StaticVips::synchronize_soon() {
  wake_.expires_at(TimePoint{});
}

asio::awaitable<void> StaticVips::run() {
  for (;;) {
    (void)co_await wake_.async_wait(kToken);
    co_await sleep_for(kBatchDelay);
    co_await leave_if_cancelled();
    wake_.expires_at(TimePoint::max());
    synchronize();
  }
}

void StaticVips::reload() {
  std::set<std::string> names;
  for (const ExternalVip& entry : config_.vips) {
    for (const BackendSource& source : entry.sources) names.insert(source.name);
  }
  sources_.set_hosts(names);
  joined_.set_own_entries(config_.vips, state_.task_index());
  must_declare_ = true;
}

void StaticVips::record(const ClusterDelta& delta) {
  if (!joined_.record(delta)) return;
  must_declare_ = true;
  synchronize_soon();
}

void StaticVips::declare() {
  must_declare_ = false;
  const auto families_of = [this](const VipLabel& vip) {
    return joined_.families_of(vip, cluster_.view());
  };
  declared_ = resolve_entries(config_, sources_, families_of, declared_.entries);
  external_.declare(declared_.entries);
}

void StaticVips::apply(TimePoint now) {
  const bool overriding = needs_overrides(now);
  if (std::exchange(overriding_, overriding) && !overriding) {
    state_.deliver(cluster_.end_overrides());
  }
  if (cluster_.leading() ? cluster_.busy() : !overriding) {
    external_.update(cluster_.view(), now);
    return;
  }
  Observation changes = external_.difference(cluster_.view(), now);
  if (changes == Observation{}) return;
  if (cluster_.leading()) {
    changes.recovering = cluster_.status(now).recovering;
    state_.deliver_and_continue(cluster_.begin(std::make_shared<Observation>(std::move(changes)),
                                               Clock::now(), std::chrono::system_clock::now()));
    return;
  }
  const ClusterDelta delta =
      cluster_.override_static_vips(changes, std::chrono::system_clock::now());
  if (delta.empty()) return;
  spdlog::info("cluster: applied {} static VIP backend changes locally, without a publisher",
               delta.tasks.size());
  state_.deliver(delta);
}

/// Returns true while this node must apply static VIPs itself because no publisher does.
bool StaticVips::needs_overrides(TimePoint now) {
  const GossipModule::Status& roles = gossip_.status();
  const bool has_publisher = !roles.publisher.empty() && roles.publisher != gossip_.self();
  const bool works = cluster_.leading() || (has_publisher && !roles.publisher_has_no_master);
  if (std::exchange(publisher_works_, works) != works) publisher_changed_ = now;
  const auto elapsed = now - publisher_changed_;
  if (works) return overriding_ && !cluster_.leading() && elapsed < kHandBackWait;
  return overriding_ || has_publisher || elapsed >= (roles.alive > 1 ? kElectionWait : kJoinWait);
}

std::vector<std::string> StaticVips::problems(const lb::Balancer* balancer) const {
  std::vector<std::string> problems;
  if (const std::string error = gossip_.signing_error(); !config_.vips.empty() && !error.empty()) {
    problems.push_back("The [[vip]] entries of this node are ignored: " + error);
  }
  const gossip::MemberList members = gossip_.advertised_members();
  const auto describe = [&members](const std::string& id) {
    const auto member = std::ranges::find(*members, NodeId{id}, &Member::id);
    if (member == members->end()) return id + " (down)";
    return member->address() + (member->status == MemberStatus::alive ? "" : " (down)");
  };
  if (const auto& ignored = external_.ignored_nodes(); !ignored.empty()) {
    problems.push_back("The [[vip]] entries of " + std::to_string(ignored.size()) +
                       " nodes, such as " + describe(*ignored.begin()) +
                       ", are ignored because more than " +
                       std::to_string(cluster::External::kMaxNodes) +
                       " nodes declare static VIPs; declare them on a few nodes only");
  }
  for (const auto& [vip, dispute] : external_.disputes()) {
    if (problems.size() >= kMaxVipProblems) break;
    problems.push_back(dispute.vip + " is declared differently on " +
                       join(dispute.nodes, ", ", describe) + ": the declaration on " +
                       describe(dispute.selected) + " applies; make the [[vip]] entries identical");
  }
  problems.append_range(declared_.problems);
  joined_.add_problems(declared_.entries, balancer, problems);
  return problems;
}

}  // namespace muster::daemon
