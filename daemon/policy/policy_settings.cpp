#include "daemon/policy/policy_settings.hpp"

#include <algorithm>
#include <set>

#include "base/sha1.hpp"
#include "base/text.hpp"
#include "network/core/new_containers.hpp"
#include "network/core/policy.hpp"

namespace muster::daemon {
namespace {

network::PolicyMode mode_in_effect(const Config::Policy& policy, const PolicyLabelUse& use,
                                   const network::NodeFile& previous) {
  using network::PolicyMode;
  if (const auto mode = network::parse_policy_mode(policy.mode)) return *mode;
  const bool may_have_labels = !use.is_complete && previous.policy_mode == PolicyMode::enforce;
  return policy.is_always_on() || use.has_labels || previous.policy_labels_seen || may_have_labels
             ? PolicyMode::enforce
             : PolicyMode::off;
}

std::vector<std::string> networks_with_task_labels(const Config& config, const PolicyLabelUse& use,
                                                   const network::NodeFile& previous) {
  std::vector<std::string> names;
  for (const ContainerNetwork& network : config.networks.all) {
    if (use.task_label_networks.contains(network.name) ||
        use.task_label_networks.contains(std::string{network::kAnyNetwork}) ||
        (!use.is_complete && network::has_task_labels(previous, network.name))) {
      names.push_back(network.name);
    }
  }
  return names;
}

}  // namespace

void set_policy_settings(const Config& config, const PolicyLabelUse& use,
                         const network::NodeFile& previous, network::NodeFile& node) {
  node.policy_mode = mode_in_effect(config.policy, use, previous);
  const bool is_on = node.policy_mode != network::PolicyMode::off;
  node.policy_auto = config.policy.mode == "auto";
  node.policy_labels_seen = is_on && (use.has_labels || previous.policy_labels_seen);
  node.policy_task_label_networks.clear();
  if (is_on) node.policy_task_label_networks = networks_with_task_labels(config, use, previous);
  node.policy_always = config.policy.always;
  node.policy_default_deny = config.policy.default_deny;
  node.policy_egress_deny = config.policy.egress_deny;
  node.policy_own_addresses.clear();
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
