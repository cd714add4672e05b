#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "network/core/container_file.hpp"

namespace muster::network {

/// Returns true if a process in the calling thread's namespace listens on `port`, whose mapping
/// would take over that process's traffic. Ignores the sockets with the inodes in `ignored`.
bool has_listener(const HostPort& port, const std::vector<std::uint64_t>& ignored = {});

/// Returns the socket inodes of the processes that have the container's ID as an argument. Podman
/// and CRI-O reserve a container's host ports by listening on them in such a process, conmon.
std::vector<std::uint64_t> runtime_sockets(std::string_view container_id);

}  // namespace muster::network
