#include "edge/io/reachability.hpp"

#include <list>
#include <utility>
#include <vector>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>

#include "base/io/to_asio.hpp"
#include "edge/core/runtime_responses.hpp"
#include "edge/io/haproxy_client.hpp"

namespace muster::edge {
namespace {

constexpr Duration kProbeTimeout{1'500};  // TCP repeats a lost SYN after one second
constexpr std::size_t kMaxProbes = 256;   // each needs a file descriptor

std::vector<StatsRow> query_stats(const std::string& socket, const std::string& arguments) {
  const auto response = query_socket(socket, "show stat " + arguments);
  return response ? parse_stats(*response) : std::vector<StatsRow>{};
}

std::uint64_t failures_of(const StatsRow& row) {
  return row.connect_errors + row.retries + row.redispatches;
}

ConnectFailures probe(const std::set<Endpoint>& endpoints) {
  using boost::asio::ip::tcp;
  ConnectFailures failures;
  boost::asio::io_context context;
  std::list<tcp::socket> sockets;
  for (const Endpoint& endpoint : endpoints) {
    if (sockets.size() == kMaxProbes) break;
    failures.emplace(endpoint, ConnectFailure::timeout);
    sockets.emplace_back(context).async_connect(
        to_asio<tcp::endpoint>(endpoint), [&failures, endpoint](const ErrorCode& error) {
          if (!error) failures.erase(endpoint);
          if (error == boost::asio::error::connection_refused) {
            failures[endpoint] = ConnectFailure::refused;
          }
        });
  }
  context.run_for(kProbeTimeout);
  return failures;
}

}  // namespace

ConnectFailures ReachabilityCheck::run(std::set<Endpoint> unreachable) {
  unreachable.merge(find_suspects());
  return unreachable.empty() ? ConnectFailures{} : probe(unreachable);
}

/// Only the backends with new failures are queried for their servers, whose list is much longer.
std::set<Endpoint> ReachabilityCheck::find_suspects() {
  std::set<Endpoint> suspects;
  std::map<std::string, std::uint64_t> previous = std::exchange(failures_, {});
  for (const StatsRow& backend : query_stats(socket_, "-1 2 -1")) {
    const std::uint64_t failures = failures_of(backend);
    if (failures == 0) continue;
    failures_.emplace(backend.backend, failures);
    const bool is_for_app =
        parse_pooled_name(backend.backend) || is_dedicated_backend(backend.backend);
    if (!is_for_app || previous[backend.backend] == failures) continue;
    for (const StatsRow& server : query_stats(socket_, backend.backend + " 4 -1 up")) {
      if (server.address && failures_of(server) > 0) suspects.insert(*server.address);
    }
  }
  return suspects;
}

}  // namespace muster::edge
