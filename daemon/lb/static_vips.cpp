#include "daemon/lb/static_vips.hpp"

#include <algorithm>
#include <spdlog/spdlog.h>
#include <utility>

#include "base/text.hpp"
#include "daemon/gossip/gossip_module.hpp"

namespace muster::daemon {
namespace {

constexpr unsigned kBackendLookups = 32;      // concurrent; a few slow names do not delay the rest
constexpr std::size_t kMaxVipProblems = 100;  // the status shows only the first few
/// How long a node waits for a publisher before it applies static VIPs itself. An election takes
/// about two seconds, and a node that has met no other node may still be joining.
constexpr Duration kElectionWait{3'000};
constexpr Duration kJoinWait{10'000};
/// How long a publisher must work before its records replace a node's own changes. By then it has
/// published the same changes, so no traffic moves. One that has just started removes a VIP only
/// after External::kSettle.
constexpr Duration kHandBackWait = cluster::External::kSettle + Duration{15'000};

bool is_same_vip(const VipLabel& a, const VipLabel& b) {
  return a.host == b.host && a.port == b.port && a.protocol == b.protocol;
}

}  // namespace

StaticVips::StaticVips(Runtime& runtime, ClusterState& state, GossipModule& gossip)
    : config_{runtime.config},
      state_{state},
      gossip_{gossip},
      hosts_{runtime.control(), [this] { must_declare_ = true; }},
      vip_ranges_{*Prefix::parse(config_.lb.vip_range_v4),
                  *Prefix::parse(config_.lb.vip_range_v6)} {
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
      hosts_.seed(backend.host, endpoint.address);
    }
  }
  declare();
  publisher_changed_ = Clock::now();
  external_.update(cluster_.view(), publisher_changed_);
}

void StaticVips::start(TaskGroup& tasks) {
  for (unsigned worker = 0; worker < kBackendLookups; ++worker) tasks.spawn(hosts_.run_worker());
}

void StaticVips::synchronize() {
  if (must_declare_) {
    declare();
    gossip_.flush();
  }
  apply(Clock::now());
}

void StaticVips::reload() {
  std::set<std::string> names;
  for (const ExternalVip& entry : config_.vips) {
    for (const HostBackend& backend : entry.hosts) names.insert(backend.host);
  }
  hosts_.set_hosts(names);
  must_declare_ = true;
}

void StaticVips::declare() {
  must_declare_ = false;
  host_problems_.clear();
  std::vector<ExternalVip> next = config_.vips;
  for (ExternalVip& entry : next) {
    bool complete = true;
    for (HostBackend& backend : entry.hosts) complete = resolve(backend, entry.vip) && complete;
    if (complete) continue;
    // The previous backends keep serving during the first lookup of a new name.
    const auto previous = std::ranges::find_if(
        declared_, [&entry](const ExternalVip& one) { return is_same_vip(one.vip, entry.vip); });
    if (previous != declared_.end()) entry = *previous;
  }
  declared_ = std::move(next);
  external_.declare(declared_);
}

/// Fills in the backend's addresses. Returns false if its first lookup is still running.
bool StaticVips::resolve(HostBackend& backend, const VipLabel& vip) {
  const HostCache::Entry& entry = hosts_.at(backend.host);
  for (const IpAddress& address : entry.addresses) {
    const auto contains = [&address](const Prefix& range) { return range.contains(address); };
    const bool is_vip = std::ranges::any_of(vip_ranges_, contains);
    if (address.is_unicast() && !address.is_loopback() && !is_vip) {
      backend.addresses.push_back(address);
    }
  }
  // Many names have IPv6 addresses that an IPv4-only cluster cannot reach.
  if (std::ranges::any_of(backend.addresses, &IpAddress::is_v4)) {
    std::erase_if(backend.addresses, [](const IpAddress& address) { return address.is_v6(); });
  }
  if (!entry.attempted) return !backend.addresses.empty();
  const bool usable = !backend.addresses.empty();
  if ((usable && entry.error.empty()) || host_problems_.size() >= kMaxVipProblems) return true;
  const std::string subject =
      "The backend " + backend.host + " of " + cluster::static_vip_text(vip);
  if (entry.error.empty()) {
    host_problems_.push_back(
        subject + " is ignored because it resolves to " + entry.addresses.front().to_string() +
        ", a loopback, non-unicast or VIP address; use the server's real name");
  } else {
    host_problems_.push_back(
        subject + " cannot be resolved (" + entry.error + "), so " +
        (usable ? "its last addresses stay in use" : "it receives no connections") +
        "; check the name and this node's name servers");
  }
  return true;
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

std::vector<std::string> StaticVips::problems() const {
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
  problems.insert(problems.end(), host_problems_.begin(), host_problems_.end());
  return problems;
}

}  // namespace muster::daemon
