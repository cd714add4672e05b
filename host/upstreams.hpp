#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "base/endpoint.hpp"
#include "dns/core/upstream.hpp"

namespace muster::host {

/// The name servers that this machine has from its network.
struct SystemUpstreams {
  std::vector<dns::Upstream> servers;
  std::string problem;  // why there are none, and what to do; empty: there are
};

/// Those of /etc/resolv.conf, without muster itself (`own`) and without systemd-resolved;
/// if none is left, those that systemd-resolved asks. `root` is where / is, for tests.
SystemUpstreams system_upstreams(const std::vector<Endpoint>& own,
                                 const std::filesystem::path& root = "/");

}  // namespace muster::host
