#include <algorithm>
#include <csignal>
#include <random>
#include <spdlog/spdlog.h>
#include <string>
#include <utility>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "cluster/core/first_contact.hpp"
#include "daemon/gossip/agent_address.hpp"
#include "daemon/gossip/mesh.hpp"
#include "dns/io/sockets.hpp"

// Where this node is, who it is, and where the others are.
namespace muster::daemon {
namespace {

namespace asio = boost::asio;

constexpr Duration kNextGuess{5'000};
constexpr std::size_t kMaxSeeds = 16'384;  // as many as there may be members

}  // namespace

gossip::NodeOptions Mesh::node_options() {
  const Config::Gossip& from = config_.gossip;
  gossip::NodeOptions options;
  options.id = identity_.id;
  options.epoch = identity_.epoch;
  options.cluster = from.cluster;
  options.keys = read_keys();
  options.insecure = from.insecure;
  options.notary = publishers_.notary();
  const std::optional<IpAddress> own = config_.node.own();
  const std::vector<Endpoint> listen = config::gossip_listen(config_);
  options.listen = listen.front();
  options.listen_also.assign(listen.begin() + 1, listen.end());
  if (!from.listen && !config_.node.v4 && !config_.node.v6 &&
      (from.insecure || !options.keys.empty())) {
    guess_ = own;
    next_guess_ = Clock::now() + kNextGuess;
    if (!own) {
      spdlog::warn(
          "gossip: this host has no route to other nodes; listening on 127.0.0.1 until it has one. "
          "Set node.address to choose an address");
    }
  }
  options.advertised = from.advertise;
  if (options.advertised.empty() && !options.listen.address.is_unicast()) {
    // What listens at [::] is reached by IPv4, too.
    const bool both = options.listen.address.is_v6();
    for (const auto& at : {config_.node.v4, config_.node.v6, config_.node.found}) {
      if (at && (both || at->is_v4())) options.advertised.push_back({*at, options.listen.port});
    }
  }
  for (const std::string& where : from.join) {
    if (const auto endpoint = Endpoint::parse(where)) {
      options.join.push_back(*endpoint);
    } else {
      options.join_names.push_back(where);
    }
  }
  kept_members_ = load_members(config_.state.directory);
  options.join.insert(options.join.end(), kept_members_.begin(), kept_members_.end());
  join_ = options.join;
  own_ = options.advertised.empty() ? listen : options.advertised;
  const IpAddress& self = own_.front().address;
  if (observer_ != nullptr && self.is_unicast()) observer_->set_own_address(self);
  const bool any = config_.node.v4 || config_.node.v6;
  const AgentPlace agent =
      place_agent(config_.node.agent, self, any ? config_.node.v4 : own, config_.node.v6);
  agent_at_ = agent.own;
  options.agent_endpoint = agent.to_others;
  told_ = complete(participant_.metadata());
  options.metadata = told_;
  return options;
}

/// Ready when the disk has it, or has refused.
std::future<void> Mesh::keep_identity() {
  std::packaged_task<void()> store{[directory = config_.state.directory, identity = identity_] {
    if (const auto stored = store_identity(directory, identity); !stored) {
      spdlog::warn("gossip: cannot write {}: {}", (directory / "node").string(),
                   stored.error().message());
    }
  }};
  std::future<void> done = store.get_future();
  asio::post(disk_, [store = std::move(store)]() mutable { store(); });
  return done;
}

/// This node's state came with a copy of another machine's disk.
void Mesh::on_yield(const Endpoint& other) {
  if (stopped_) return;
  yielded_to_ = other;
  asio::post(disk_, [this, other, directory = config_.state.directory, anew = new_identity()] {
    const auto stored = store_identity(directory, anew);
    const std::string problem = stored ? std::string{} : stored.error().message();
    asio::post(control_, [this, other, anew, problem, path = (directory / "node").string()] {
      if (!problem.empty()) {
        return spdlog::error(
            "gossip: this node has the same ID as the node at {}, and cannot write a new ID to {}: "
            "{}",
            to_string(other), path, problem);
      }
      spdlog::warn(
          "gossip: this node has the same ID as the node at {}, probably from a cloned disk; "
          "restarting with the new ID {}",
          to_string(other), anew.id.str());
      start_anew();
    });
  });
}

asio::awaitable<void> Mesh::find_others() {
  const bool named = std::ranges::any_of(config_.gossip.join, [&](const std::string& where) {
    const auto at = Endpoint::parse(where);
    return !at || std::ranges::find(own_, *at) == own_.end();
  });
  if (observer_ == nullptr && !named) co_return;
  asio::steady_timer timer{control_};
  cluster::FirstContact contact{named || !kept_members_.empty(), Rng{std::random_device{}()},
                                Clock::now()};
  for (;;) {
    timer.expires_at(contact.next_deadline());
    const auto [error] = co_await timer.async_wait(asio::as_tuple(asio::use_awaitable));
    if (error) co_return;
    const gossip::MemberList members = node_->members();
    const auto alive = std::ranges::count(*members, MemberStatus::alive, &Member::status);
    if (!contact.due(alive <= 1, Clock::now())) continue;
    if (named) {
      unanswered_ = true;
      log_once_.warn(
          std::string{"gossip: no address in gossip.join is reachable; "} +
          (observer_ == nullptr ? "retrying" : "querying the Mesos master for agent addresses"));
    }
    if (observer_ == nullptr) continue;
    auto agents = co_await observer_->agents();
    if (stopped_) co_return;
    if (!agents) {
      log_once_.warn(
          "gossip: no other node is known, and the query for Mesos agent addresses failed: " +
          agents.error());
      continue;
    }
    std::vector<Endpoint> seeds = join_;
    for (const IpAddress& address : *agents) {
      // Every node listens at the same port; nothing else tells where.
      const Endpoint at{address, own_.front().port};
      const bool own = std::find(own_.begin(), own_.end(), at) != own_.end();
      if (!own && seeds.size() < kMaxSeeds) seeds.push_back(at);
    }
    spdlog::info("gossip: looking for other nodes at {} Mesos agent addresses",
                 seeds.size() - join_.size());
    node_->set_join(std::move(seeds));
  }
}

void Mesh::keep_members() {
  if (keeping_members_ || config_.state.directory.empty()) return;  // a disk may hang for long
  auto members = node_->last_members();
  if (members.empty() || members == kept_members_) return;
  kept_members_ = members;
  keeping_members_ = true;
  asio::post(disk_, [this, directory = config_.state.directory, members = std::move(members)] {
    if (!store_members(directory, members)) {
      spdlog::warn("gossip: cannot write {}", (directory / "members").string());
    }
    asio::post(control_, [this] { keeping_members_ = false; });
  });
}

/// A machine may have its address only after we have started, or another one now. While that keeps
/// us from the others we start anew, which interrupts no connection.
void Mesh::watch_address(TimePoint now) {
  if (now < next_guess_) return;
  // Of many others one node alone can declare few dead: it is cut off all the same.
  const bool joined = status_.alive > 1;
  if (joined && !node_->stats().isolated) return other_address_.reset();
  next_guess_ = TimePoint::max();  // names may take a while
  asio::post(workers_, [this, peers = config::route_targets(config_)] {
    asio::post(control_, [this, found = host::find_own_address(peers, host::kLookupTimeout)] {
      if (!stopped_) consider_address(found);
    });
  });
}

void Mesh::consider_address(const std::optional<host::OwnAddress>& found) {
  next_guess_ = Clock::now() + kNextGuess;
  const std::optional<IpAddress> at = found ? std::optional{found->address} : std::nullopt;
  // While an interface is set up anew another one may stand in for it, and we would stay there.
  const bool lasts = std::exchange(other_address_, at) == at || status_.alive <= 1;
  if (!at || at == guess_ || !lasts) return;
  const auto ours = dns::local_addresses();
  const bool still_ours = guess_ && std::ranges::find(ours, *guess_) != ours.end();
  if (still_ours && !found->from_target) return;
  spdlog::warn("gossip: this node's address changed to {}; restarting to listen there",
               at->to_string());
  start_anew();
}

void Mesh::start_anew() {
  next_guess_ = TimePoint::max();
  starts_anew_ = true;
  ::raise(SIGTERM);
}

}  // namespace muster::daemon
