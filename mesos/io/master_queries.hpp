#pragma once

#include <set>
#include <string>
#include <vector>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/thread_pool.hpp>

#include "base/io/resolver.hpp"
#include "base/mesos_leader.hpp"
#include "mesos/io/master_client.hpp"
#include "mesos/io/master_directory.hpp"

namespace muster::mesos {

/// Queries the masters for their leader and their agents. The queries use their own connections,
/// and work whether or not this node observes. Use it only on the control executor.
class MasterQueries {
 public:
  struct Context {
    const ObserverOptions& options;
    boost::asio::thread_pool& workers;
    Resolver& resolver;
    MasterDirectory& directory;
    MasterClient& client;
    std::string& access_error;  // see Observer::Status
  };
  using Agents = Result<std::vector<Agent>, std::string>;
  using Addresses = Result<std::vector<IpAddress>, std::string>;

  explicit MasterQueries(Context context) : context_{context} {}

  /// See Observer::query_leader().
  boost::asio::awaitable<MesosLeader> query_leader(std::set<std::string> expected,
                                                   std::string current_address);
  /// See Observer::agents().
  boost::asio::awaitable<Addresses> query_agent_addresses();
  /// Returns the agents of one master, sorted by ID.
  boost::asio::awaitable<Agents> query_agents(Target target);

 private:
  boost::asio::awaitable<Agents> query_agents_of_any_master();
  boost::asio::awaitable<void> query_second_opinion(MasterUrl url,
                                                    const std::set<std::string>& expected,
                                                    MesosLeader& leader);

  Context context_;
  bool has_leader_query_failed_ = false;
};

}  // namespace muster::mesos
