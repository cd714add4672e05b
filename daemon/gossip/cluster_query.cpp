#include "daemon/gossip/cluster_query.hpp"

#include <algorithm>
#include <string_view>
#include <utility>

#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/io/exceptions.hpp"
#include "base/io/token.hpp"
#include "daemon/gossip/gossip_module.hpp"

namespace muster::daemon {
namespace {

constexpr Duration kRoundRetention{10'000};  // longer than any Query::max_age

QueryResult to_result(gossip::Heard heard) {
  switch (heard) {
    case gossip::Heard::answer:
      return QueryResult::ok;
    case gossip::Heard::unknown:
      return QueryResult::unsupported;
    case gossip::Heard::too_long:
      return QueryResult::too_large;
    case gossip::Heard::silence:
      break;
  }
  return QueryResult::timeout;
}

}  // namespace

std::string failure_reason(const NodeResponse& response) {
  switch (response.result) {
    case QueryResult::ok:
      break;
    case QueryResult::timeout:
      return "did not respond";
    case QueryResult::unsupported:
      return "runs a muster version that does not support this query";
    case QueryResult::too_large:
      return "exceeded the response size limit";
    case QueryResult::down:
      return response.status == MemberStatus::left          ? "was stopped"
             : response.status == MemberStatus::daemon_down ? "has an unreachable daemon"
                                                            : "is down";
    case QueryResult::busy:
      return "was not queried because too many queries are in progress";
  }
  return "";
}

/// One query to all nodes. It can outlive its caller, because responses may still arrive.
struct ClusterQueries::Round {
  explicit Round(const asio::any_io_executor& control) : done{control, TimePoint::max()} {}

  asio::steady_timer done;
  TimePoint started = Clock::now();
  int pending = 1;                  // the local response, plus one for all remote responses
  std::vector<NodeResponse> nodes;  // this node first
  Responses responses;              // null until the round is complete

  void receive_local(std::optional<std::string> text, std::size_t max_bytes) {
    NodeResponse& own = nodes.front();
    own.result = !text                      ? QueryResult::unsupported
                 : text->size() > max_bytes ? QueryResult::too_large
                                            : QueryResult::ok;
    if (own.result == QueryResult::ok) own.text = std::move(*text);
    finish_part();
  }

  /// No replies at all mean that the gossip node has refused to send the query.
  void receive_remote(std::vector<gossip::NodeReply> replies) {
    for (NodeResponse& node : nodes) {
      const bool unsent = replies.empty() && node.result == QueryResult::timeout && !node.self;
      if (unsent) node.result = QueryResult::busy;
    }
    for (gossip::NodeReply& reply : replies) {
      const auto node = std::ranges::find(nodes, reply.node, &NodeResponse::node);
      if (node == nodes.end()) continue;
      node->result = to_result(reply.heard);
      node->text = std::move(reply.text);
    }
    finish_part();
  }

  void finish_part() {
    if (--pending > 0) return;
    std::ranges::sort(nodes, {}, [](const NodeResponse& node) {
      return std::pair{IpAddress::parse(node.address), node.node};
    });
    responses = std::make_shared<const std::vector<NodeResponse>>(std::move(nodes));
    done.cancel();
  }
};

ClusterQueries::ClusterQueries(asio::any_io_executor control, const GossipModule& gossip)
    : control_{std::move(control)}, gossip_{gossip} {}

void ClusterQueries::add(std::string topic, Handler handler) {
  handlers_.emplace(std::move(topic), std::move(handler));
}

void ClusterQueries::handle(const std::string& query, Respond respond) const {
  const std::size_t end = std::min(query.find(' '), query.size());
  const auto found = handlers_.find(std::string_view{query}.substr(0, end));
  if (found == handlers_.end()) return respond(std::nullopt);
  // A handler that fails may have responded already. Otherwise, the sender's timeout applies.
  run_isolated("a cluster query", [&] {
    found->second(end == query.size() ? "" : query.substr(end + 1), std::move(respond));
  });
}

std::shared_ptr<ClusterQueries::Round> ClusterQueries::send(const Query& query,
                                                            const std::string& text) {
  auto round = std::make_shared<Round>(control_);
  round->nodes.push_back({.node = gossip_.self(), .address = "this node", .self = true});
  std::vector<NodeId> recipients;
  const gossip::MemberList members = gossip_.advertised_members();
  for (const Member& member : *members) {
    const bool is_self = member.id == gossip_.self();
    if (!is_self && !query.nodes.empty() && !query.nodes.contains(member.id)) continue;
    NodeResponse& node = is_self ? round->nodes.front() : round->nodes.emplace_back();
    node.node = member.id;
    if (!member.endpoints.empty()) node.address = member.address();
    if (is_self) continue;
    node.status = member.status;
    if (member.status != MemberStatus::alive) {
      node.result = QueryResult::down;
    } else {
      recipients.push_back(member.id);
    }
  }
  if (!recipients.empty()) ++round->pending;
  handle(text, [round, max_bytes = query.max_response_bytes,
                control = control_](std::optional<std::string> response) {
    asio::post(control, [round, max_bytes, response = std::move(response)]() mutable {
      round->receive_local(std::move(response), max_bytes);
    });
  });
  if (recipients.empty()) return round;
  node_->ask(std::move(recipients), text, query.max_response_bytes, query.timeout,
             [round](auto replies) { round->receive_remote(std::move(replies)); });
  return round;
}

asio::awaitable<ClusterQueries::Responses> ClusterQueries::run(Query query) {
  const std::string text =
      query.argument.empty() ? query.topic : query.topic + ' ' + query.argument;
  const TimePoint now = Clock::now();
  std::erase_if(rounds_, [now](const auto& entry) {
    return entry.second->responses != nullptr && now - entry.second->started > kRoundRetention;
  });
  std::shared_ptr<Round>& latest = rounds_[text];
  if (latest == nullptr || now - latest->started >= query.max_age) latest = send(query, text);
  const std::shared_ptr<Round> round = latest;
  while (round->responses == nullptr) co_await round->done.async_wait(kToken);
  co_return round->responses;
}

}  // namespace muster::daemon
