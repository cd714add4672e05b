#include "daemon/gossip/fact_records.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdlib>
#include <optional>
#include <string_view>
#include <utility>

#include "cluster/core/record_reader.hpp"
#include "cluster/core/record_writer.hpp"

namespace muster::daemon {
namespace {

/// Fields 1 to 7 of a record. A new text needs its own line at the end of fields().
constexpr std::array kFactTexts{&api::AppFact::app,    &api::AppFact::kind,   &api::AppFact::node,
                                &api::AppFact::caller, &api::AppFact::target, &api::AppFact::detail,
                                &api::AppFact::reason};

struct FactRecord {
  api::AppFact fact;
  std::uint64_t written_seconds = 0;  // the Unix time to which the fact's ages refer
};

void fields(auto& codec, cluster::MaybeConst<FactRecord> auto& record) {
  std::uint64_t id = 0;
  for (const auto text : kFactTexts) codec.truncated_text(++id, record.fact.*text);
  codec.number(8, record.fact.failed);
  codec.number(9, record.fact.total);
  codec.number(10, record.fact.partial, cluster::Emit::unless_zero,
               cluster::kMaxEncoded<std::uint64_t>);
  codec.number(11, record.fact.since_seconds);
  codec.number(12, record.fact.last_seconds);
  codec.number(13, record.written_seconds);
}

/// Ages are whole seconds, so two samples of one start time can differ by this much.
constexpr std::int64_t kFactRoundingSeconds = 2;

/// Keeps an age from another node from overflowing the clock.
std::int64_t bounded_age(std::int64_t seconds) {
  return std::clamp<std::int64_t>(seconds, 0, 1'000'000'000);
}

std::uint64_t to_unix_seconds(FactRecords::WallTime wall) {
  return static_cast<std::uint64_t>(std::chrono::system_clock::to_time_t(wall));
}

/// The texts that identify a fact can be longer than a key.
std::string fact_digest(const api::AppFact& fact) {
  const std::string identity =
      fact.kind + '\0' + fact.app + '\0' + fact.target + '\0' + fact.caller;
  return std::to_string(cluster::content_hash(std::as_bytes(std::span{identity})));
}

bool is_same_fact(const api::AppFact& a, const api::AppFact& b) {
  return std::ranges::all_of(kFactTexts, [&](auto text) { return a.*text == b.*text; }) &&
         a.failed == b.failed && a.total == b.total && a.partial == b.partial &&
         std::abs(bounded_age(a.since_seconds) - bounded_age(b.since_seconds)) <=
             kFactRoundingSeconds;
}

std::vector<std::byte> encode_fact(const api::AppFact& fact, FactRecords::WallTime wall) {
  // The truncated texts cannot exceed a limit.
  return *cluster::FieldWriter::encode(FactRecord{fact, to_unix_seconds(wall)});
}

struct DecodedFact {
  api::AppFact fact;
  std::chrono::seconds record_age;
};

std::optional<DecodedFact> decode_fact(cluster::Bytes bytes, FactRecords::WallTime wall) {
  auto record = cluster::FieldReader::decode<FactRecord>(bytes);
  if (!record || record->fact.kind.empty()) return std::nullopt;
  const auto age = static_cast<std::int64_t>(to_unix_seconds(wall) - record->written_seconds);
  return DecodedFact{std::move(record->fact), std::chrono::seconds{bounded_age(age)}};
}

}  // namespace

api::AppFact SharedFact::at(TimePoint now) const {
  const std::int64_t elapsed = (now - as_of) / std::chrono::seconds{1};
  api::AppFact aged = fact;
  aged.since_seconds = bounded_age(fact.since_seconds) + elapsed;
  aged.last_seconds = bounded_age(fact.last_seconds) + (fact.failed > 0 ? elapsed : 0);
  return aged;
}

bool FactRecords::replace(const NodeId& source, std::span<const api::AppFact> facts,
                          TimePoint now) {
  const std::string prefix = source.str() + '/';
  std::map<std::string, const api::AppFact*> wanted;
  for (const api::AppFact& fact : facts.first(std::min(facts.size(), kMaxPerSource))) {
    wanted.emplace(prefix + fact_digest(fact), &fact);
  }
  std::set<std::string> changed;
  auto known = written_.lower_bound(prefix);
  while (known != written_.end() && known->first.starts_with(prefix)) {
    const auto next = wanted.find(known->first);
    if (next != wanted.end() && is_same_fact(known->second.at(now), *next->second)) {
      wanted.erase(next);
      ++known;
    } else {
      changed.insert(known->first);
      known = written_.erase(known);
    }
  }
  for (const auto& [key, fact] : wanted) {
    // Relayed facts leave room for this node's own.
    if (source != self_ && written_.size() >= kMaxPerWriter - kMaxPerSource) break;
    written_.emplace(key, SharedFact{source, *fact, now});
    changed.insert(key);
  }
  if (is_writing_) pending_.insert(changed.begin(), changed.end());
  return !changed.empty();
}

void FactRecords::set_writing(bool enabled) {
  if (std::exchange(is_writing_, enabled) == enabled) return;
  for (const auto& entry : written_) pending_.insert(entry.first);
}

std::vector<cluster::RecordWrite> FactRecords::take_writes(TimePoint now, WallTime wall) {
  std::vector<cluster::RecordWrite> writes;
  for (const std::string& key : std::exchange(pending_, {})) {
    writes.push_back({{cluster::ShardKind::external, AgentId{self_.str()}},
                      {cluster::RecordKind::app_fact, key},
                      std::nullopt});
    const auto known = written_.find(key);
    if (is_writing_ && known != written_.end())
      writes.back().value = encode_fact(known->second.at(now), wall);
  }
  return writes;
}

bool FactRecords::receive(const cluster::RecordWrite& record, bool is_fresh, TimePoint now,
                          WallTime wall) {
  const NodeId writer{record.shard.agent.str()};
  const std::string& key = record.key.id;
  if (writer == self_) {  // from an earlier run, so it is deleted or overwritten
    pending_.insert(key);
    return true;
  }
  auto decoded = record.value ? decode_fact(*record.value, wall) : std::nullopt;
  FactsByKey& facts = received_[writer];
  const auto known = facts.find(key);
  // A node reads all records again when it changes its publisher. That must not reset their ages.
  if (decoded && known != facts.end() &&
      known->second.fact.since_seconds == decoded->fact.since_seconds &&
      is_same_fact(known->second.fact, decoded->fact)) {
    return true;
  }
  facts.erase(key);
  if (decoded && facts.size() < kMaxPerWriter) {
    facts.emplace(key, SharedFact{NodeId{key.substr(0, key.find('/'))}, std::move(decoded->fact),
                                  is_fresh ? now : now - decoded->record_age});
  }
  if (facts.empty()) received_.erase(writer);
  return decoded || !record.value;
}

std::vector<api::AppFact> FactRecords::list(const NodeFilter& accepts_writer,
                                            const NodeFilter& accepts_source, TimePoint now) const {
  std::map<std::string_view, const SharedFact*> latest;
  for (const auto& [writer, facts] : received_) {
    if (!accepts_writer(writer)) continue;
    for (const auto& [key, shared] : facts) {
      if (shared.source == self_ || !accepts_source(shared.source)) continue;
      const SharedFact*& chosen = latest[key];
      if (chosen == nullptr || chosen->as_of < shared.as_of) chosen = &shared;
    }
  }
  std::vector<api::AppFact> facts;
  facts.reserve(latest.size());
  for (const auto& entry : latest) facts.push_back(entry.second->at(now));
  return facts;
}

}  // namespace muster::daemon
