#include "daemon/gossip/node_identity.hpp"

#include <chrono>
#include <spdlog/spdlog.h>
#include <utility>

#include <boost/asio/post.hpp>

#include "gossip/core/types.hpp"

namespace muster::daemon {

NodeIdentity::NodeIdentity(Runtime& runtime) : runtime_{runtime} {
  if (!runtime.config.gossip.enabled) return;
  const FoundIdentity found = load_identity(runtime.config.state.directory);
  if (!found.problem.empty()) spdlog::warn("gossip: {}", found.problem);
  identity_ = found.identity;
}

/// Two runs must not share an epoch. The epoch is at least the Unix time in seconds, so if the disk
/// hangs, waiting one second has the same effect as storing it.
void NodeIdentity::store_initial() {
  if (store().wait_for(std::chrono::seconds{1}) == std::future_status::ready) return;
  spdlog::warn("state: the disk is not responding; changes are not saved until it recovers");
}

void NodeIdentity::set_epoch(std::uint32_t epoch) {
  identity_.epoch = epoch;
  if (epoch >= gossip::kLastNumber) {
    spdlog::error(
        "gossip: other nodes will ignore this node: a forged message exhausted the epoch counter "
        "of its ID; restart the daemon to get a new ID. The gossip key may be compromised; see "
        "docs/reference/threat-model.md");
  }
  store();
}

std::future<void> NodeIdentity::store() {
  std::packaged_task<void()> job{
      [directory = runtime_.config.state.directory, identity = identity_] {
        if (const auto stored = store_identity(directory, identity); !stored) {
          spdlog::warn("gossip: cannot write {}: {}", (directory / "node").string(),
                       stored.error().message());
        }
      }};
  std::future<void> done = job.get_future();
  asio::post(runtime_.disk, [job = std::move(job)]() mutable { job(); });
  return done;
}

void NodeIdentity::replace(const Endpoint& other) {
  duplicate_ = other;
  asio::post(runtime_.disk, [this, other, directory = runtime_.config.state.directory] {
    const Identity next = new_identity();
    if (const auto stored = store_identity(directory, next); !stored) {
      return spdlog::error(
          "gossip: this node has the same ID as the node at {}, and cannot write a new ID to {}: "
          "{}",
          to_string(other), (directory / "node").string(), stored.error().message());
    }
    asio::post(runtime_.context, [this, other, next] {
      spdlog::warn(
          "gossip: this node has the same ID as the node at {}, probably from a cloned disk; "
          "restarting with the new ID {}",
          to_string(other), next.id.str());
      runtime_.restart();
    });
  });
}

}  // namespace muster::daemon
