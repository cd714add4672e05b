#include "daemon/policy/policy_settings.hpp"

#include <algorithm>
#include <set>

#include "base/sha1.hpp"
#include "base/text.hpp"
#include "network/core/policy.hpp"

namespace muster::daemon {

void add_policy_settings(const Config& config, network::NodeFile& node) {
  node.policy_mode = *network::parse_policy_mode(config.policy.mode);
  node.policy_always = config.policy.always;
  node.policy_default_deny = config.policy.default_deny;
  node.policy_egress_deny = config.policy.egress_deny;
  if (node.policy_egress_deny.empty()) return;
  for (const IpAddress& address : config.node.addresses()) {
    node.policy_own_addresses.push_back(Prefix::whole(address));
  }
}

lb::PolicyScope policy_scope(const network::NodeFile& node) {
  lb::PolicyScope scope;
  if (node.policy_mode == network::PolicyMode::off) return scope;
  scope.default_deny = node.policy_default_deny;
  for (const network::NodeNetwork& network : node.networks) {
    if (network.subnets.empty()) continue;
    scope.ranges.push_back(network.cluster);
    if (network.cluster6) scope.ranges.push_back(*network.cluster6);
  }
  return scope;
}

std::string policy_settings_digest(const Config::Policy& policy) {
  std::set<std::string> settings;
  if (policy.default_deny) settings.emplace("default_deny");
  for (const Prefix& range : policy.always) settings.insert("always " + range.to_string());
  for (const std::string& text : policy.egress_deny) {
    for (network::EgressBlock& block : network::parse_egress_entry(text)) {
      std::ranges::sort(block.exempt_groups);
      settings.insert("egress_deny " + to_string(block));
    }
  }
  const auto hash = sha1(join(settings, "\n"));
  return std::to_string(std::uint32_t{hash[0]} << 16 | std::uint32_t{hash[1]} << 8 | hash[2]);
}

}  // namespace muster::daemon
