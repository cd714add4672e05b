#pragma once

// Cluster-wide queries: a node asks all nodes, including itself, for current information.
//
//     queries.add("calls", [&](const std::string& argument, ClusterQueries::Respond respond) {
//       respond(local_calls(argument));  // now, or later from any thread
//     });
//     ClusterQueries::Query query{.topic = "calls", .argument = "web"};
//     const ClusterQueries::Responses responses = co_await queries.run(std::move(query));
//
// A route that needs a query returns metrics::work_after() of such a coroutine, so that waiting
// clients do not displace /metrics and the status page.
//
// - Queries use the gossip port and its encryption, and cost nothing while none is running. A query
//   and a short response are one datagram each.
// - A node that does not know the topic responds with `unsupported`, so a new topic needs no
//   protocol version.
// - Anyone with the gossip key can send a query. A handler must therefore change nothing, reveal no
//   more than the HTTP API does, and bound its own cost: all nodes may query it simultaneously.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>

#include "base/member.hpp"
#include "base/time.hpp"

namespace muster::gossip {
class Node;
}

namespace muster::daemon {

class GossipModule;

enum class QueryResult : std::uint8_t {
  ok,
  timeout,
  unsupported,  // the node's release does not know the topic
  too_large,    // the response exceeds Query::max_response_bytes
  down,         // the node was not queried because it is not alive
  busy,         // the node was not queried because too many queries are in progress
};

struct NodeResponse {
  NodeId node;
  std::string address = {};
  bool self = false;
  MemberStatus status = MemberStatus::alive;
  QueryResult result = QueryResult::timeout;
  std::string text = {};
};

/// Returns the words that follow the node's address in an error message, or an empty string if the
/// node has responded.
std::string failure_reason(const NodeResponse& response);

/// Control thread only.
class ClusterQueries {
 public:
  /// Takes the response, or nothing if the query is not understood.
  using Respond = std::function<void(std::optional<std::string>)>;
  using Handler = std::function<void(const std::string& argument, Respond respond)>;
  struct Query {
    std::string topic;          // one word
    std::string argument = {};  // at most 999 bytes together with the topic
    std::size_t max_response_bytes = std::size_t{64} * 1024;  // per node; see gossip::kMaxAnswer
    Duration timeout{2'000};
    /// The responses to an identical query are reused for this long.
    Duration max_age{0};
    std::set<NodeId> nodes = {};  // if not empty, only these and this node are queried
  };
  /// One entry for each known node, including those that are down, sorted by address. Never null.
  using Responses = std::shared_ptr<const std::vector<NodeResponse>>;

  ClusterQueries(boost::asio::any_io_executor control, const GossipModule& gossip);

  void add(std::string topic, Handler handler);
  boost::asio::awaitable<Responses> run(Query query);

  /// Without a gossip node, queries reach only this node.
  void set_node(gossip::Node& node) { node_ = &node; }
  gossip::Node* node() const noexcept { return node_; }
  /// Responds to a query: the topic, optionally followed by a space and the argument.
  void handle(const std::string& query, Respond respond) const;

 private:
  struct Round;
  std::shared_ptr<Round> send(const Query& query, const std::string& text);

  boost::asio::any_io_executor control_;
  const GossipModule& gossip_;
  gossip::Node* node_ = nullptr;
  std::map<std::string, Handler, std::less<>> handlers_;
  std::map<std::string, std::shared_ptr<Round>> rounds_;  // the latest for each query text
};

}  // namespace muster::daemon
