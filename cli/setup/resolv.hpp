#pragma once

#include <filesystem>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/endpoint.hpp"
#include "base/time.hpp"
#include "dns/core/upstream.hpp"

/// `muster resolv`. Each command prints its result and returns the exit status.
namespace muster::cli {

struct ResolvOptions {
  /// `dns.listen`. The resolver is given the first address with port 53.
  std::vector<Endpoint> listen{{IpAddress{IpAddress::V4{127, 0, 0, 1}}, *Port::from(53)}};
  std::string domain = "mesos";
  /// `dns.upstreams`, if it is set.
  std::optional<std::vector<dns::Upstream>> upstreams = {};
  bool skip_verification = false;

  // Tests replace the host with these. Under another root, no real program or lookup is run.
  std::filesystem::path root = "/";
  /// Returns the system resolver's addresses for a name.
  std::function<std::vector<IpAddress>(const std::string&)> resolve = {};
  /// Runs a resolver manager's command, and returns true if it succeeded.
  std::function<bool(const std::vector<std::string>&)> run = {};
  /// The time for a manager to apply its settings, and for a starting daemon to respond.
  Duration verification_timeout{10'000};
};

/// Registers muster with the resolver's manager. Then verifies that a cluster name resolves and
/// that the host has kept its servers; otherwise restores the previous settings and returns
/// kFailed. Returns kUsage if muster does not listen on port 53.
int resolv_install(const ResolvOptions& options);

/// Undoes resolv_install() of any release. Uses no option that comes from the configuration.
int resolv_remove(const ResolvOptions& options);

/// Returns kTrouble if the system resolver does not resolve a name that only muster knows.
int resolv_check(const ResolvOptions& options);

}  // namespace muster::cli
