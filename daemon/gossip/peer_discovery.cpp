#include "daemon/gossip/peer_discovery.hpp"

#include <algorithm>
#include <random>
#include <spdlog/spdlog.h>
#include <utility>

#include <boost/asio/steady_timer.hpp>

#include "base/io/token.hpp"
#include "cluster/core/first_contact.hpp"
#include "daemon/gossip/identity.hpp"
#include "mesos/io/observer.hpp"

namespace muster::daemon {
namespace {

constexpr std::size_t kMaxSeeds = 16'384;  // the maximum number of members

bool has_two_live_members(const std::vector<Member>& members) {
  unsigned alive = 0;
  return std::ranges::any_of(members, [&alive](const Member& member) {
    return member.status == MemberStatus::alive && ++alive == 2;
  });
}

}  // namespace

void PeerDiscovery::add_seeds(gossip::NodeOptions& options, std::vector<Endpoint> own) {
  for (const std::string& seed : runtime_.config.gossip.join) {
    if (const auto endpoint = Endpoint::parse(seed)) {
      options.join.push_back(*endpoint);
    } else {
      options.join_names.push_back(seed);
    }
  }
  saved_ = load_members(runtime_.config.state.directory);
  options.join.insert(options.join.end(), saved_.begin(), saved_.end());
  seeds_ = options.join;
  own_ = std::move(own);
}

bool PeerDiscovery::is_own(const Endpoint& endpoint) const {
  return std::ranges::find(own_, endpoint) != own_.end();
}

asio::awaitable<void> PeerDiscovery::run(gossip::Node& node, mesos::Observer* observer) {
  const bool lists_others =
      std::ranges::any_of(runtime_.config.gossip.join, [this](const std::string& seed) {
        const auto endpoint = Endpoint::parse(seed);
        return !endpoint || !is_own(*endpoint);
      });
  if (observer == nullptr && !lists_others) co_return;
  asio::steady_timer timer{runtime_.context};
  cluster::FirstContact contact{lists_others || !saved_.empty(), Rng{std::random_device{}()},
                                Clock::now()};
  for (;;) {
    timer.expires_at(contact.next_deadline());
    const auto [canceled] = co_await timer.async_wait(kToken);
    if (canceled) co_return;
    if (!contact.due(!has_two_live_members(*node.members()), Clock::now())) continue;
    if (lists_others) {
      join_failed_ = true;
      log_once_.warn(
          std::string{"gossip: no address in gossip.join is reachable; "} +
          (observer == nullptr ? "retrying" : "querying the Mesos master for agent addresses"));
    }
    if (observer == nullptr) continue;
    auto agents = co_await observer->agents();
    if (!agents) {
      log_once_.warn(
          "gossip: no other node is known, and the query for Mesos agent addresses failed: " +
          agents.error());
      continue;
    }
    std::vector<Endpoint> seeds = seeds_;
    for (const IpAddress& address : *agents) {
      // Mesos does not know the gossip port, so all nodes are assumed to use the same one.
      const Endpoint endpoint{address, own_.front().port};
      if (!is_own(endpoint) && seeds.size() < kMaxSeeds) seeds.push_back(endpoint);
    }
    spdlog::info("gossip: looking for other nodes at {} Mesos agent addresses",
                 seeds.size() - seeds_.size());
    node.set_join(std::move(seeds));
  }
}

void PeerDiscovery::save_members(const gossip::Node& node) {
  const std::filesystem::path& directory = runtime_.config.state.directory;
  // Jobs must not pile up behind a hung disk.
  if (save_job_.is_running() || directory.empty()) return;
  auto members = node.last_members();
  if (members.empty() || members == saved_) return;
  saved_ = members;
  auto save = [directory, members = std::move(members)] {
    if (!store_members(directory, members)) {
      spdlog::warn("gossip: cannot write {}", (directory / "members").string());
    }
  };
  save_job_.start(runtime_.disk, std::move(save), [] {});
}

}  // namespace muster::daemon
