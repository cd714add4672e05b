#pragma once

#include "dev/app.hpp"
#include "dev/app_reader.hpp"

namespace muster::dev {

/// Reads the fields that decide what happens to an instance after a failure: persistent volumes,
/// `unreachableStrategy` and `killSelection`. Throws AppFault.
void read_recovery(const JsonPlace& app, App& into);

}  // namespace muster::dev
