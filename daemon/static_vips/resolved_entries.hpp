#pragma once

// Turns the configured `[[vip]]` entries and the results of their lookups into declarations.

#include <cstddef>
#include <functional>
#include <set>
#include <string>
#include <vector>

#include "base/external_vip.hpp"
#include "base/io/host_cache.hpp"
#include "config/config.hpp"

namespace muster::daemon {

inline constexpr std::size_t kMaxVipProblems = 100;  // the status shows only the first few

/// The address families of a VIP that an entry joins.
struct VipFamilies {
  std::set<Family> families = {};
  /// The families are those of the VIP's Mesos tasks. Otherwise they are those of its addresses.
  bool has_tasks = false;
};

struct ResolvedEntries {
  std::vector<ExternalVip> entries;  // with BackendSource::endpoints
  std::vector<std::string> problems;
};

/// `sources` must have the names of all entries. An entry with a name whose first lookup is still
/// running keeps its version in `previous`, so that its backends keep serving.
ResolvedEntries resolve_entries(const config::Config& config, const HostCache& sources,
                                const std::function<VipFamilies(const VipLabel&)>& families_of,
                                const std::vector<ExternalVip>& previous);

}  // namespace muster::daemon
