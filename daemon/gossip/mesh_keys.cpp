#include <spdlog/spdlog.h>
#include <stdexcept>
#include <utility>

#include "daemon/gossip/key_rings.hpp"
#include "daemon/gossip/mesh.hpp"

// The keys that seal gossip, and their rotation.
namespace muster::daemon {
namespace {

std::string joined(const std::vector<std::string>& words) {
  std::string text;
  for (const std::string& word : words) text += (text.empty() ? "" : ",") + word;
  return text;
}

}  // namespace

std::vector<gossip::Key> Mesh::read_keys() {
  auto keys = read_key_file(config_.gossip.key_file, "gossip.key_file", gossip::kMaxKeys);
  key_ids_.clear();
  for (const gossip::Key& key : keys) key_ids_.push_back(gossip::key_id(key));
  return keys;
}

std::string Mesh::reload_keys() {
  if (config_.gossip.key_file.empty()) return {};
  try {
    if (!node_->set_keys(read_keys())) return "the gossip keys could not be applied";
    spdlog::info("gossip: loaded {} keys; encrypting with key {}", key_ids_.size(),
                 key_ids_.front());
    tell(told_);
    return {};
  } catch (const std::runtime_error& error) {  // ConfigError, Unavailable
    spdlog::error("{}; keeping the current gossip keys", error.what());
    return error.what();
  }
}

/// What is said of this node, of its agent, and which keys it has: only their ids.
std::map<std::string, std::string> Mesh::complete(std::map<std::string, std::string> about) const {
  if (!key_ids_.empty()) about[std::string{kKeysKey}] = joined(key_ids_);
  if (!agent_.empty()) about[std::string{cluster::kAgentKey}] = agent_.str();
  about.erase(std::string{kSilentKey});
  if (agent_silent_) about.emplace(kSilentKey, "yes");
  about.erase(std::string{kEdgeKey});
  if (serves_edge_) about.emplace(kEdgeKey, "yes");
  about.erase(std::string{cluster::kMarathonKey});
  if (!asks_marathon_.empty()) about.emplace(cluster::kMarathonKey, asks_marathon_);
  for (const std::string_view key :
       {cluster::kNetworkKey, cluster::kNetworksKey, cluster::kDrainingKey}) {
    about.erase(std::string{key});
  }
  about.insert(network_.begin(), network_.end());
  return about;
}

void Mesh::tell(std::map<std::string, std::string> metadata) {
  told_ = complete(std::move(metadata));
  node_->set_metadata(told_);
}

KeyRings Mesh::keys() const {
  return key_rings(key_ids_, *node_->members());
}

}  // namespace muster::daemon
