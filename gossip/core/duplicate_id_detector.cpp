#include "gossip/core/duplicate_id_detector.hpp"

#include <cstddef>

namespace muster::gossip {
namespace {

constexpr Duration kEncounterExpiry{60'000};
constexpr std::size_t kMaxInstances = 1024;  // a whole cluster can come from one image
constexpr Duration kNewProcessAge{60'000};
constexpr unsigned kEncountersToConfirm = 2;  // the first may be a record of an earlier run
// The counts from which a process leaves if it is new, has the lower instance number, or both.
constexpr unsigned kLeaveIfNewAndLower = 3;
constexpr unsigned kLeaveIfNew = 6;
constexpr unsigned kLeaveIfLower = 9;

}  // namespace

DuplicateIdDetector::Decision DuplicateIdDetector::record_encounter(std::uint64_t instance,
                                                                    TimePoint now) {
  if (encounters_.size() >= kMaxInstances) {
    std::erase_if(encounters_,
                  [&](const auto& entry) { return now - entry.second.last > kEncounterExpiry; });
    if (encounters_.size() >= kMaxInstances && !encounters_.contains(instance)) {
      return Decision::unconfirmed;
    }
  }
  Encounters& encounters = encounters_[instance];
  if (now - encounters.last > kEncounterExpiry) encounters.count = 0;
  encounters.last = now;
  if (++encounters.count < kEncountersToConfirm) return Decision::unconfirmed;
  const bool is_new = now - started_ < kNewProcessAge;
  const bool is_lower = own_instance_ < instance;
  bool leaves = false;
  if (encounters.count >= kLeaveIfLower) {
    leaves = is_lower;
  } else if (encounters.count >= kLeaveIfNew) {
    leaves = is_new;
  } else if (encounters.count >= kLeaveIfNewAndLower) {
    leaves = is_new && is_lower;
  }
  return leaves ? Decision::leave : Decision::stay;
}

}  // namespace muster::gossip
