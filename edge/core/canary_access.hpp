#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "edge/core/access_rules.hpp"
#include "edge/core/routes.hpp"

namespace muster::edge {

/// Finds the canaries that would serve a route without the access rules of its main app. A canary
/// cannot inherit those rules, because it must enforce them even after the main app's last task has
/// terminated. The index covers unhealthy apps, which have no entry in Routes.
class CanaryAccess {
 public:
  /// Both add the AppRules::name of each affected canary to `stale`.
  void add(const std::string& app, const AppRules&, std::set<std::string>& stale);
  void remove(const std::string& app, const AppRules&, std::set<std::string>& stale);

  /// Returns an app whose access rules `port` would bypass as its canary.
  std::optional<std::string> find_bypassed_app(const PortRules& port) const;

 private:
  using HostAndPath = std::pair<std::string, std::string>;  // both in lower case
  struct Entry {
    std::map<AppPort, AccessRules> restricted;
    std::set<std::string> canaries;
  };
  /// Returns no keys for a port that is neither restricted nor a canary.
  static std::set<HostAndPath> keys_of(const PortRules&);

  std::map<HostAndPath, Entry> entries_;
};

}  // namespace muster::edge
