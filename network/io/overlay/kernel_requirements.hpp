#pragma once

#include "base/io/kernel_features.hpp"
#include "network/core/node_file.hpp"

/// The kernel features that the overlay network needs. They are derived from the rules that would
/// be installed for `node`. The socket only numbers the messages; nothing is sent.
namespace muster::network {

KernelFeatures overlay_requirements(netlink::Socket& netfilter, const NodeFile& node);
/// Returns only the features that policy needs in addition to overlay_requirements().
KernelFeatures policy_requirements(netlink::Socket& netfilter, const NodeFile& node);

}  // namespace muster::network
