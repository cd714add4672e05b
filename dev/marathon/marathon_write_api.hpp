#pragma once

#include "dev/marathon/marathon_api.hpp"

namespace muster::dev {

/// Applies a POST, PUT or DELETE request for an app, a pod or a deployment, and returns the
/// response.
ApiResponse marathon_write_response(const ApiRequest& request, Marathon& marathon,
                                    const MarathonIdentity& identity, WallTime now);

}  // namespace muster::dev
