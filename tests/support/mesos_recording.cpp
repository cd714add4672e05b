#include "tests/support/mesos_recording.hpp"

namespace muster::testing {

const char* mesos_recording_dir() noexcept {
  return MUSTER_MESOS_RECORDING;
}

}  // namespace muster::testing
