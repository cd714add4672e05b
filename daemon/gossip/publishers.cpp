#include "daemon/gossip/publishers.hpp"

#include <algorithm>
#include <optional>
#include <sstream>
#include <utility>

#include "base/file_text.hpp"
#include "base/io/state_file.hpp"
#include "cluster/core/election.hpp"
#include "config/secrets.hpp"

namespace muster::daemon {
namespace {

constexpr std::size_t kMaxKnown = 20'000;  // as many members as there may be, and some

}  // namespace

std::vector<gossip::Key> read_key_file(const std::filesystem::path& path, std::string_view option,
                                       std::size_t most) {
  std::vector<gossip::Key> keys;
  if (path.empty()) return keys;
  const std::string wanted = std::to_string(most) + (most == 1 ? " key" : " keys") +
                             " of 64 hexadecimal digits, one per line";
  config::require_private(path, option);
  const auto bytes = read_text(path);
  const auto text = text_of_file(bytes ? *bytes : std::string_view{});
  if (!text) throw ConfigError{path.string() + ": " + std::string{option} + ": " + text.error()};
  std::istringstream in{std::string{*text}};
  unsigned number = 0;
  for (std::string line; std::getline(in, line);) {
    ++number;
    if (line.ends_with('\r')) line.pop_back();
    if (line.empty() || line.front() == '#') continue;
    const auto key = gossip::parse_key(line);
    if (!key || keys.size() == most) {
      throw ConfigError{path.string() + ':' + std::to_string(number) + ": " + std::string{option} +
                        ": expected at most " + wanted};
    }
    keys.push_back(*key);
  }
  if (keys.empty()) {
    throw ConfigError{path.string() + ": " + std::string{option} +
                      ": the file contains no key; expected at most " + wanted +
                      " (create one with `muster keys new`)"};
  }
  return keys;
}

Publishers::Publishers(const Config& config, NodeId self) : self_{std::move(self)} {
  if (config.gossip.publishers.empty()) return;
  for (const std::string& text : config.gossip.publishers) {
    const auto key = gossip::parse_public_key(text);
    if (!key) throw ConfigError{"gossip.publishers: invalid public key: " + text};
    listed_.push_back(*key);
  }
  const auto keys = read_key_file(config.gossip.signing_key_file, "gossip.signing_key_file", 1);
  const auto secret = keys.empty() ? std::nullopt : std::optional{keys.front()};
  notary_ = std::make_shared<const gossip::SodiumNotary>(config.gossip.cluster, listed_, secret);
  if (notary_->signs()) return;
  hindrance_ = secret ? "gossip.publishers does not include this node's public key " +
                            gossip::to_string(gossip::public_key(*secret))
                      : "gossip.publishers is set, but this node has no gossip.signing_key_file";
  if (config.mesos.source_is_agent) {
    throw ConfigError{"mesos.source: \"agent\" requires this node to sign its tasks: " +
                      hindrance_};
  }
}

std::map<std::string, std::string> Publishers::endorsement() const {
  if (notary_ == nullptr || !notary_->signs()) return {};
  return {{std::string{kSignerKey}, notary_->endorse(self_.str())}};
}

const std::string& Publishers::signer(const Member& member) const {
  static const std::string nobody;
  const auto said = member.metadata.find(std::string{kSignerKey});
  if (notary_ == nullptr || said == member.metadata.end()) return nobody;
  if (known_.size() >= kMaxKnown) known_.clear();
  auto& [text, key] = known_[member.id];
  if (text != said->second) {
    text = said->second;
    const auto endorsed = notary_->endorsed(member.id.str(), text);
    key = endorsed ? gossip::to_string(*endorsed) : std::string{};
  }
  return key;
}

std::vector<Member> Publishers::vetted(std::vector<Member> members) const {
  if (notary_ == nullptr) return members;
  for (Member& member : members) {
    if (member.id == self_ || !signer(member).empty()) continue;
    member.metadata[std::string{kObserverKey}] = "no";
    member.metadata.erase(std::string{kRoleKey});
  }
  return members;
}

std::vector<std::pair<std::string, std::vector<std::string>>> Publishers::seats(
    const std::vector<Member>& members) const {
  std::vector<std::pair<std::string, std::vector<std::string>>> seats;
  for (const gossip::PublicKey& key : listed_) {
    const std::string name = gossip::to_string(key);
    std::vector<std::string> nodes;
    for (const Member& member : members) {
      if (member.status != MemberStatus::alive || signer(member) != name) continue;
      nodes.push_back(member.address_and_port());
    }
    seats.emplace_back(name, std::move(nodes));
  }
  return seats;
}

}  // namespace muster::daemon
