#pragma once

#include <cstddef>
#include <string>
#include <utility>
#include <vector>

#include <boost/json/object.hpp>

#include "base/member.hpp"
#include "gossip/core/key_rings.hpp"

// The JSON documents of the gossip module.
namespace muster::daemon {

class GossipModule;

/// The body of /v1/nodes.
boost::json::object nodes_json(const std::vector<Member>& members, const NodeId& self);
/// The `gossip` section of /v1/status.
boost::json::object gossip_status_json(const GossipModule& gossip,
                                       const std::string& election_error);
/// The response to the control command `keys`. `signers` lists the nodes of each publisher key.
boost::json::object keys_json(
    const std::string& file, std::size_t alive, const gossip::KeyRings& rings,
    const std::vector<std::pair<std::string, std::vector<std::string>>>& signers);

}  // namespace muster::daemon
