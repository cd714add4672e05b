#include "daemon/gossip/fact_sharing.hpp"

#include <algorithm>
#include <iterator>
#include <string_view>
#include <utility>

#include <boost/json/parse.hpp>

#include "api/app.hpp"
#include "base/gossip_tags.hpp"
#include "base/io/periodic.hpp"
#include "base/io/task_group.hpp"
#include "base/io/token.hpp"
#include "base/io/worker.hpp"
#include "cluster/core/find_member.hpp"
#include "daemon/gossip/gossip_module.hpp"

namespace muster::daemon {
namespace {

constexpr Duration kFactTagCheckInterval{250};  // sends nothing unless a tag has changed
constexpr Duration kFactRetryInterval{5'000};   // after a failed query
/// A node's records outlast it by this time, in which a new publisher takes over the relayed ones.
constexpr Duration kFactWriterGrace{5'000};
/// After two nodes have been in contact for this long, their old records have been exchanged.
constexpr Duration kFactSyncTime{10'000};
constexpr std::size_t kMaxFactResponseBytes = std::size_t{256} * 1024;

bool is_live_signer(const Member& member) {
  return member.status == MemberStatus::alive && member.tag(kSignerKey);
}

}  // namespace

FactSharing::FactSharing(Runtime& runtime, GossipModule& gossip)
    : runtime_{runtime}, gossip_{gossip}, records_{gossip.self()} {
  gossip.attach(cluster::ShardKind::external, *this, cluster::RecordKind::app_fact);
}

void FactSharing::start(TaskGroup& tasks) {
  if (gossip_.enabled()) tasks.spawn(every(kFactTagCheckInterval, [this] { return fetch(); }));
}

void FactSharing::publish(const Facts& facts) {
  if (!gossip_.enabled() || !records_.replace(gossip_.self(), facts, Clock::now())) return;
  ++revision_;
  has_facts_ = !facts.empty();
  advertise();
}

void FactSharing::advertise() {
  const bool needs_fetch = has_facts_ && !records_.is_writing();
  gossip_.set_tag(kAppFactsTag, needs_fetch ? std::to_string(revision_) : "");
  gossip_.flush();
}

FactSharing::Facts FactSharing::remote() const {
  const TimePoint now = Clock::now();
  Facts facts = records_.list(
      [this](const NodeId& writer) {
        return peers_.contains(writer) && peers_.at(writer).may_write;
      },
      [this](const NodeId& source) {
        const bool is_fetched =
            sources_.contains(source) && !sources_.at(source).fetched_tag.empty();
        return !is_fetched && peers_.contains(source);
      },
      now);
  for (const auto& [node, source] : sources_) {
    for (const SharedFact& shared : source.facts) facts.push_back(shared.at(now));
  }
  return facts;
}

// ---- Records ----

void FactSharing::set_identity(const NodeId& /*self*/, std::uint32_t epoch, bool may_write) {
  may_write_ = may_write;
  records_.set_writing(may_write);
  revision_ = std::uint64_t{epoch} << 32U;  // differs from the revisions of earlier runs
}

void FactSharing::receive(std::span<const cluster::RecordWrite> records) {
  const TimePoint now = Clock::now();
  for (const cluster::RecordWrite& record : records) {
    const auto writer = peers_.find(NodeId{record.shard.agent.str()});
    const bool is_fresh =
        writer != peers_.end() && now - writer->second.alive_since >= kFactSyncTime;
    if (!records_.receive(record, is_fresh, now, std::chrono::system_clock::now())) {
      log_once_.warn("cluster: skipped an invalid app fact from node " + record.shard.agent.str());
    }
  }
}

/// The static VIPs have already taken ownership of the shard.
cluster::OwnShards FactSharing::take_writes() {
  cluster::OwnShards shards;
  shards.writes = records_.take_writes(Clock::now(), std::chrono::system_clock::now());
  if (!may_write_) shards.writes.clear();
  return shards;
}

// ---- Members ----

void FactSharing::after_election(std::span<const Member> members) {
  const TimePoint now = Clock::now();
  // While signing is being enabled, some nodes already reject unsigned records.
  const bool needs_signature = std::ranges::any_of(members, is_live_signer);
  const auto writes_records = [&](const NodeId& id) {
    const auto member = std::ranges::find(members, id, &Member::id);
    return member != members.end() && gossip_.may_write(*member) &&
           (!needs_signature || is_live_signer(*member));
  };
  records_.set_writing(writes_records(gossip_.self()));
  const bool has_relay = writes_records(gossip_.status().publisher);
  const bool is_relay = has_relay && !gossip_.is_follower();
  if (std::exchange(is_relay_, is_relay) != is_relay) update_sources({}, false, now);
  update_sources(members, has_relay && !is_relay, now);
  update_peers(members, now);
}

void FactSharing::update(std::span<const Member> /*members*/) {
  updated_at_ = Clock::now();
  std::erase_if(departed_, [this](const auto& peer) {
    return updated_at_ - peer.second > kFactWriterGrace && peers_.erase(peer.first) > 0;
  });
  if (!sources_.empty()) sources_added_.cancel();
  advertise();
}

void FactSharing::update_peers(std::span<const Member> members, TimePoint now) {
  for (const Member& member : members) {
    if (member.status != MemberStatus::alive) continue;
    Peer& peer = peers_.try_emplace(member.id, Peer{now}).first->second;
    departed_.erase(member.id);
    peer.may_write = gossip_.may_write(member);
  }
  for (const auto& [id, peer] : peers_) {
    const Member* const member = cluster::find_member(members, id.str());
    const bool is_alive = member != nullptr && member->status == MemberStatus::alive;
    if (!is_alive) departed_.try_emplace(id, updated_at_);
  }
}

void FactSharing::update_sources(std::span<const Member> members, bool has_other_relay,
                                 TimePoint now) {
  std::map<NodeId, Source> former = std::exchange(sources_, {});
  for (const Member& member : members) {
    const auto tag = member.tag(kAppFactsTag);
    if (!tag || member.status != MemberStatus::alive || member.id == gossip_.self()) continue;
    if (has_other_relay) continue;
    sources_.insert(former.extract(member.id));
    sources_[member.id].tag = *tag;
  }
  for (const auto& entry : former) records_.replace(entry.first, {}, now);
}

// ---- Queries ----

/// A source keeps its facts if it does not respond.
asio::awaitable<void> FactSharing::fetch() {
  // This wait has no timeout, because most clusters never have a source.
  if (sources_.empty()) co_await sources_added_.async_wait(kToken);
  ClusterQueries::Query query{.topic = kFactsTopic, .argument = "shared"};
  std::map<NodeId, std::string> tags;  // a response is at least as new as these
  for (auto& [node, source] : sources_) {
    if (source.tag == source.fetched_tag || Clock::now() < source.next_query) continue;
    source.next_query = Clock::now() + kFactRetryInterval;
    query.nodes.insert(node);
    tags.emplace(node, source.tag);
  }
  if (tags.empty()) co_return;
  auto querying = run_query(std::move(query));
  const auto responses = co_await std::move(querying);
  const TimePoint now = Clock::now();
  for (const auto& [node, facts] : responses) {
    if (!sources_.contains(node)) continue;
    Source& source = sources_.at(node);
    source.fetched_tag = tags.at(node);
    source.facts.clear();
    for (const api::AppFact& fact : facts) source.facts.push_back({node, fact, now});
    source.next_query = now;
    if (is_relay_) records_.replace(node, facts, now);
  }
  gossip_.flush();
}

asio::awaitable<FactSharing::Facts> FactSharing::query_all() {
  auto querying = run_query({.topic = kFactsTopic, .argument = "all", .max_age = Duration{2'000}});
  auto responses = co_await std::move(querying);
  Facts facts;
  for (auto& response : responses) std::ranges::move(response.second, std::back_inserter(facts));
  co_return facts;
}

asio::awaitable<std::map<NodeId, FactSharing::Facts>> FactSharing::run_query(
    ClusterQueries::Query query) {
  query.max_response_bytes = kMaxFactResponseBytes;
  auto querying = gossip_.queries().run(std::move(query));
  const ClusterQueries::Responses responses = co_await std::move(querying);
  auto parsing = on_worker<std::map<NodeId, Facts>>(runtime_.workers, [responses] {
    std::map<NodeId, Facts> facts;
    for (const NodeResponse& response : *responses) {
      if (response.self || response.result != QueryResult::ok) continue;
      ErrorCode ignored;
      facts[response.node] =
          api::from_json<api::AppPart>(boost::json::parse(response.text, ignored)).facts;
    }
    return facts;
  });
  co_return co_await std::move(parsing);
}

}  // namespace muster::daemon
