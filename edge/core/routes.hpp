#pragma once

// Selects the app for a request: compiles marathon-lb's rules into HAProxy maps.
//
// marathon-lb writes one rule for each port with hosts, and the first match wins: by descending
// weight, then app name, then service port. HAProxy's map_beg finds the longest prefix instead.
// Therefore each prefix in any rule of a host gets an entry with the first rule that matches it.
//
// Case-insensitive paths cannot share a map with case-sensitive ones, so they divide a host into
// zones. The zone map is looked up in lowercase and returns the key prefix for the path map.
//
//   zones   www.example.org/      → www.example.org>
//           www.example.org/api   → www.example.org>/api>       a rule has `-i /api`
//   paths   www.example.org>/     → /shop/web, port 0
//           www.example.org>/api>/ → /shop/api, port 0
//
// A host without such paths has no `>` in its keys and skips the zone map; see find_lines().
//
// A change rebuilds only the hosts of the affected app.

#include <compare>
#include <cstddef>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/endpoint.hpp"
#include "edge/core/rules.hpp"

namespace muster::edge {

/// The owner of an HAProxy backend: port {n} of an app or deployment group.
struct AppPort {
  std::string app;  // AppRules::name
  std::size_t index = 0;
  friend auto operator<=>(const AppPort&, const AppPort&) = default;
};

/// A second app that receives a share of a route's requests.
struct Canary {
  AppPort to;
  unsigned percent = 0;
  friend auto operator<=>(const Canary&, const Canary&) = default;
};

struct Route {
  AppPort to;
  /// Redirects HTTP to HTTPS. As in marathon-lb, any matching rule can enable this, not only the
  /// winning one.
  bool to_https = false;
  /// If `to` has no AUTH, the first matching rule that has one.
  std::optional<AppPort> guard;
  std::string root_redirect;  // redirect target for exactly "/", or empty
  std::optional<Canary> canary = {};
  friend auto operator<=>(const Route&, const Route&) = default;
};

/// The listen address of a service port.
struct Bind {
  Port port;
  std::optional<IpAddress> address;  // if unset, all of the edge node's addresses
  friend auto operator<=>(const Bind&, const Bind&) = default;
};

/// A route that receives no requests because another app takes precedence.
struct Shadowed {
  AppPort loser;
  AppPort winner;
  std::string what;  // "www.example.org/api", ":10001"
  friend auto operator<=>(const Shadowed&, const Shadowed&) = default;
};

/// An app port's rule for one host. Claims sort in marathon-lb's rule order.
struct Claim {
  AppPort to;
  const PortRules* rules;
  friend bool operator<(const Claim& a, const Claim& b);
};

struct HostTable;

class Routes {
 public:
  /// The keys that were added, changed or removed.
  struct Changes {
    std::set<std::string> zones;
    std::set<std::string> paths;
    std::set<Bind> ports;
    bool empty() const noexcept { return zones.empty() && paths.empty() && ports.empty(); }
  };
  /// The source data of HAProxy's maps.
  struct Tables {
    std::map<std::string, std::string> zones;
    std::map<std::string, Route> paths;
    std::map<Bind, AppPort> ports;
  };

  /// Replaces the app's rules. Unchanged rules cost only a comparison.
  void set(const AppRules&);
  void erase(std::string_view app);

  const Tables& tables() const noexcept { return tables_; }
  /// Returns the tables without the rules of `absent`, so the next matching rules apply.
  Tables without(const std::set<AppPort>& absent) const;
  const std::map<std::string, std::string>& zones() const noexcept { return tables_.zones; }
  const std::map<std::string, Route>& paths() const noexcept { return tables_.paths; }
  const std::map<Bind, AppPort>& ports() const noexcept { return tables_.ports; }
  /// Returns the changes since the last call.
  Changes take_changes() { return std::exchange(changes_, {}); }

  /// Returns the route for a request, or null if no rule matches. `host` may include a port.
  const Route* find(std::string_view host, std::string_view path) const;
  std::vector<Shadowed> shadowed() const;

 private:
  struct Host {
    std::set<Claim> claims;
    std::vector<Shadowed> shadowed;
  };

  void put(std::string app, std::vector<PortRules> ports);
  void add_covered(std::set<std::string>& hosts) const;
  HostTable table_of(const std::string& host, const std::set<AppPort>& absent) const;
  void rebuild(const std::string& host);
  void rebuild(const Bind&);

  // Owns the rules that the claims point to.
  std::map<std::string, std::vector<PortRules>, std::less<>> apps_;
  std::map<std::string, Host, std::less<>> hosts_;
  std::map<Bind, std::set<AppPort>> binds_;

  Tables tables_;
  Changes changes_;
};

}  // namespace muster::edge
