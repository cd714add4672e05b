#pragma once

#include "dev/apps/app.hpp"
#include "dev/apps/app_reader.hpp"

namespace muster::dev {

/// Reads the fields that decide what happens to an instance after a failure: persistent volumes,
/// `unreachableStrategy` and `killSelection`. Throws AppFault.
void read_recovery(const JsonPlace& app, App& into);

/// Reads the same settings, and the backoff, from a pod's field `scheduling`. Throws AppFault.
void read_pod_scheduling(const JsonPlace& scheduling, App& into);

}  // namespace muster::dev
