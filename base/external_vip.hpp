#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/task.hpp"

namespace muster {

/// Takes the place of the framework name in the names of static VIPs: `db.external`.
inline constexpr std::string_view kExternal = "external";

/// A backend of a static VIP that is given by host name.
struct HostBackend {
  std::string host;  // lowercase
  Port port;
  std::vector<IpAddress> addresses = {};  // empty until the daemon has resolved the name
  friend auto operator<=>(const HostBackend&, const HostBackend&) = default;
};

/// A static VIP: a `[[vip]]` entry for a service outside Mesos. It has at least one backend or
/// host. Both lists are sorted and have no duplicates.
struct ExternalVip {
  VipLabel vip;  // its name ends in ".external"
  std::vector<Endpoint> backends;
  std::vector<HostBackend> hosts = {};
  std::string warning = {};  // set if the VIP's name differs from the configured text
  friend bool operator==(const ExternalVip&, const ExternalVip&) = default;
};

}  // namespace muster
