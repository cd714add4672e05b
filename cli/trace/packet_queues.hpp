#pragma once

#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace muster::cli {

/// Returns the iptables rules that send packets to an NFQUEUE without a listener. The kernel drops
/// these packets, so connections hang. DC/OS's Minuteman leaves such rules behind. `saved_rules` is
/// the output of iptables-save.
std::vector<std::string> orphaned_queue_rules(std::string_view saved_rules,
                                              const std::set<unsigned>& active_queues);

/// Inspects this host's rules, which takes about 10 ms. Returns no rules without root.
std::vector<std::string> orphaned_queue_rules();

}  // namespace muster::cli
