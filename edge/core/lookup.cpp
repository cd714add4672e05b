#include "edge/core/lookup.hpp"

#include <iterator>

#include "edge/core/host_patterns.hpp"

namespace muster::edge {
namespace {

std::string map_path(std::string_view directory, std::string_view map) {
  return std::string{directory} + '/' + std::string{map};
}

/// Returns the rules that look up `host` and txn.path in the order of matching_hosts(). The host is
/// untrusted. Truncating it at the first separator ensures that it matches only its own keys. With
/// `stop_at_host`, a host that has routes only for other paths does not fall back to a wildcard.
std::string host_lookup_lines(const std::string& rule, std::string_view host,
                              std::string_view directory, bool stop_at_host) {
  const std::string name = std::string{host} + ",field(1,:/>),rtrim(.)";
  const std::string set_route = rule + " set-var(txn.route) ";
  const std::string in_paths = ",concat(,txn.path),map_beg(" + map_path(directory, kPathsMap);
  const std::string if_missing = " if !{ var(txn.route) -m found }\n";
  const std::string in_zones = ",concat(,txn.path),lower,map_beg(" +
                               map_path(directory, kZonesMap) + ')' + in_paths +
                               (stop_at_host ? ",-)" : ")") + if_missing;
  std::string out = set_route + name + in_paths + ")\n" + set_route + name + in_zones;
  for (std::size_t depth = 1; depth <= kMaxSubdomainDepth; ++depth) {
    out += rule + " set-var(txn.rest) " + (depth == 1 ? name : "var(txn.rest)") + ",field(2,.,0)" +
           if_missing;
    out += set_route + (depth == 1 ? "str(*.)" : "str(**.)") + ",concat(,txn.rest)" + in_zones;
  }
  return out + set_route + "str(*)" + in_zones;
}

/// Returns the rule that gives the kAcmePath route of kAnyHost precedence. Its key contains a `>`
/// if kAnyHost has zones.
std::string acme_lookup_line(std::string_view directory) {
  const std::string path{kAcmePath};
  const auto found = [&](const char* host) {
    return "{ path_beg " + path + " } { str(" + host + path + "),map_str(" +
           map_path(directory, kPathsMap) + "),field(1,|),set-var(txn.route) -m found }";
  };
  return "  http-request allow if " + found("*") + " || " + found("*>") + '\n';
}

}  // namespace

// A route's map value has up to six fields, separated by bars: the backend, `s` for an HTTPS
// redirect, the backend whose AUTH applies, the redirect target for "/", the canary's backend, and
// the canary's percentage.

std::string route_text(const Route& route, std::string_view backend, std::string_view guard,
                       std::string_view canary) {
  std::string out{backend};
  out += route.to_https ? "|s|" : "||";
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

// The first lookup resolves most requests, in 1 µs of CPU. The rules avoid regular expressions,
// which HAProxy cannot compile when it validates them in muster's unit.
std::string route_lookup_lines(std::string_view directory, bool tls) {
  // An exact match needs no normalization, and skips the remaining rules.
  const auto exact = [directory](std::string_view map) {
    return "{ req.fhdr(host,1),map_str(" + map_path(directory, map) +
           "),set-var(txn.route) -m found }";
  };
  return acme_lookup_line(directory) + "  http-request allow if " + exact(kHostsMap) +
         (tls ? " || " + exact(kTlsHostsMap) : std::string{}) +
         "\n  http-request set-var(txn.path) path\n" +
         host_lookup_lines("  http-request", "req.hdr(host)", directory, false) +
         (tls ? ""
              : "  http-request redirect scheme https code 301 if"
                " { var(txn.route),field(2,|) -m str s }\n");
}

// The condition of the first rule waits for the complete ClientHello.
std::string sni_lookup_lines(std::string_view directory) {
  return "  tcp-request content set-var(txn.sni) req.ssl_sni if { req.ssl_hello_type 1 }\n"
         "  tcp-request content set-var(txn.path) str(/)\n" +
         host_lookup_lines("  tcp-request content", "var(txn.sni)", directory, true);
}

std::string route_dispatch_lines(std::string_view backend_rules) {
  return "  http-request redirect location %[var(txn.route),field(4,|)] code 301"
         " if { path / } { var(txn.route),field(4,|) -m len gt 0 }\n"
         "  http-request set-var(txn.route) var(txn.route),field(5,|) if"
         " { var(txn.route),field(6,|),set-var(txn.percent) -m found }"
         " { rand(100),sub(txn.percent) -m int lt 0 }\n"
         "  http-request set-var(txn.route) var(txn.route),field(1,|)\n" +
         std::string{backend_rules} + "  use_backend %[var(txn.route)]\n";
}

}  // namespace muster::edge
