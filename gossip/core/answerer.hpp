#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "gossip/core/asker.hpp"

namespace muster::gossip {

inline constexpr std::size_t kMaxAnswering = 32;  // queries that await an answer
inline constexpr std::size_t kMaxEntries = 256;   // pending queries and cached answers together
inline constexpr std::size_t kMaxCachedBytes = std::size_t{16} << 20;

/// The server for cluster-wide queries; see asker.hpp.
class Answerer {
 public:
  /// A query that the caller must pass to answer().
  struct Question {
    NodeUid from;
    std::uint32_t number = 0;  // chosen by the sender; identifies the query together with `from`
    std::string text;
  };

  /// Handles a request for one part. Over a limit, it drops the request and the sender retries.
  void on_ask(const NodeUid& from, const Endpoint& at, Ask&& ask, TimePoint now, Outbox& out);
  /// Supplies the answer to a query. `text` is nullopt if this node does not understand the query.
  void answer(const NodeUid& from, std::uint32_t number, std::optional<std::string> text,
              TimePoint now, Outbox& out);
  /// Expires the answers that are no longer requested.
  void sweep(TimePoint now);
  std::vector<Question> take_questions() { return std::exchange(questions_, {}); }

 private:
  struct Entry {
    Endpoint at;
    std::size_t max_bytes = 0;
    TimePoint last_used;
    bool is_ready = false;
    Heard heard = Heard::answer;
    std::uint32_t edition = 0;  // distinguishes recomputed answers to the same query
    std::string text = {};
  };
  using QueryKey = std::pair<NodeUid, std::uint32_t>;

  bool make_room(std::size_t bytes);
  static void send_part(std::uint32_t number, std::uint16_t part, const Entry&, Outbox& out);

  std::map<QueryKey, Entry> entries_;
  std::size_t pending_ = 0;
  std::size_t bytes_ = 0;
  std::uint32_t editions_ = 0;
  std::vector<Question> questions_;
};

}  // namespace muster::gossip
