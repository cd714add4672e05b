#include "gossip/core/answerer.hpp"

#include <algorithm>

namespace muster::gossip {
namespace {

constexpr Duration kAnswerExpiry{5'000};    // for an answer whose parts are no longer requested
constexpr Duration kPendingExpiry{60'000};  // for a query that is never answered

}  // namespace

void Answerer::send_part(std::uint32_t number, std::uint16_t part, const Entry& cached,
                         Outbox& out) {
  const std::size_t parts =
      std::max<std::size_t>((cached.text.size() + kPartBytes - 1) / kPartBytes, 1);
  if (part >= parts) return;
  out.send(cached.at, Tell{.number = number,
                           .heard = cached.heard,
                           .edition = cached.edition,
                           .part = part,
                           .parts = static_cast<std::uint16_t>(parts),
                           .text = cached.text.substr(part * kPartBytes, kPartBytes)});
}

/// Evicts the least recently requested answers. Returns false if `bytes` still do not fit.
bool Answerer::make_room(std::size_t bytes) {
  while (entries_.size() >= kMaxEntries || bytes_ + bytes > kMaxCachedBytes) {
    auto oldest = entries_.end();
    for (auto one = entries_.begin(); one != entries_.end(); ++one) {
      if (!one->second.is_ready) continue;
      if (oldest == entries_.end() || one->second.last_used < oldest->second.last_used)
        oldest = one;
    }
    if (oldest == entries_.end()) return false;
    bytes_ -= oldest->second.text.size();
    entries_.erase(oldest);
  }
  return true;
}

void Answerer::on_ask(const NodeUid& from, const Endpoint& at, Ask&& ask, TimePoint now,
                      Outbox& out) {
  const QueryKey key{from, ask.number};
  const auto found = entries_.find(key);
  if (found != entries_.end()) {
    Entry& cached = found->second;
    cached.last_used = now;
    cached.at = at;
    if (cached.is_ready) send_part(ask.number, ask.part, cached, out);
    return;
  }
  if (pending_ >= kMaxAnswering || !make_room(0)) return;
  ++pending_;
  questions_.push_back({.from = from, .number = ask.number, .text = std::move(ask.text)});
  entries_.emplace(
      key,
      Entry{.at = at, .max_bytes = std::min<std::size_t>(ask.most, kMaxAnswer), .last_used = now});
}

void Answerer::answer(const NodeUid& from, std::uint32_t number, std::optional<std::string> text,
                      TimePoint now, Outbox& out) {
  const auto found = entries_.find({from, number});
  if (found == entries_.end() || found->second.is_ready) return;
  Entry& cached = found->second;
  if (!text) {
    cached.heard = Heard::unknown;
  } else if (text->size() > cached.max_bytes || !make_room(text->size())) {
    cached.heard = Heard::too_long;
  } else {
    cached.text = std::move(*text);
    bytes_ += cached.text.size();
  }
  --pending_;
  cached.is_ready = true;
  cached.last_used = now;
  cached.edition = ++editions_;
  send_part(number, 0, cached, out);
}

void Answerer::sweep(TimePoint now) {
  std::erase_if(entries_, [&](const auto& entry) {
    const Entry& cached = entry.second;
    if (now - cached.last_used < (cached.is_ready ? kAnswerExpiry : kPendingExpiry)) return false;
    if (!cached.is_ready) --pending_;
    bytes_ -= cached.text.size();
    return true;
  });
}

}  // namespace muster::gossip
