#include "daemon/gossip/node_identity.hpp"

#include <chrono>
#include <spdlog/spdlog.h>
#include <utility>

#include <boost/asio/post.hpp>

#include "daemon/gossip/saved_host.hpp"
#include "gossip/core/types.hpp"

namespace muster::daemon {
namespace {

SavedHost current_host(const Config& config) {
  return {boot_id(), config.node.addresses()};
}

}  // namespace

NodeIdentity::NodeIdentity(Runtime& runtime) : runtime_{runtime} {
  if (!runtime.config.gossip.enabled) return;
  const FoundIdentity found = load_identity(runtime.config.state.directory);
  if (!found.problem.empty()) spdlog::warn("gossip: {}", found.problem);
  identity_ = found.identity;
  // With the saved ID, this node would replace the entry of the former host, and hide its failure.
  const auto saved = load_host(runtime.config.state.directory);
  if (!saved || !is_another_host(*saved, current_host(runtime.config))) return;
  identity_ = new_identity();
  spdlog::warn(
      "gossip: the saved node ID belongs to {}, which is not an address of this host; the disk was "
      "cloned or the host has moved, so this node joins with the new ID {}",
      saved->addresses.front().to_string(), identity_.id.str());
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
  std::packaged_task<void()> job{[directory = runtime_.config.state.directory, identity = identity_,
                                  current = current_host(runtime_.config)] {
    const auto warn = [&directory](const char* name, const Result<void>& failed) {
      spdlog::warn("gossip: cannot write {}: {}", (directory / name).string(),
                   failed.error().message());
    };
    // In the other order, a crash would assign the ID of a former host to this one.
    if (const auto stored = store_identity(directory, identity); !stored) {
      return warn("node", stored);
    }
    if (const auto stored = store_host(directory, current); !stored) warn("host", stored);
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
