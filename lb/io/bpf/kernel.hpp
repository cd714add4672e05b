#pragma once

#include <cstdint>
#include <string>

#include "base/io/unique_fd.hpp"
#include "base/result.hpp"
#include "lb/io/kernel/driver.hpp"

/// The bpf driver's programs in the kernel (lb/bpf/balance.bpf.c), by libbpf.
namespace muster::lb::bpf {

/// The maps of programs that are attached. They stay when this object goes.
struct Maps {
  UniqueFd vips;
  UniqueFd slots;
  UniqueFd dialled;
  UniqueFd used;
};

/// Attaches the programs to the cgroup2 directory `cgroup`, for the calling thread's network
/// namespace, and pins them with their maps. If the same programs are already attached to that
/// cgroup, reuses them. Otherwise, replaces each earlier program atomically, and keeps the maps of
/// connected sockets and UDP flows. nftables balances new connections until the VIPs are loaded.
/// Fails with an lb::Errc, and describes the cause in `detail`.
Result<Maps> attach(const std::string& table, const std::string& cgroup, std::string& detail);

/// The map of the sockets that were connected through programs which are pinned; it outlives them.
/// Nothing if there are none, or CAP_BPF is missing.
UniqueFd dialled_before(const std::string& table);

/// Detaches the pinned programs before it returns, if CAP_BPF allows that. After unpin() alone,
/// they run until the kernel has freed their links.
void detach_programs(const std::string& table);

/// Whether attach() would find what it needs, and the kernel accepts the programs. Attaches
/// nothing.
Result<void> probe(const std::string& cgroup, std::string& detail);

}  // namespace muster::lb::bpf
