#include "edge/core/lookup.hpp"

#include <algorithm>
#include <array>
#include <iterator>
#include <span>

#include "base/text.hpp"
#include "edge/core/host_patterns.hpp"
#include "edge/core/host_table.hpp"
#include "edge/core/label_syntax.hpp"

namespace muster::edge {
namespace {

// Some servers ignore the parameters of a segment, merge slashes, or take a backslash for a slash.
/// The spellings of dot segments, in a decoded path that has a slash appended.
constexpr auto kDotSegments =
    std::to_array<std::string_view>({"/./", "/../", "/..;", "/.;", "/..\\", "\\.."});
/// Only a path with one of these can select another route after normalization.
constexpr auto kUnusualSpellings = std::to_array<std::string_view>({"%", "//", ";", "\\"});
constexpr std::size_t kSegments = 16;  // are normalized; routes with longer paths are implausible

using Patterns = std::span<const std::string_view>;

std::string quoted_patterns(Patterns patterns) {
  return join(patterns, " ", [](std::string_view one) { return '\'' + std::string{one} + '\''; });
}

bool contains_any(std::string_view text, Patterns patterns) {
  return std::ranges::any_of(patterns, [text](std::string_view one) { return text.contains(one); });
}

std::string map_path(std::string_view directory, std::string_view map) {
  return std::string{directory} + '/' + std::string{map};
}

/// The HAProxy variables of one lookup. The lookup is skipped if `route` is already set.
struct LookupVariables {
  std::string path = "txn.path";
  std::string route = "txn.route";
};

/// Returns the rules that look up `host` and a path in the order of matching_hosts(). The host is
/// untrusted. Truncating it at the first separator ensures that it matches only its own keys. With
/// `stop_at_host`, a host that has routes only for other paths does not fall back to a wildcard.
std::string host_lookup_lines(const std::string& rule, std::string_view host,
                              std::string_view directory, bool stop_at_host,
                              const LookupVariables& variables = {}) {
  const std::string name = std::string{host} + ",field(1,:/>),rtrim(.)";
  const std::string set_route = rule + " set-var(" + variables.route + ") ";
  const std::string with_path = ",concat(," + variables.path + ')';
  const std::string in_paths = with_path + ",map_beg(" + map_path(directory, kPathsMap);
  const std::string if_missing = " if !{ var(" + variables.route + ") -m found }\n";
  const std::string in_zones = with_path + ",lower,map_beg(" + map_path(directory, kZonesMap) +
                               ')' + in_paths + (stop_at_host ? ",-)" : ")") + if_missing;
  std::string out = set_route + name + in_paths + ')' + if_missing + set_route + name + in_zones;
  for (std::size_t depth = 1; depth <= kMaxSubdomainDepth; ++depth) {
    out += rule + " set-var(txn.rest) " + (depth == 1 ? name : "var(txn.rest)") + ",field(2,.,0)" +
           if_missing;
    out += set_route + (depth == 1 ? "str(*.)" : "str(**.)") + ",concat(,txn.rest)" + in_zones;
  }
  return out + set_route + "str(*)" + in_zones;
}

/// Evaluates host_lookup_lines().
const Route* match_host(const Routes::Tables& tables, const std::string& name,
                        std::string_view path) {
  for (const std::string& candidate : matching_hosts(name)) {
    const auto zone = find_longest(tables.zones, candidate + ascii_lower(path));
    if (zone == tables.zones.end()) continue;
    const auto route = find_longest(tables.paths, zone->second + std::string{path});
    if (route != tables.paths.end()) return &route->second;
  }
  return nullptr;
}

/// Returns the rules that reject a request if the app might read its path as that of another route.
/// Apps differ in how they treat escapes and repeated slashes, so the path is forwarded unchanged.
/// It must select the same route after decoding, and must not contain dot segments.
std::string ambiguous_path_lines(std::string_view directory) {
  // Rebuilds txn.decoded from its segments, if it contains one of the `triggers`.
  const auto rebuild = [](const std::string& filter, const char* triggers) {
    std::string format;
    for (std::size_t i = 1; i <= kSegments; ++i) {
      format += "/%[var(txn.decoded),word(" + std::to_string(i) + R"(,/\\))" + filter + ']';
    }
    return "  http-request set-var-fmt(txn.decoded) '" + format +
           "' if { var(txn.decoded) -m sub " + triggers + " }\n";
  };
  const std::string reject = "  http-request deny deny_status 400 if { var(txn.route) -m found } ";
  return "  http-request set-var(txn.decoded) path,url_dec\n" +
         (reject + "{ path -m sub % } !{ var(txn.decoded) -m found }\n") +
         (reject + "{ var(txn.decoded),concat(/) -m sub " + quoted_patterns(kDotSegments) +
          " }\n") +
         rebuild(",field(1,;)", ";") + rebuild("", R"(// '\')") +
         "  http-request set-var(txn.decoded_route) var(txn.route) if !{ path -m sub " +
         quoted_patterns(kUnusualSpellings) + " } || { var(txn.route),field(2,|) -m end l }\n" +
         host_lookup_lines("  http-request", "req.hdr(host)", directory, false,
                           {"txn.decoded", "txn.decoded_route"}) +
         reject + "!{ var(txn.route),strcmp(txn.decoded_route) -m int eq 0 }\n";
}

/// Evaluates ambiguous_path_lines() for a request that has matched `route`.
bool is_ambiguous(const Routes::Tables& tables, const std::string& name, std::string_view path,
                  const Route& route) {
  std::optional<std::string> decoded = percent_decode(path);
  if (!decoded || contains_any(*decoded + '/', kDotSegments)) return true;
  if (route.literal_path || !contains_any(path, kUnusualSpellings)) return false;
  const auto rebuild = [&decoded](std::string_view terminators) {
    std::vector<std::string_view> segments = split(*decoded, "/\\");
    segments.resize(kSegments);
    decoded = '/' + join(segments, "/", [terminators](std::string_view segment) {
                return segment.substr(0, segment.find_first_of(terminators));
              });
  };
  if (decoded->contains(';')) rebuild(";");
  if (decoded->contains("//") || decoded->contains('\\')) {
    rebuild("");
  }
  const Route* const normalized = match_host(tables, name, *decoded);
  return normalized == nullptr || *normalized != route;
}

/// A Host header with the HTTP port gets the HTTPS port. Any other port belongs to a load balancer.
std::string redirect_lines(RedirectPorts ports) {
  const std::string condition = " if { var(txn.route),field(2,|) -m beg s }";
  const std::string port = ports.https == RedirectPorts{}.https || ports.https == 0
                               ? std::string{}
                               : ':' + std::to_string(ports.https);
  return "  http-request set-header Host %[req.hdr(host),field(1,:)]" + port + condition +
         " { req.hdr(host),field(2,:,0) -m str " + std::to_string(ports.http) +
         " }\n  http-request redirect scheme https code 301" + condition + '\n';
}

/// Returns the rule that gives the kAcmePath route of kAnyHost precedence. Its key contains a `>`
/// if kAnyHost has zones.
std::string acme_lookup_line(std::string_view directory) {
  const std::string path{kAcmePath};
  const auto found = [&](const char* host) {
    return "{ path_beg " + path + " } !{ path -m sub .. % } { str(" + host + path + "),map_str(" +
           map_path(directory, kPathsMap) + "),field(1,|),set-var(txn.route) -m found }";
  };
  return "  http-request allow if " + found("*") + " || " + found("*>") + '\n';
}

}  // namespace

// A route's map value has up to six fields, separated by bars: the backend, flags (`s` for an HTTPS
// redirect, then `l` for Route::literal_path), the backend whose AUTH applies, the redirect target
// for "/", the canary's backend, and the canary's percentage.

std::string route_text(const Route& route, std::string_view backend, std::string_view guard,
                       std::string_view canary) {
  std::string out{backend};
  out.append(route.to_https ? "|s" : "|").append(route.literal_path ? "l|" : "|");
  out.append(guard).append(1, '|').append(route.root_redirect);
  if (route.canary) out += '|' + std::string{canary} + '|' + std::to_string(route.canary->percent);
  while (out.ends_with('|')) out.pop_back();
  return out;
}

std::string_view single_route_host(const std::map<std::string, Route>& paths,
                                   std::map<std::string, Route>::const_iterator entry) {
  const std::string_view key = entry->first;
  const auto next = std::next(entry);
  const bool whole = key.find_first_of("/>") + 1 == key.size() && key.ends_with('/') &&
                     (next == paths.end() || !next->first.starts_with(key));
  const Route& route = entry->second;
  if (!whole || key.starts_with('*') || route.guard || route.canary || !route.root_redirect.empty())
    return {};
  return key.substr(0, key.size() - 1);
}

Lookup look_up(const Routes::Tables& tables, std::string_view host, std::string_view path,
               bool tls) {
  constexpr auto kAcmeExceptions = std::to_array<std::string_view>({"..", "%"});
  if (path.starts_with(kAcmePath) && !contains_any(path, kAcmeExceptions)) {
    for (const char* any_host : {"*", "*>"}) {
      const auto route = tables.paths.find(any_host + std::string{kAcmePath});
      if (route != tables.paths.end()) return {&route->second, false, true};
    }
  }
  std::string name = ascii_lower(host.substr(0, host.find_first_of(":/>")));
  while (name.ends_with('.')) name.pop_back();
  const auto root = tables.paths.find(name + '/');
  if (root != tables.paths.end() && !single_route_host(tables.paths, root).empty() &&
      (tls || !root->second.to_https)) {
    return {&root->second};
  }
  const Route* const route = match_host(tables, name, path);
  return {route, route != nullptr && is_ambiguous(tables, name, path, *route)};
}

// The first lookup resolves most requests, in 1 µs of CPU. The rules avoid regular expressions,
// which HAProxy cannot compile when it validates them in muster's unit.
std::string route_lookup_lines(std::string_view directory, bool tls, RedirectPorts ports) {
  // A host with a single route skips the remaining rules.
  const auto single_route_line = [directory, tls](const std::string& host) {
    const auto found = [&](std::string_view map) {
      return "{ " + host + ",map_str(" + map_path(directory, map) +
             "),set-var(txn.route) -m found }";
    };
    return "  http-request allow if " + found(kHostsMap) +
           (tls ? " || " + found(kTlsHostsMap) : std::string{}) + '\n';
  };
  return acme_lookup_line(directory) + single_route_line("req.fhdr(host,1)") +
         single_route_line("req.hdr(host),field(1,:/>),rtrim(.),lower") +
         // `OPTIONS *` and `GET http://HOST` have no path.
         "  http-request set-var(txn.path) path\n"
         "  http-request set-var(txn.path) str(/) if !{ var(txn.path) -m found }\n" +
         host_lookup_lines("  http-request", "req.hdr(host)", directory, false) +
         ambiguous_path_lines(directory) + (tls ? std::string{} : redirect_lines(ports));
}

// The condition of the first rule waits for the complete ClientHello.
std::string sni_lookup_lines(std::string_view directory) {
  return "  tcp-request content set-var(txn.sni) req.ssl_sni if { req.ssl_hello_type 1 }\n"
         "  tcp-request content set-var(txn.path) str(/)\n" +
         host_lookup_lines("  tcp-request content", "var(txn.sni)", directory, true);
}

// A canary gets its share while it has instances, and all requests while the main app has none.
std::string route_dispatch_lines(std::string_view backend_rules) {
  const std::string has_canary = " { var(txn.route),field(5,|),nbsrv -m int gt 0 }";
  return "  http-request redirect location %[var(txn.route),field(4,|)] code 301"
         " if { path / } { var(txn.route),field(4,|) -m len gt 0 }\n"
         "  http-request set-var(txn.route) var(txn.route),field(5,|) if" +
         has_canary +
         " { var(txn.route),field(6,|),set-var(txn.percent) -m found }"
         " { rand(100),sub(txn.percent) -m int lt 0 } ||" +
         has_canary +
         " !{ var(txn.route),field(1,|),nbsrv -m int gt 0 }\n"
         "  http-request set-var(txn.route) var(txn.route),field(1,|)\n" +
         std::string{backend_rules} + "  use_backend %[var(txn.route)]\n";
}

}  // namespace muster::edge
