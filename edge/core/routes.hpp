#pragma once

// Which app gets a request: marathon-lb's rules as maps that HAProxy looks up.
//
// marathon-lb writes a rule for each port that has hosts, and the first one that matches wins:
// larger weights first, then by name of the app, then by service port. HAProxy's map_beg finds the
// longest prefix instead. So each prefix that any rule of a host names gets an entry, which says
// what the first of all rules does that match there.
//
// Paths of any letter case cannot stand in one map with others. They divide a host into zones: the
// map of zones is asked in lower case, and says what stands before the path in the map of paths.
//
//   zones   www.example.org/      → www.example.org>
//           www.example.org/api   → www.example.org>/api>       a rule has `-i /api`
//   paths   www.example.org>/     → /shop/web, port 0
//           www.example.org>/api>/ → /shop/api, port 0
//
// A host without them has neither a bar in its keys nor a need for the first map: see find_lines().
//
// A change costs the hosts of the app that it is about, and nothing of others.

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

/// What has a backend in HAProxy: port {n} of an app, or of a deployment group.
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
  /// Asked by plain http it answers with https. Any rule that matches can say so, as marathon-lb
  /// has it, and not the one alone that gets the request.
  bool to_https = false;
  /// The same with passwords: where `to` has no AUTH, that of the first rule which has one.
  std::optional<AppPort> guard;
  std::string root_redirect;  // where exactly "/" leads instead; empty: nowhere else
  std::optional<Canary> canary = {};
  friend auto operator<=>(const Route&, const Route&) = default;
};

/// Where a service port listens.
struct Bind {
  Port port;
  std::optional<IpAddress> address;  // none: all
  friend auto operator<=>(const Bind&, const Bind&) = default;
};

/// An app that gets no request of what it wants, as another comes before it.
struct Shadowed {
  AppPort loser;
  AppPort winner;
  std::string what;  // "www.example.org/api", ":10001"
  friend auto operator<=>(const Shadowed&, const Shadowed&) = default;
};

/// What port {n} of an app wants of a host. Sorted as marathon-lb has its rules.
struct Claim {
  AppPort to;
  const PortRules* rules;
  friend bool operator<(const Claim& a, const Claim& b);
};

struct HostTable;

class Routes {
 public:
  /// Keys whose entry is new, another, or gone.
  struct Changes {
    std::set<std::string> zones;
    std::set<std::string> paths;
    std::set<Bind> ports;
    bool empty() const noexcept { return zones.empty() && paths.empty() && ports.empty(); }
  };
  /// What HAProxy's maps are made of.
  struct Tables {
    std::map<std::string, std::string> zones;
    std::map<std::string, Route> paths;
    std::map<Bind, AppPort> ports;
  };

  /// In the place of what the app had. Equal rules cost a comparison.
  void set(const AppRules&);
  void erase(std::string_view app);

  const Tables& tables() const noexcept { return tables_; }
  /// As if `absent` wanted nothing: other apps get what it would have got.
  Tables without(const std::set<AppPort>& absent) const;
  const std::map<std::string, std::string>& zones() const noexcept { return tables_.zones; }
  const std::map<std::string, Route>& paths() const noexcept { return tables_.paths; }
  const std::map<Bind, AppPort>& ports() const noexcept { return tables_.ports; }
  /// Since the last call.
  Changes take_changes() { return std::exchange(changes_, {}); }

  /// What a request gets; null: no rule matches. `host` may have a port behind it.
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

  // The claims point into this one.
  std::map<std::string, std::vector<PortRules>, std::less<>> apps_;
  std::map<std::string, Host, std::less<>> hosts_;
  std::map<Bind, std::set<AppPort>> binds_;

  Tables tables_;
  Changes changes_;
};

}  // namespace muster::edge
