#pragma once

// Selects the app for a request: compiles marathon-lb's rules into HAProxy maps.
//
// Each port with hosts has one rule, and the first match wins: by descending weight, then by the
// longer matching path, app name and service port. HAProxy's map_beg only finds the longest prefix.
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
// A host without such paths has no `>` in its keys and skips the zone map; see
// route_lookup_lines().
//
// A request that matches no rule of its host falls back to the wildcard's entries. A host inherits
// only the wildcard rules that restrict access (AUTH and redirects to HTTPS).
//
// A port without a backend keeps its rule, so its requests get status 503 instead of reaching
// another app. So do the requests that need its password. It yields only to an app with the same
// route.
//
// Changes mark the affected hosts as stale, and the next read rebuilds each of them once. Reads
// therefore modify the object, and are thread-safe only while no host is stale.

#include <compare>
#include <cstddef>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "edge/core/rules.hpp"

namespace muster::edge {

/// The owner of an HAProxy backend: port {n} of an app or deployment group.
struct AppPort {
  std::string app;  // AppRules::name; empty for domain_boundaries()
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
  /// If `to` has no AUTH, the first matching rule that has one. If that port has no backend,
  /// HAProxy cannot check the password, and the route must get no backend either.
  std::optional<AppPort> guard;
  std::string root_redirect;  // redirect target for exactly "/", or empty
  std::optional<Canary> canary = {};
  /// The label spells the path with an escape or a repeated slash, so requests must do so too.
  bool literal_path = false;
  friend auto operator<=>(const Route&, const Route&) = default;
};

/// The listen address of a service port.
struct Bind {
  Port port;
  std::optional<IpAddress> address;  // if unset, all of the edge node's addresses
  friend auto operator<=>(const Bind&, const Bind&) = default;
};

/// Returns, for example, ":10001" or "192.0.2.1:10001".
std::string route_name(const Bind&);

/// A route that receives no requests because another app serves them.
struct Shadowed {
  enum class Role : std::uint8_t {
    outranked,  // the loser would not receive the requests even if the owner failed
    standby,    // the loser takes over if the owner has no usable instance
    displaced,  // the loser is the owner, and a standby has taken over
  };
  AppPort loser;
  AppPort winner;
  std::string what;  // "www.example.org/api", ":10001"
  Role role = Role::outranked;
  bool is_intended = false;  // the standby has an explicit weight below the owner's
  friend auto operator<=>(const Shadowed&, const Shadowed&) = default;
};

/// A route whose requests are redirected or need a password because of another app's label.
struct Override {
  AppPort affected;
  AppPort by;
  std::string label;  // "AUTH"
  friend auto operator<=>(const Override&, const Override&) = default;
};

/// An app port's rule for one host. Claims sort in marathon-lb's rule order.
struct Claim {
  AppPort to;
  const PortRules* rules;
  friend bool operator<(const Claim& a, const Claim& b);
};

struct HostTable;

/// Hosts always inherit this many paths from their wildcard's restricting rules. Further paths,
/// multiplied by the number of hosts, count toward kMaxPortRoutes.
inline constexpr std::size_t kFreeInheritedPaths = 4;

class Routes {
 public:
  /// The keys that were added, changed or removed.
  struct Changes {
    std::set<std::string> zones;
    std::set<std::string> paths;
    std::set<Bind> ports;
    bool disabled_ports = false;  // an app's disabled ports have changed
    bool empty() const noexcept {
      return zones.empty() && paths.empty() && ports.empty() && !disabled_ports;
    }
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
  /// Returns the app's ports, followed by its disabled ones.
  std::span<const PortRules> ports_of(std::string_view app) const;

  const Tables& tables() const;
  /// Returns the tables as if these ports had no backend.
  Tables without_instances(const std::set<AppPort>& absent) const;
  const std::map<std::string, std::string>& zones() const { return tables().zones; }
  const std::map<std::string, Route>& paths() const { return tables().paths; }
  const std::map<Bind, AppPort>& ports() const { return tables().ports; }
  /// Returns the changes since the last call.
  Changes consume_changes();
  /// Rebuilds up to `limit` stale hosts ahead of the next read. Returns true if more remain.
  bool rebuild_hosts(std::size_t limit) const;

  /// Returns the route for a request, or null if no app has one. See also look_up().
  const Route* find(std::string_view host, std::string_view path) const;
  std::vector<Shadowed> shadowed() const;
  /// Returns the claims on one service port that receive no connections.
  std::vector<Shadowed> shadowed(const Bind&) const;
  std::set<Override> overrides() const;
  /// Returns the ports with a route whose Route::guard is disabled or `absent`, with that guard.
  std::map<AppPort, AppPort> blocked(const std::set<AppPort>& absent) const;
  /// Returns the ports whose wildcard rules exceed the limit for inheritance, with the wildcard.
  std::map<AppPort, std::string> uninherited() const;

 private:
  struct Host {
    std::set<Claim> claims;
    std::vector<Shadowed> shadowed;
    std::set<Override> overrides;
    std::map<AppPort, AppPort> blocked;
    // For a wildcard: its restricting claims, split by whether the hosts below it inherit them.
    std::vector<Claim> inherited;
    std::set<AppPort> uninherited;
  };

  void put(std::string app, std::vector<PortRules> ports);
  void add_hosts_below_wildcards(std::set<std::string>& hosts) const;
  std::set<std::string> hosts_affected_by(const std::set<AppPort>& ports) const;
  HostTable table_of(const std::string& host, const std::set<AppPort>& absent) const;
  void rebuild_stale_hosts() const;
  void update_inheritance() const;
  void rebuild(const std::string& host) const;
  void rebuild(const Bind&);

  // Owns the rules that the claims point to.
  std::map<std::string, std::vector<PortRules>, std::less<>> apps_;
  mutable std::map<std::string, Host, std::less<>> hosts_;
  mutable std::set<std::string> stale_hosts_;
  mutable std::set<std::string> rebuild_queue_;  // stale hosts whose inherited rules are current
  std::map<Bind, std::set<AppPort>> binds_;

  mutable Tables tables_;
  mutable Changes changes_;
};

}  // namespace muster::edge
