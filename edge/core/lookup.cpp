#include "edge/core/lookup.hpp"

#include <iterator>

namespace muster::edge {

// A route's map value has up to four fields, separated by bars: the backend, `s` for an HTTPS
// redirect, the backend whose AUTH applies, and the redirect target for "/".

std::string route_text(const Route& route, std::string_view backend, std::string_view guard) {
  std::string out{backend};
  out += route.to_https ? "|s|" : "||";
  out.append(guard).append(1, '|').append(route.root_redirect);
  while (out.ends_with('|')) out.pop_back();
  return out;
}

std::string_view whole_host(const std::map<std::string, Route>& paths,
                            std::map<std::string, Route>::const_iterator entry) {
  const std::string_view key = entry->first;
  const auto next = std::next(entry);
  const bool whole = key.find_first_of("/>") + 1 == key.size() && key.ends_with('/') &&
                     (next == paths.end() || !next->first.starts_with(key));
  const Route& route = entry->second;
  if (!whole || key.starts_with('*') || route.guard || !route.root_redirect.empty()) return {};
  return key.substr(0, key.size() - 1);
}

// The Host header is untrusted. Truncating it at the first separator ensures that it matches only
// keys of its own host. The first lookup resolves most requests, in 1 µs of CPU. The rules avoid
// regular expressions, which HAProxy cannot compile when it validates them in muster's unit.
std::string find_lines(std::string_view folder, bool tls) {
  // An exact match needs no normalization, and skips the remaining rules.
  const auto whole = [folder](std::string_view map) {
    return "{ req.fhdr(host,1),map_str(" + std::string{folder} + '/' + std::string{map} +
           "),set-var(txn.route) -m found }";
  };
  const auto look = [folder](std::string_view map) {
    return ",map_beg(" + std::string{folder} + '/' + std::string{map} + ')';
  };
  const std::string with_path = ",concat(,txn.path)";
  const std::string host = "  http-request set-var(txn.route) req.hdr(host),field(1,:/>)";
  const std::string missing = " if !{ var(txn.route) -m found }\n";
  const std::string zoned =
      with_path + ",lower" + look(kZonesMap) + with_path + look(kPathsMap) + missing;
  return "  http-request allow if " + whole(kHostsMap) +
         (tls ? " || " + whole(kTlsHostsMap) : std::string{}) +
         "\n  http-request set-var(txn.path) path\n" + host + with_path + look(kPathsMap) + '\n' +
         host + zoned + "  http-request set-var(txn.rest) req.hdr(host),field(1,:/>),field(2,.,0)" +
         missing + "  http-request set-var(txn.route) str(*.),concat(,txn.rest)" + zoned +
         (tls ? ""
              : "  http-request redirect scheme https code 301 if"
                " { var(txn.route),field(2,|) -m str s }\n");
}

std::string follow_lines() {
  return "  http-request redirect location %[var(txn.route),field(4,|)] code 301"
         " if { path / } { var(txn.route),field(4,|) -m found }\n"
         "  http-request set-var(txn.route) var(txn.route),field(1,|)\n"
         "  use_backend %[var(txn.route)]\n";
}

}  // namespace muster::edge
