#pragma once

#include <functional>
#include <string>
#include <vector>

#include <boost/json/value.hpp>

#include "api/cluster.hpp"
#include "api/reports.hpp"
#include "base/endpoint.hpp"
#include "cli/commands.hpp"

namespace muster::cli {

using HostLookup = std::function<std::vector<IpAddress>(const std::string&)>;

/// Compares the VIPs of dcos-net with muster's VIPs and tasks. dcos-net does not list the addresses
/// of named VIPs, so `lookup` resolves them; on a dcos-net node, the system resolver does that.
api::Comparison compare_vips(const api::Vips& dcos_vips, const api::Vips& vips,
                             const api::Tasks& tasks, const HostLookup& lookup);

/// Compares two responses of `/v1/axfr`, whose format Mesos-DNS defines.
api::Comparison compare_names(const boost::json::value& mesos_dns_zone,
                              const boost::json::value& muster_zone);

/// `muster compare URL`: compares the server's `/v1/vips`, or else its `/v1/axfr`, with the local
/// daemon's. Returns kTrouble if there are differences to review, kFailed if a request fails, and
/// kUsage if the URL is invalid.
int compare(const Target& target, const std::string& url);

}  // namespace muster::cli
