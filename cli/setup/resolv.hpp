#pragma once

#include <filesystem>
#include <functional>
#include <string>
#include <vector>

#include "base/endpoint.hpp"

namespace muster::cli {

struct ResolvOptions {
  /// Where muster's DNS listens (dns.listen). Resolvers are given the first with port 53, which is
  /// the only one that resolv.conf can name; an unspecified address means loopback.
  std::vector<Endpoint> listen{{IpAddress{IpAddress::V4{127, 0, 0, 1}}, *Port::from(53)}};
  std::string domain = "mesos";
  std::filesystem::path root = "/";  // for tests, as is:
  /// The addresses that this machine's resolver has for a name; empty: system_resolve().
  std::function<std::vector<IpAddress>(const std::string&)> resolve = {};
};

/// Makes this machine ask muster: a drop-in for systemd-resolved where that manages resolv.conf
/// (which then asks nobody else for the cluster's domains), else a resolv.conf with muster first
/// and the former servers behind it, `timeout:1 attempts:3`. The former file is kept beside it, and
/// a hook of dhclient keeps muster first in what a new lease makes of it.
/// Each says what it did, and returns kGood or kFailed; kUsage if muster has no port 53. Doing it
/// twice changes nothing more; after another `listen` it mends the address.
int resolv_install(const ResolvOptions&);
/// Undoes resolv_install(), wherever muster listens by now; what somebody changed since is left
/// alone, and said.
int resolv_remove(const ResolvOptions&);
/// Whether a name that only muster knows is found by this machine's resolver. kTrouble: it is not.
int resolv_check(const ResolvOptions&);

/// The resolv.conf that puts `server` before those of `former`; at most three, which is all that
/// glibc reads. search and options of `former` are kept, but for timeout, attempts and rotate.
std::string resolv_conf_with(const std::string& former, const IpAddress& server);

}  // namespace muster::cli
