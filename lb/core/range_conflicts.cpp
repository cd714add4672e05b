#include "lb/core/range_conflicts.hpp"

namespace muster::lb {
namespace {

std::string overlap_message(const std::string& subject, const Prefix& range) {
  return subject + " overlaps the VIP range " + range.to_string();
}

std::string describe(const RequiredAddress& required) {
  return required.address.to_string() + " (" + required.source + ")";
}

}  // namespace

std::string find_range_conflict(const std::vector<RequiredAddress>& addresses,
                                const Prefix& range) {
  for (const RequiredAddress& required : addresses) {
    if (!required.may_be_vip && range.contains(required.address))
      return overlap_message(describe(required), range);
  }
  return {};
}

std::string find_range_conflict(const ClusterDelta& delta, const Prefix& range) {
  for (const auto& [before, master] : delta.masters) {
    if (!master || !range.contains(master->endpoint.address)) continue;
    return overlap_message("Mesos master " + master->endpoint.address.to_string(), range);
  }
  for (const auto& [before, agent] : delta.agents) {
    if (!agent) continue;
    for (const IpAddress& address : agent->addresses) {
      if (range.contains(address))
        return overlap_message("Mesos agent " + address.to_string(), range);
    }
  }
  return {};
}

std::vector<std::string> range_warnings(const std::vector<RequiredAddress>& addresses,
                                        const Prefix& range) {
  std::vector<std::string> warnings;
  for (const RequiredAddress& required : addresses) {
    if (!required.may_be_vip || !range.contains(required.address)) continue;
    warnings.push_back(overlap_message(describe(required), range) +
                       "; traffic to this address is rejected unless it is a VIP");
  }
  return warnings;
}

}  // namespace muster::lb
