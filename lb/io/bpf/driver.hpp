#pragma once

#include <string>
#include <vector>

#include "lb/io/kernel/driver.hpp"

namespace muster::lb {

/// nftables, and above it programs that balance what this node's own processes open before a packet
/// is made (docs/adr/017-bpf-above-nft.md). Nothing depends on them: what they leave alone,
/// nftables balances.
///
/// Needs CAP_BPF and CAP_PERFMON beside CAP_NET_ADMIN, and Linux 5.14. Where muster was built
/// without it, the error is Errc::no_bpf_build.
OpenResult open_bpf_driver(const DriverConfig& config);

bool is_bpf_driver_built();

/// Detaches and unpins the programs, after another driver has taken over.
Result<std::vector<std::string>> retire_bpf(const std::string& table);

}  // namespace muster::lb
