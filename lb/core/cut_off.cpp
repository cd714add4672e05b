#include "lb/core/cut_off.hpp"

namespace muster::lb {
namespace {

std::string told(const std::string& who, const Prefix& range) {
  return who + " overlaps the VIP range " + range.to_string();
}

std::string name_of(const Needed& one) {
  return one.address.to_string() + " (" + one.what + ")";
}

}  // namespace

std::string cut_off(const std::vector<Needed>& needed, const Prefix& range) {
  for (const Needed& one : needed) {
    if (!one.may_be_vip && range.contains(one.address)) return told(name_of(one), range);
  }
  return {};
}

std::string cut_off(const ClusterDelta& delta, const Prefix& range) {
  for (const auto& [before, master] : delta.masters) {
    if (!master || !range.contains(master->endpoint.address)) continue;
    return told("Mesos master " + master->endpoint.address.to_string(), range);
  }
  for (const auto& [before, agent] : delta.agents) {
    if (!agent) continue;
    for (const IpAddress& address : agent->addresses) {
      if (range.contains(address)) return told("Mesos agent " + address.to_string(), range);
    }
  }
  return {};
}

std::vector<std::string> perhaps_cut_off(const std::vector<Needed>& needed, const Prefix& range) {
  std::vector<std::string> all;
  for (const Needed& one : needed) {
    if (!one.may_be_vip || !range.contains(one.address)) continue;
    all.push_back(told(name_of(one), range) +
                  "; traffic to this address is rejected unless it is a VIP");
  }
  return all;
}

}  // namespace muster::lb
