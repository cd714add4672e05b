#pragma once

namespace muster::testing {

/// Returns the directory into which CMake has unpacked tests/fixtures/mesos-live.
const char* mesos_recording_dir() noexcept;

}  // namespace muster::testing
