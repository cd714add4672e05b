#pragma once

#include "api/edge.hpp"
#include "edge/core/apps.hpp"

// The status of an ingress route, as a pure function.
namespace muster::daemon {

/// Sets the `routes`, `usable` and `status` of one port of an app. Its instances must have their
/// reasons. Of `ingress`, it reads HAProxy's state and the shadowed routes, which must be sorted by
/// app.
void diagnose_route(api::EdgeApp& app, const api::Edge& ingress,
                    edge::Omission omission = edge::Omission::none);

}  // namespace muster::daemon
