#include "daemon/gossip/mesh.hpp"

#include <algorithm>
#include <chrono>
#include <spdlog/spdlog.h>
#include <utility>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <prometheus/gauge.h>
#include <prometheus/registry.h>

#include "base/io/bulk.hpp"
#include "daemon/health/lost_nodes.hpp"
#include "daemon/lb/drain_support.hpp"
#include "daemon/version.hpp"
#include "host/port_owner.hpp"

namespace muster::daemon {
namespace {

namespace asio = boost::asio;

constexpr Duration kDecideEvery{500};
constexpr unsigned kKeepMembersEvery = 60;  // in units of kDecideEvery
constexpr unsigned kFindAgentEvery = 10;
constexpr std::size_t kMaxDisputesShown = 100;  // the status shows only the first few
constexpr std::size_t kInboxSlice = 500;        // records at a stretch: some 10 ms
// Who was there before this node is no news to it.
constexpr Duration kGettingToKnow{10'000};
constexpr std::chrono::seconds kStoreIdentity{1};
static_assert(cluster::kMaxVips <= gossip::kMaxShardRecords, "all VIPs are in one shard");

prometheus::Gauge& gauge(prometheus::Registry& registry, const char* name, const char* help) {
  return prometheus::BuildGauge().Name(name).Help(help).Register(registry).Add({});
}

/// What this node tells of itself, besides what its part in the cluster is.
std::map<std::string, std::string> about_self(const Config& config, const Publishers& publishers) {
  auto about = publishers.endorsement();
  about.emplace("version", kVersion);
  about.emplace(kAbilitiesKey, kAbilities);
  about.emplace(kSourceKey, config.mesos.source_is_agent ? "agent" : "master");
  if (const std::string boot = boot_id(); !boot.empty()) about.emplace(cluster::kBootKey, boot);
  return about;
}

Identity identity_of(const Config& config) {
  FoundIdentity found = load_identity(config.state.directory);
  if (!found.problem.empty()) spdlog::warn("gossip: {}", found.problem);
  return found.identity;
}

}  // namespace

Mesh::Mesh(asio::any_io_executor control, asio::thread_pool& workers, asio::thread_pool& disk,
           const Config& config, cluster::Cluster& cluster, cluster::External& external,
           Marathons& marathons, Networks& networks, mesos::Observer* observer,
           prometheus::Registry& registry, OnDelta on_delta, OnNews on_news)
    : control_{std::move(control)},
      workers_{workers},
      disk_{disk},
      config_{config},
      cluster_{cluster},
      external_{external},
      marathons_{marathons},
      networks_{networks},
      observer_{observer},
      registry_{registry},
      on_delta_{std::move(on_delta)},
      on_news_{std::move(on_news)},
      identity_{identity_of(config)},
      publishers_{config, identity_.id},
      participant_{
          cluster,
          identity_.id,
          observer == nullptr || !publishers_.hindrance().empty() ? "no" : config.mesos.observer,
          observer == nullptr && config.gossip.join.empty() &&
              load_members(config.state.directory).empty(),
          about_self(config, publishers_),
          Clock::now()},
      publishing_{
          gauge(registry, "muster_cluster_publisher", "1 while this node is the publisher")},
      held_{gauge(registry, "muster_cluster_held_host_deaths",
                  "Failed hosts whose backends are kept by hold-down because too many hosts failed "
                  "simultaneously")} {
  read_keys();  // a mistake is said before anything runs
  // Two lives within a second must not take each other for the same. A disk that hangs does not
  // keep a node from serving: the wait alone makes the next life a later one.
  if (keep_identity().wait_for(kStoreIdentity) != std::future_status::ready) {
    spdlog::warn("state: the disk is not responding; changes are not saved until it recovers");
  }
  if (const std::string why = hindrance(); !why.empty()) {
    const auto level = config.mesos.observer == "yes" ? spdlog::level::warn : spdlog::level::info;
    spdlog::log(level, "cluster: this node cannot become the publisher: {}", why);
  }
}

Mesh::~Mesh() {
  stop();
}

gossip::NodeCallbacks Mesh::callbacks() {
  gossip::NodeCallbacks out;
  out.on_members_changed = [this](const std::vector<Member>& changed) { on_members(changed); };
  out.on_records = [this](std::vector<gossip::RecordWrite> writes) {
    on_records(std::move(writes));
  };
  out.on_superseded = [this] { on_superseded(); };
  out.on_shard_lost = [this](const std::string& shard) { on_shard_lost(shard); };
  out.on_yield = [this](const Endpoint& other) { on_yield(other); };
  out.on_epoch = [this](std::uint32_t epoch) {
    if (yielded_to_) return;
    identity_.epoch = epoch;
    marathons_.set_self(identity_.id, epoch, publishers_.hindrance().empty());
    if (epoch >= gossip::kLastNumber) {
      spdlog::error(
          "gossip: other nodes will ignore this node: a forged message exhausted the epoch counter "
          "of its ID; restart the daemon to get a new ID. The gossip key may be compromised; see "
          "docs/threat-model.md");
    }
    keep_identity();
  };
  if (on_question_) {
    out.on_question = [this](const std::string& question, Answer answer) {
      if (!stopped_) on_question_(question, std::move(answer));
    };
  }
  out.on_problem = [](const std::string& problem) { spdlog::warn("gossip: {}", problem); };
  return out;
}

bool Mesh::start() {
  gossip::NodeOptions options = node_options();
  cluster_.set_self(identity_.id, agent_at_);
  marathons_.set_self(identity_.id, identity_.epoch, publishers_.hindrance().empty());
  external_.set_self(identity_.id, publishers_.hindrance().empty());
  networks_.set_self(identity_.id, publishers_.hindrance().empty());
  const Endpoint listen = options.listen;
  std::string addresses = to_string(listen);
  for (const Endpoint& at : options.listen_also) addresses += ", " + to_string(at);
  const bool nameless = options.advertised.empty() && !listen.address.is_unicast();
  auto node = gossip::Node::start(std::move(options), callbacks(), control_, registry_);
  if (!node) {
    const bool no_key = node.error() == boost::system::errc::permission_denied;
    spdlog::error("gossip: cannot listen on {}: {}{}", to_string(listen), node.error().message(),
                  no_key ? "; addresses other than loopback require gossip.key_file (64 "
                           "hexadecimal digits, the same on every node) or gossip.insecure = true"
                  : nameless
                      ? "; there is no address to advertise to other nodes, so set node.address"
                      : host::bind_advice(node.error(), {listen}, "gossip.listen"));
    return false;
  }
  node_ = std::move(*node);
  started_ = Clock::now();
  spdlog::info("gossip: listening on {} as node {}", addresses, identity_.id.str());
  return true;
}

void Mesh::stop() {
  stopped_ = true;
  if (node_ != nullptr) node_->stop();
}

asio::awaitable<void> Mesh::run() {
  asio::steady_timer timer{control_};
  for (unsigned round = 0;; ++round) {
    decide();
    if (round % kKeepMembersEvery == kKeepMembersEvery - 1) keep_members();
    if (round % kFindAgentEvery == kFindAgentEvery - 1) find_agent();
    timer.expires_after(kDecideEvery);
    const auto [error] = co_await timer.async_wait(asio::as_tuple(asio::use_awaitable));
    if (error) co_return;
  }
}

// ---- roles -----------------------------------------------------------------------------------

bool Mesh::reach() const {
  if (observer_ == nullptr) return false;
  const mesos::Observer::Status& status = observer_->status();
  return !status.blind && (status.state == "subscribed" || status.state == "polling");
}

gossip::MemberList Mesh::members() const {
  gossip::MemberList all = node_->members();
  if (publishers_.notary() == nullptr) return all;  // as it is: no copy
  return std::make_shared<const std::vector<Member>>(publishers_.vetted(*all));
}

void Mesh::decide() {
  const gossip::MemberList all = members();
  perform(participant_.decide(*all, reach(), Clock::now()));
  note_status(*all);
  watch_publisher_release(*all);
  std::string asks = marathons_.decide(*all, status_.publisher);
  if (asks != asks_marathon_) {
    asks_marathon_ = std::move(asks);
    tell(told_);
  }
  external_.set_members(*all, Clock::now());
  decide_networks();
  watch_address(Clock::now());
  publishing_.Set(participant_.role() == cluster::Role::publisher ? 1 : 0);
  held_.Set(static_cast<double>(status_.held));
}

/// While no publisher is known, the last decision stays.
void Mesh::watch_publisher_release(const std::vector<Member>& members) {
  const auto publisher = std::ranges::find(members, status_.publisher, &Member::id);
  if (publisher == members.end()) return;
  const ClusterDelta delta = cluster_.set_instances_frozen(!applies_exclusions(*publisher));
  if (!delta.empty()) on_delta_(delta);
}

void Mesh::decide_networks() {
  const auto& tell_now =
      networks_.update(node_->members(), status_.publisher,
                       [this](const Member& member) { return publishers_.may_write(member); });
  write_own(networks_.take_own_shards());
  if (tell_now == network_) return;
  network_ = tell_now;
  tell(told_);
}

std::vector<std::string> Mesh::vip_troubles() const {
  std::vector<std::string> out;
  if (const std::string& why = publishers_.hindrance(); !config_.vips.empty() && !why.empty()) {
    out.push_back("The [[vip]] entries of this node are ignored: " + why);
  }
  const gossip::MemberList all = node_->members();
  const auto describe = [&all](const std::string& id) {
    const auto member = std::ranges::find(*all, NodeId{id}, &Member::id);
    if (member == all->end()) return id + " (down)";
    return address_of(*member) + (member->status == MemberStatus::alive ? "" : " (down)");
  };
  if (const auto& ignored = external_.ignored_nodes(); !ignored.empty()) {
    out.push_back("The [[vip]] entries of " + std::to_string(ignored.size()) + " nodes, such as " +
                  describe(*ignored.begin()) + ", are ignored because more than " +
                  std::to_string(cluster::External::kMaxNodes) +
                  " nodes declare static VIPs; declare them on a few nodes only");
  }
  for (const auto& [vip, dispute] : external_.disputes()) {
    if (out.size() >= kMaxDisputesShown) break;
    std::string where;
    for (const std::string& id : dispute.nodes) where += (where.empty() ? "" : ", ") + describe(id);
    out.push_back(dispute.vip + " is declared differently on " + where + ": the declaration on " +
                  describe(dispute.selected) + " applies; make the [[vip]] entries identical");
  }
  return out;
}

void Mesh::perform(cluster::Steps steps) {
  if (steps.observe) spdlog::info("cluster: this node is now {}", to_string(participant_.role()));
  if (steps.stop_publishing) node_->stop_publishing();
  if (steps.begin_publishing) node_->begin_publishing(cluster::published_prefixes());
  if (steps.read_replica) {
    node_->snapshot([this](std::vector<gossip::RecordWrite> all) { on_records(std::move(all)); });
  }
  if (observer_ != nullptr) {
    if (steps.observe) observer_->set_active(*steps.observe);
    if (steps.observe_anew) observer_->restart();
  }
  if (steps.metadata) tell(std::move(*steps.metadata));
  if (steps.former != nullptr) {
    asio::post(workers_, [former = std::move(steps.former)]() mutable { former.reset(); });
  }
}

void Mesh::on_superseded() {
  if (stopped_) return;
  perform(participant_.superseded(*members(), reach(), Clock::now()));
}

void Mesh::on_shard_lost(const std::string& octets) {
  const auto shard = cluster::parse_shard(octets);
  if (stopped_ || !shard || shard->kind == cluster::ShardKind::drain) return;
  if (shard->kind == cluster::ShardKind::marathon) return marathons_.lost(*shard);
  if (shard->kind == cluster::ShardKind::networks) return networks_.on_shard_lost(*shard);
  log_once_.warn("cluster: another node is also publishing the tasks of Mesos agent " +
                 shard->agent.str() +
                 "; this node reclaims them at most every 30 s. Check that only one node polls "
                 "this Mesos agent");
  cluster_.own_lost(*shard, Clock::now());
  on_delta_(cluster_.replicate({}, Clock::now()));
}

bool Mesh::admit(const Observation& observation) {
  cluster::Steps steps;
  const bool admitted = participant_.admit(observation, Clock::now(), steps);
  perform(std::move(steps));
  return admitted;
}

std::vector<gossip::RecordWrite> Mesh::to_gossip(std::vector<cluster::RecordWrite> writes) {
  std::vector<gossip::RecordWrite> out;
  out.reserve(writes.size());
  for (cluster::RecordWrite& write : writes) {
    out.push_back(
        {cluster::to_octets(write.shard), cluster::to_octets(write.key), std::move(write.value)});
  }
  return out;
}

void Mesh::write_own(cluster::OwnShards own) {
  for (const cluster::ShardId& shard : own.take) node_->own(cluster::to_octets(shard));
  if (!own.writes.empty()) node_->publish(to_gossip(std::move(own.writes)));
  for (const cluster::ShardId& shard : own.leave) node_->disown(cluster::to_octets(shard));
}

void Mesh::flush() {
  if (auto writes = cluster_.take_writes(); !writes.empty()) {
    node_->publish(to_gossip(std::move(writes)));
  }
  write_own(cluster_.take_own());
  write_own(marathons_.take_own());
  write_own(external_.take_own());
  if (auto claims = cluster_.take_claims(); !claims.empty()) {
    spdlog::info(
        "cluster: {} VIP addresses assigned on this node differ from the cluster state; reporting "
        "them to the publisher",
        claims.size());
    node_->offer(cluster::to_octets(cluster::ShardId{cluster::ShardKind::claims, {}}),
                 to_gossip(std::move(claims)));
  }
}

// ---- what others say -------------------------------------------------------------------------

void Mesh::on_members(const std::vector<Member>& changed) {
  if (stopped_) return;
  tell_news(changed);
  on_delta_(cluster_.set_members(changed, Clock::now()));
  marathons_.set_members(changed);
  // The others change nothing about who observes; decide() looks at every member there is.
  const bool matters = std::any_of(changed.begin(), changed.end(), [](const Member& member) {
    const auto role = member.metadata.find(std::string{cluster::kRoleKey});
    return member.status != MemberStatus::alive ||
           (role != member.metadata.end() && role->second != to_string(cluster::Role::follower));
  });
  if (matters) return decide();
  // A new node waits for its subnet, and all others for the way there.
  if (std::ranges::any_of(changed, [](const Member& member) {
        return member.metadata.contains(std::string{cluster::kNetworkKey});
      })) {
    decide_networks();
  }
}

void Mesh::tell_news(const std::vector<Member>& changed) {
  std::vector<std::string> lines;
  const bool settled = Clock::now() - started_ > kGettingToKnow;
  for (const Member& member : changed) {
    if (member.id == identity_.id) continue;
    const std::string at =
        member.endpoints.empty() ? member.id.str() : to_string(member.endpoints.front());
    spdlog::debug("gossip: node {} at {} is {}", member.id.str(), at, to_string(member.status));
    const Member* before = cluster_.liveness().find(member.id);
    if (before == nullptr ? !settled : before->status == member.status) continue;
    switch (member.status) {
      case MemberStatus::alive:
        lines.push_back("node " + at + (before == nullptr ? " joined" : " rejoined"));
        break;
      case MemberStatus::left:
        lines.push_back("node " + at + " stopped");
        break;
      case MemberStatus::daemon_down:
        lines.push_back("node " + at + ": its daemon is down, but its host is up");
        break;
      case MemberStatus::host_down:
        lines.push_back("node " + at + ": its host is down");
        break;
    }
  }
  if (!lines.empty()) on_news_(std::move(lines));
}

void Mesh::on_records(std::vector<gossip::RecordWrite> writes) {
  if (stopped_) return;
  if (!writes.empty()) inbox_.push_back({std::move(writes)});
  if (!draining_) drain();
}

/// One slice at a time, in the order they came.
void Mesh::drain() {
  draining_ = !inbox_.empty() && !stopped_;
  if (!draining_) return;
  Incoming& incoming = inbox_.front();
  const std::size_t end = std::min(incoming.writes.size(), incoming.next + kInboxSlice);
  std::vector<cluster::RecordWrite> slice;
  std::vector<cluster::RecordWrite> of_marathon;
  std::vector<cluster::RecordWrite> declared;
  std::vector<cluster::RecordWrite> of_networks;
  slice.reserve(end - incoming.next);
  for (; incoming.next < end; ++incoming.next) {
    gossip::RecordWrite& write = incoming.writes[incoming.next];
    auto parsed = cluster::parse_write(write.shard, write.key, std::move(write.value));
    if (parsed) {
      const cluster::ShardKind kind = parsed->shard.kind;
      (kind == cluster::ShardKind::marathon   ? of_marathon
       : kind == cluster::ShardKind::external ? declared
       : kind == cluster::ShardKind::networks ? of_networks
                                              : slice)
          .push_back(std::move(*parsed));
    } else {
      log_once_.warn("cluster: skipped a replicated record: " +
                     std::string{to_string(parsed.error())});
    }
  }
  if (end == incoming.writes.size()) {
    // What is left of many thousand strings is freed where there is time.
    asio::post(workers_, [freed = std::move(incoming.writes)]() mutable { freed.clear(); });
    inbox_.pop_front();
  }
  on_delta_(cluster_.replicate(slice, Clock::now()));
  if (!of_marathon.empty()) marathons_.hear(of_marathon);
  external_.hear(declared);
  if (!of_networks.empty()) {
    networks_.receive_records(of_networks);
    decide_networks();
  }
  post_bulk(control_, [this] { drain(); });
}

std::string Mesh::trouble() const {
  if (yielded_to_)
    return "the node at " + to_string(*yielded_to_) + " has the same node ID as this node";
  if (unanswered_ && status_.alive <= 1) return "no address in gossip.join is reachable";
  return node_ == nullptr ? std::string{} : node_->stats().sync_problem;
}

void Mesh::note_status(const std::vector<Member>& members) {
  Status status;
  status.role = participant_.role();
  status.held = cluster_.held_hosts();
  for (const Member& member : members) {
    ++status.known;
    if (member.status != MemberStatus::alive) continue;
    ++status.alive;
    const auto role = member.metadata.find(std::string{cluster::kRoleKey});
    const bool publishes =
        role != member.metadata.end() && role->second == to_string(cluster::Role::publisher);
    if (!publishes || member.id == identity_.id) continue;
    status.publisher = member.id;
    const auto reach = member.metadata.find(std::string{cluster::kReachKey});
    status.deaf = reach != member.metadata.end() && reach->second == "no";
    status.publisher_at =
        member.endpoints.empty() ? member.id.str() : member.endpoints.front().address.to_string();
  }
  if (participant_.role() == cluster::Role::publisher) status.publisher = identity_.id;
  status_ = status;
}

}  // namespace muster::daemon
