#pragma once

#include <map>
#include <string>
#include <vector>

#include "base/member.hpp"

/// Turns the failures that the nodes report to `muster connectivity` into a list with remedies.
namespace muster::daemon {

struct FailedCheck {
  std::string from;
  /// "tcp", "udp", "vip", "name", "task", "agent", or "answer" if a node returned no result.
  std::string what;
  std::string to;
  std::string why;
  std::string remedy = {};
};

/// Adds a remedy to each check. The failures toward a node that is down are merged into that node's
/// "answer" entry, because they have one cause and do not indicate a firewall. The same
/// applies to the peers in `failed_handshakes`, whose values are the causes.
std::vector<FailedCheck> explain_failures(
    std::vector<FailedCheck> checks, const std::vector<Member>& members,
    const std::map<std::string, std::string>& failed_handshakes = {});

}  // namespace muster::daemon
