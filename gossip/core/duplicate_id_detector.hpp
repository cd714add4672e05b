#pragma once

#include <cstdint>
#include <map>

#include "base/time.hpp"

namespace muster::gossip {

/// Detects other processes that use this node's ID, such as clones of one disk image, and decides
/// which process leaves the cluster.
///
/// The newer process should leave, because no node depends on it yet. Neither knows the other's
/// age, so both count their encounters at about the same rate, and a new process gives up at a
/// lower count. Between processes of similar age, the one with the lower instance number leaves.
class DuplicateIdDetector {
 public:
  enum class Decision : std::uint8_t { unconfirmed, stay, leave };

  DuplicateIdDetector(std::uint64_t own_instance, TimePoint started)
      : own_instance_{own_instance}, started_{started} {}

  /// Counts a message or record with this node's ID and another Profile::instance.
  Decision record_encounter(std::uint64_t instance, TimePoint now);

 private:
  struct Encounters {
    unsigned count = 0;
    TimePoint last{};
  };

  std::uint64_t own_instance_;
  TimePoint started_;
  std::map<std::uint64_t, Encounters> encounters_;  // by instance
};

}  // namespace muster::gossip
