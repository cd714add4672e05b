#pragma once

// Cluster-wide queries.
//
// Records carry the state that all nodes always need. Queries collect information from every node
// on demand, such as its connections or whether a deployment has arrived, and cost nothing while
// unused.
//
// - `Asker` sends an `Ask` to each node and receives the answer in `Tell` parts of one datagram
//   each. It requests each part separately and limits the requests in flight, so that a large
//   cluster cannot flood it. It requests lost parts again.
// - `Answerer` has each answer computed once, and caches it while its parts are requested.
//
// Both treat queries and answers as opaque text. Link admits only nodes that have the cluster key.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "gossip/core/outbox.hpp"

namespace muster::gossip {

inline constexpr std::size_t kPartBytes = kMaxPayload - 32;
inline constexpr std::size_t kMaxAnswer = std::size_t{1} << 20;  // bytes per node
/// Bytes per query, from all nodes.
inline constexpr std::size_t kMaxAnswers = std::size_t{64} << 20;
inline constexpr std::size_t kMaxAsked = 16;        // concurrent queries per node
inline constexpr std::size_t kMaxPartsAsked = 256;  // in flight; 0.3 MB fits in a socket buffer

struct NodeAnswer {
  NodeUid node;
  Heard heard = Heard::silence;
  std::string text = {};
};

class Asker {
 public:
  struct Question {
    std::string text;      // at most kMaxQuestion bytes
    std::size_t most = 0;  // the size limit of one node's answer; at most kMaxAnswer
    Duration patience{0};
  };
  struct Target {
    NodeUid uid;
    Endpoint at;
  };
  /// All answers to one query, in the order of its targets.
  struct Outcome {
    std::uint32_t number = 0;
    std::vector<NodeAnswer> answers;
  };

  /// `first` is the first query number. It must be random, so that numbers differ across restarts.
  explicit Asker(std::uint32_t first) : next_{first} {}

  /// Starts a query and returns its number, or nothing if kMaxAsked queries are running. The
  /// outcome is available after `patience`, the timeout, at the latest.
  std::optional<std::uint32_t> ask(Question question, const std::vector<Target>& targets,
                                   TimePoint now);
  void on_tell(const NodeUid& from, Tell&& tell);
  /// Sends the requests that are due, and finishes the queries that have timed out.
  void work(TimePoint now, Outbox& out);
  std::optional<TimePoint> next_deadline() const;
  std::vector<Outcome> take_outcomes() { return std::exchange(outcomes_, {}); }

 private:
  struct Progress {
    Endpoint at;
    std::size_t index = 0;  // the index into Query::answers
    bool done = false;
    std::uint32_t edition = 0;
    std::size_t missing = 1;
    std::vector<std::string> parts = {};  // empty until the first part arrives
  };
  struct Query {
    Question question;
    TimePoint deadline;
    std::size_t pending_nodes = 0;  // nodes that have not finished
    std::size_t bytes = 0;          // bytes reserved for the answers that have started
    std::map<NodeUid, Progress> nodes = {};
    std::vector<NodeAnswer> answers = {};
  };
  using Part = std::tuple<std::uint32_t, NodeUid, std::uint16_t>;
  struct PartRequest {
    Part part;
    unsigned tries = 0;
  };
  struct InFlight {
    TimePoint due;
    unsigned tries = 0;
  };

  void begin(std::uint32_t number, Query&, const NodeUid&, Progress&, const Tell&);
  void end(Query&, Progress&, Heard heard);
  void finish(std::uint32_t number);

  std::uint32_t next_;
  std::map<std::uint32_t, Query> queries_;
  std::deque<PartRequest> queued_;
  std::map<Part, InFlight> in_flight_;  // at most kMaxPartsAsked
  std::vector<Outcome> outcomes_;
};

}  // namespace muster::gossip
