#include "gossip/core/asker.hpp"

#include <algorithm>

namespace muster::gossip {
namespace {

// The first retry delay. It leaves time to compute the answer, and recovers quickly from loss.
constexpr Duration kRetryDelay{100};
constexpr unsigned kMaxRetryDoublings = 3;

}  // namespace

std::optional<std::uint32_t> Asker::ask(Question question, const std::vector<Target>& targets,
                                        TimePoint now) {
  if (queries_.size() >= kMaxAsked) return std::nullopt;
  const std::uint32_t number = next_++;
  Query query{.question = std::move(question), .deadline = {}};
  query.deadline = now + query.question.patience;
  for (const Target& target : targets) {
    const Progress progress{.at = target.at, .index = query.answers.size()};
    if (!query.nodes.emplace(target.uid, progress).second) continue;
    query.answers.push_back({.node = target.uid});
    queued_.push_back({.part = {number, target.uid, 0}});
  }
  query.pending_nodes = query.answers.size();
  const bool no_targets = query.pending_nodes == 0;
  queries_.emplace(number, std::move(query));
  if (no_targets) finish(number);
  return number;
}

void Asker::finish(std::uint32_t number) {
  const auto query = queries_.extract(number);
  if (query.empty()) return;
  outcomes_.push_back({number, std::move(query.mapped().answers)});
  const auto belongs_to_query = [number](const Part& part) { return std::get<0>(part) == number; };
  std::erase_if(queued_,
                [&](const PartRequest& request) { return belongs_to_query(request.part); });
  std::erase_if(in_flight_, [&](const auto& entry) { return belongs_to_query(entry.first); });
}

void Asker::end(Query& query, Progress& progress, Heard heard) {
  NodeAnswer& answer = query.answers[progress.index];
  answer.heard = heard;
  if (heard == Heard::answer) {
    for (const std::string& part : progress.parts) answer.text += part;
  }
  progress.parts = {};
  progress.done = true;
  --query.pending_nodes;
}

/// Handles the first received part of an answer, and queues requests for the other parts.
void Asker::begin(std::uint32_t number, Query& query, const NodeUid& from, Progress& progress,
                  const Tell& tell) {
  query.bytes += tell.parts * kPartBytes;
  if (tell.parts > query.question.most / kPartBytes + 1 || query.bytes > kMaxAnswers) {
    return end(query, progress, Heard::too_long);
  }
  progress.edition = tell.edition;
  progress.parts.assign(tell.parts, {});
  progress.missing = tell.parts;
  for (std::uint16_t part = 0; part < tell.parts; ++part) {
    const Part wanted{number, from, part};
    if (part != tell.part && !in_flight_.contains(wanted)) queued_.push_back({.part = wanted});
  }
}

void Asker::on_tell(const NodeUid& from, Tell&& tell) {
  const auto found = queries_.find(tell.number);
  if (found == queries_.end()) return;
  Query& query = found->second;
  const auto node = query.nodes.find(from);
  if (node == query.nodes.end() || node->second.done) return;
  Progress& progress = node->second;
  in_flight_.erase({tell.number, from, tell.part});
  if (tell.heard != Heard::answer) {
    end(query, progress, tell.heard);
  } else if (!progress.parts.empty() && progress.edition != tell.edition) {
    // The node has recomputed its answer, so the parts do not match. Give up, because starting
    // again would let a malicious node prolong the query.
    end(query, progress, Heard::silence);
  } else {
    if (progress.parts.empty()) begin(tell.number, query, from, progress, tell);
    if (!progress.done && tell.part < progress.parts.size() && progress.parts[tell.part].empty()) {
      progress.parts[tell.part] = std::move(tell.text);
      if (--progress.missing == 0) end(query, progress, Heard::answer);
    }
  }
  if (query.pending_nodes == 0) finish(tell.number);
}

void Asker::work(TimePoint now, Outbox& out) {
  if (queries_.empty()) return;
  std::vector<std::uint32_t> expired;
  for (const auto& [number, query] : queries_) {
    if (query.deadline <= now) expired.push_back(number);
  }
  for (const std::uint32_t number : expired) finish(number);
  std::erase_if(in_flight_, [&](const auto& entry) {
    const auto& [part, in_flight] = entry;
    if (in_flight.due > now) return false;
    queued_.push_back({.part = part, .tries = in_flight.tries + 1});
    return true;
  });
  while (!queued_.empty() && in_flight_.size() < kMaxPartsAsked) {
    const PartRequest request = queued_.front();
    queued_.pop_front();
    const auto& [number, uid, part] = request.part;
    const Query& query = queries_.at(number);
    const Progress& progress = query.nodes.at(uid);
    const bool received = part < progress.parts.size() && !progress.parts[part].empty();
    if (progress.done || received) continue;
    out.send(progress.at, Ask{.number = number,
                              .part = part,
                              .most = static_cast<std::uint32_t>(query.question.most),
                              .text = query.question.text});
    const Duration patience = kRetryDelay * (1U << std::min(request.tries, kMaxRetryDoublings));
    in_flight_[request.part] = {.due = now + patience, .tries = request.tries};
  }
}

std::optional<TimePoint> Asker::next_deadline() const {
  std::optional<TimePoint> at;
  const auto consider = [&at](TimePoint then) { at = std::min(at.value_or(then), then); };
  for (const auto& [number, query] : queries_) consider(query.deadline);
  for (const auto& [part, in_flight] : in_flight_) consider(in_flight.due);
  return at;
}

}  // namespace muster::gossip
