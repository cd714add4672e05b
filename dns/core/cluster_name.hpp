#pragma once

#include <string_view>

namespace muster::dns {

/// Returns true if muster resolves `host` from the cluster state, so that it cannot be resolved
/// before a master is found. `domain` is the setting dns.domain.
bool is_cluster_name(std::string_view host, std::string_view domain);

}  // namespace muster::dns
