#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/task.hpp"
#include "base/task_origin.hpp"

namespace muster {

/// Takes the place of the framework name in the names of static VIPs: `db.external`.
inline constexpr std::string_view kExternal = "external";
/// Marks a name whose SRV records list the backends.
inline constexpr std::string_view kSrvPrefix = "srv:";

/// Returns the origin of the backends that an entry declares for this VIP.
inline Origin entry_origin(const VipLabel& vip) {
  const bool is_static = host_text(vip).ends_with('.' + std::string{kExternal});
  return is_static ? Origin::static_vip : Origin::joined_vip;
}

/// A DNS name that provides backends.
struct BackendSource {
  std::string name;          // lowercase: `db.example.org`, or `srv:_db._tcp.example.org`
  std::optional<Port> port;  // not set for an SRV name
  std::vector<Endpoint> endpoints = {};  // empty until the daemon has resolved the name
  bool has_no_records = false;           // `endpoints` are the last ones that the name had
  friend auto operator<=>(const BackendSource&, const BackendSource&) = default;
};

/// A `[[vip]]` entry, which declares backends outside Mesos. It has at least one backend or source.
/// Both lists are sorted and have no duplicates.
struct ExternalVip {
  VipLabel vip;
  std::vector<Endpoint> backends;
  std::vector<BackendSource> sources = {};
  Shared<Labels> labels = {};  // the canary percentage and the ingress labels
  std::string warning = {};    // set if the VIP's name differs from the configured text
  friend bool operator==(const ExternalVip&, const ExternalVip&) = default;
};

}  // namespace muster
