#pragma once

#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace muster::cli {

/// Rules of iptables, as iptables-save prints them, that hand packets to a program where none
/// listens to that queue: the packets are lost, and connections hang. DC/OS's Minuteman left such
/// ones in 2016.
std::vector<std::string> unheard_rules(std::string_view saved, const std::set<unsigned>& heard);

/// The same of this machine's rules. Empty also where nobody may look; takes some 10 ms.
std::vector<std::string> unheard_rules();

}  // namespace muster::cli
