#include "mesos/io/master_queries.hpp"

#include <optional>
#include <utility>

#include "base/io/either.hpp"
#include "base/io/worker.hpp"
#include "base/text.hpp"
#include "mesos/core/snapshot.hpp"

// GCC does not see that a coroutine frame's new and delete are a pair.
#pragma GCC diagnostic ignored "-Wmismatched-new-delete"

namespace muster::mesos {

namespace asio = boost::asio;

namespace {

constexpr Duration kMasterListTimeout{10'000};  // for ZooKeeper to list the masters
/// For the other masters to contradict the first. A node waits 2 s for the whole leader query.
constexpr Duration kSecondOpinion{1'000};
constexpr Duration kAgentResolveLimit{2'000};
constexpr std::size_t kMaxAgentNames = 16;  // to resolve, for agents whose PID has no address

Target listed_master(const MasterUrl& url) {
  return {.url = url, .configured = true, .trusted = true};
}

}  // namespace

asio::awaitable<MesosLeader> MasterQueries::query_leader(std::set<std::string> expected,
                                                         std::string current_address) {
  MasterDirectory& directory = context_.directory;
  // Once ZooKeeper has listed the masters, any of them redirects to the leader.
  std::optional<MasterDirectory::Lease> lease;
  if (directory.targets().list().empty() || has_leader_query_failed_) lease.emplace(directory);
  co_await either(directory.wait_for_masters(), sleep_for(kMasterListTimeout));
  const std::vector<MasterUrl> masters = directory.targets().list();  // the original can change
  std::vector<MesosLeader> reported(masters.size());                  // by each master
  MesosLeader leader;
  std::vector<std::string> errors;
  std::size_t next = 0;
  for (; next < masters.size() && !leader.is_known(); ++next) {
    errors.push_back(sentence(masters[next], "no response in time"));
    auto identifying =
        context_.client.identify(listed_master(masters[next]), leader, errors.back());
    co_await either(std::move(identifying), sleep_for(context_.options.connect_timeout));
    co_await leave_if_cancelled();
    if (errors.back().empty()) context_.access_error.clear();
    if (!context_.access_error.empty()) context_.access_error = join(errors, "; ");
    reported[next] = leader;
  }
  has_leader_query_failed_ = !leader.is_known();
  if (context_.options.zookeeper || expected.empty() || expected.contains(leader.id)) {
    co_return leader;
  }

  // A retired master's address can belong to another cluster by now.
  auto waiting = sleep_for(next < masters.size() ? kSecondOpinion : Duration{0});
  for (; next < masters.size(); ++next) {
    waiting =
        either(std::move(waiting), query_second_opinion(masters[next], expected, reported[next]));
  }
  co_await std::move(waiting);
  co_await leave_if_cancelled();
  for (std::size_t i = 0; i < masters.size(); ++i) {
    if (expected.contains(reported[i].id)) {
      // A later session starts at that master.
      if (!directory.is_observing()) directory.targets().leads(listed_master(masters[i]));
      co_return reported[i];
    }
    if (!reported[i].is_known() && directory.has_address(masters[i], current_address)) leader = {};
  }
  co_return leader;
}

/// Stores the leader that a master reports. Ends before kSecondOpinion only if it is expected.
asio::awaitable<void> MasterQueries::query_second_opinion(MasterUrl url,
                                                          const std::set<std::string>& expected,
                                                          MesosLeader& leader) {
  std::string ignored;
  auto identifying = context_.client.identify(listed_master(url), leader, ignored);
  co_await std::move(identifying);
  if (!expected.contains(leader.id)) co_await sleep_for(kSecondOpinion);
}

asio::awaitable<MasterQueries::Addresses> MasterQueries::query_agent_addresses() {
  auto querying = query_agents_of_any_master();
  const Agents agents = co_await std::move(querying);
  if (!agents) co_return agents.error();
  std::vector<IpAddress> addresses;
  std::size_t names = 0;
  for (const Agent& agent : *agents) {
    addresses.insert(addresses.end(), agent.addresses.begin(), agent.addresses.end());
    if (!agent.addresses.empty() || agent.hostname.empty() || ++names > kMaxAgentNames) continue;
    const auto found = co_await context_.resolver.resolve(agent.hostname, kAgentResolveLimit);
    if (found) addresses.insert(addresses.end(), found->begin(), found->end());
  }
  co_return addresses;
}

asio::awaitable<MasterQueries::Agents> MasterQueries::query_agents_of_any_master() {
  MasterDirectory& directory = context_.directory;
  const MasterDirectory::Lease lease{directory};
  co_await either(directory.wait_for_masters(), sleep_for(kMasterListTimeout));
  const std::vector<MasterUrl> masters = directory.targets().list();  // the original can change
  std::string error{"no master is known yet"};
  for (const MasterUrl& url : masters) {
    auto querying = query_agents(listed_master(url));
    Agents agents = co_await std::move(querying);
    if (agents) co_return agents;
    error = agents.error();
  }
  co_return error;
}

asio::awaitable<MasterQueries::Agents> MasterQueries::query_agents(Target target) {
  const MasterUrl url = target.url;
  std::string body;
  auto calling = context_.client.call(std::move(target), "GET_AGENTS", body);
  const std::string error = co_await std::move(calling);
  if (!error.empty()) co_return error;
  using Parsed = Result<std::vector<Agent>, ParseError>;
  auto parse = [text = std::move(body)] { return parse_get_agents(text); };
  auto parsing = on_worker<Parsed>(context_.workers, std::move(parse));
  Parsed agents = co_await std::move(parsing);
  if (!agents) {
    co_return sentence(url, "the agent list is " + std::string{to_string(agents.error())});
  }
  co_return std::move(*agents);
}

}  // namespace muster::mesos
