#pragma once

namespace muster {

/// Returns true if the calling thread has CAP_SYS_ADMIN and CAP_NET_ADMIN, which it needs to create
/// or enter a network namespace and to configure it.
bool has_namespace_capabilities();

}  // namespace muster
