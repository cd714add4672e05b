#include "edge/core/config_text.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "edge/core/lookup.hpp"
#include "edge/core/passthrough.hpp"
#include "edge/core/sections.hpp"
#include "edge/core/slots.hpp"

namespace muster::edge {
namespace {

constexpr std::string_view kFileHeader =
    "# Written by muster, and again with each change. What is yours goes into "
    "/etc/muster/edge.d.\n";
constexpr std::string_view kDescription = "  description muster-";

/// marathon-lb's timeouts. The keep-alive timeout in defaults() is longer than marathon-lb's,
/// because external load balancers such as Amazon's keep idle connections for 60 s.
constexpr std::string_view kTimeoutLines =
    "  timeout connect 3s\n"
    "  timeout client 30s\n"
    "  timeout server 30s\n"
    "  timeout tunnel 1h\n"
    "  timeout queue 30s\n"
    "  option redispatch 1\n"
    // The default changed to `random` in HAProxy 3.3.
    "  balance roundrobin\n"
    // All instances but one may have terminated before muster notices; see backend_text().
    "  retries 10\n";

/// A GET or HEAD request is repeated once if an instance closes the connection without responding.
/// HAProxy counts these repeats and failed connections together in `retries`, so a request that
/// crashes an instance could reach all of them. The `tcp-response` rules prevent that: they run
/// for each established connection, before HAProxy decides to retry. The first connection passes
/// here, and kRepeatLimitLine applies to the second.
constexpr std::string_view kRepeatLines =
    "  retry-on conn-failure empty-response\n"
    "  http-request disable-l7-retry unless METH_GET\n"
    "  tcp-response inspect-delay 1d\n"  // `timeout server` ends the wait
    "  tcp-response content accept if !{ var(txn.sent) -m found }"
    " { bool(1),set-var(txn.sent) -m found }\n";

/// Waits for the response to a repeated request, and closes the client's connection if there is
/// none. Each backend needs this rule, because HAProxy skips a waiting rule in `defaults` when it
/// resumes.
constexpr std::string_view kRepeatLimitLine =
    "  tcp-response content reject unless { status -m found }\n";

/// Without `maxconn`, HAProxy sizes its tables by the file descriptor limit, which is a billion in
/// some containers. The cap is HAProxy 3.0's default.
std::string descriptor_cap(const std::string& custom_global) {
  for (const std::string_view line : split(custom_global, "\n")) {
    const auto words = split(line);
    if (words.empty()) continue;
    // HAProxy ignores a second `fd-hard-limit`.
    if (words[0] == "maxconn" || words[0] == "ulimit-n" || words[0] == "fd-hard-limit") return {};
  }
  return "  fd-hard-limit 1048576\n";
}

std::string global_lines(const MainSettings& settings) {
  return "  stats socket " + settings.stats_socket +
         // Only one thread needs to wake up for a command.
         " mode 660 level admin expose-fd listeners thread 1\n"
         // Closes the remaining connections of an old process.
         "  hard-stop-after 30m\n"
         "  mworker-max-reloads 10\n"
         "  ssl-default-bind-options ssl-min-ver TLSv1.2\n"
         "  ssl-default-bind-ciphers ECDHE-ECDSA-AES128-GCM-SHA256:ECDHE-RSA-AES128-GCM-SHA256:"
         "ECDHE-ECDSA-AES256-GCM-SHA384:ECDHE-RSA-AES256-GCM-SHA384:ECDHE-ECDSA-CHACHA20-POLY1305:"
         "ECDHE-RSA-CHACHA20-POLY1305:DHE-RSA-AES128-GCM-SHA256:DHE-RSA-AES256-GCM-SHA384\n"
         "  tune.ssl.default-dh-param 2048\n" +
         descriptor_cap(settings.additions.global) + settings.additions.global;
}

/// Backends have a separate section, because HAProxy rejects defaults with rules that both
/// frontends and backends use.
std::string defaults(const MainSettings& settings) {
  const std::string owners = settings.directory + '/' + std::string{kOwnersMap};
  const std::string app = "%[be_name,map_str(" + owners + ",-),field(1,|)]";
  const std::string times = std::string{kTimeoutLines} + settings.additions.defaults;
  // HAProxy warns about a log format if there is no log target.
  const bool logs = settings.additions.defaults.find("log ") != std::string::npos;
  return "\ndefaults muster_http\n"
         "  mode http\n"
         "  timeout http-request 15s\n"
         "  timeout http-keep-alive 75s\n" +
         times +
         (logs ? "  log-format \"%ci:%cp [%tr] %ft " + app +
                     " %si:%sp %TR/%Tw/%Tc/%Tr/%Ta %ST %B %tsc %ac/%fc/%bc/%sc/%rc %sq/%bq "
                     "%{+Q}r\"\n"
               : "") +
         "\ndefaults muster_http_backend\n"
         "  mode http\n" +
         std::string{kRepeatLines} + times +
         "  option forwardfor\n"
         "  http-request set-header X-Forwarded-Port %[dst_port]\n"
         "  dynamic-cookie-key muster\n"
         "\ndefaults muster_tcp\n"
         "  mode tcp\n" +
         times +
         (logs ? "  log-format \"%ci:%cp [%t] %ft " + app +
                     " %si:%sp %Tw/%Tc/%Tt %B %ts %ac/%fc/%bc/%sc/%rc %sq/%bq\"\n"
               : "");
}

/// Returns the rule that adds the HSTS header of USE_HSTS, unless the app or its template set one.
std::string hsts_line(const MainSettings& settings, const std::string& condition) {
  return "  http-response set-header Strict-Transport-Security max-age=15768000 if " + condition +
         "{ be_name,map_str(" + settings.directory + '/' + std::string{kOwnersMap} +
         "),field(2,|) -m found } !{ res.hdr(strict-transport-security) -m found }\n";
}

/// Returns the rules for all requests that arrive over TLS.
std::string tls_lines(const MainSettings& settings) {
  return "  http-request set-header X-Forwarded-Proto https\n" + hsts_line(settings, {});
}

/// Returns the rules for plain HTTP, which may come from a load balancer that terminated TLS.
std::string plain_http_lines(const MainSettings& settings) {
  return "  http-request set-var(txn.offloaded) bool(1) if { req.hdr(x-forwarded-proto) -i https "
         "}\n" +
         hsts_line(settings, "{ var(txn.offloaded) -m found } ");
}

/// Responds to ACME challenges with the token, a dot and the account thumbprint (RFC 8555 §8.3), so
/// any edge node can respond without knowing the challenge. The rule avoids regular expressions,
/// which HAProxy cannot compile under the MemoryDenyWriteExecute of muster's unit.
std::string acme_line(const std::string& thumbprint) {
  if (thumbprint.empty()) return {};
  return "  http-request return status 200 content-type text/plain hdr X-Content-Type-Options "
         "nosniff lf-string \"%[path,field(4,/)]." +
         thumbprint +
         "\" if { path_beg /.well-known/acme-challenge/ } { path,field(4,/) -m len 1:256 } "
         "!{ path,field(5,/) -m found }\n";
}

/// Ports 80 and 443 have separate frontends, so that no request needs a rule to test its scheme.
std::string http_frontend(const MainSettings& settings, const ServicePorts& ports, bool tls,
                          const std::string& frontend_rules) {
  const auto port = Port::from(tls ? settings.https : settings.http);
  if (!port || ports.unavailable.contains({*port, {}})) return {};
  const std::string acls = tls ? passthrough_acls(frontend_rules) : std::string{};
  const bool passthrough = !acls.empty();
  std::string out = passthrough ? passthrough_sections(settings, acls) : std::string{};
  if (tls && settings.crt_list.empty()) return out;
  out += "\nfrontend " + std::string{tls ? kHttpsFrontend : kHttpFrontend} + " from muster_http\n";
  const std::string options =
      tls ? " ssl crt-list " + settings.crt_list + " alpn h2,http/1.1\n" : "\n";
  if (passthrough) {
    out += "  bind " + termination_bind(settings) + options;
  } else {
    for (const IpAddress& address : settings.addresses) {
      out += listen_line(address, std::to_string(port->number())) + options;
    }
  }
  const std::string& custom = settings.additions.http;
  return out + (tls ? tls_lines(settings) : plain_http_lines(settings)) +
         acme_line(settings.acme_thumbprint) +
         (passthrough ? without_connection_rules(custom) : custom) +
         route_lookup_lines(settings.directory, tls) + frontend_rules +
         route_dispatch_lines(passthrough ? kMisdirectedRule : "");
}

std::string app_ids_frontend(const MainSettings& settings, const ServicePorts& ports) {
  const auto port = Port::from(settings.app_ids);
  if (!port || ports.unavailable.contains({*port, {}})) return {};
  std::string out = "\nfrontend " + std::string{kAppIdFrontend} + " from muster_http\n";
  for (const IpAddress& address : settings.addresses) {
    out += listen_line(address, std::to_string(settings.app_ids)) + '\n';
  }
  return out + settings.additions.http +
         "  use_backend %[req.fhdr(x-marathon-app-id,1),lower,map_str(" + settings.directory + '/' +
         std::string{kAppsMap} + ")]\n";
}

/// Splits the range around the excluded ports: "10000-10002" and "10004-10100".
std::vector<std::string> split_range(const PortRange& range, const std::set<Port>& without) {
  std::vector<std::string> out;
  if (range.first == 0) return out;
  unsigned first = range.first;
  const auto end_at = [&](unsigned last) {
    if (first <= last) out.push_back(std::to_string(first) + '-' + std::to_string(last));
    first = last + 2;
  };
  for (const Port port : without) end_at(port.number() - 1U);
  end_at(range.last);
  return out;
}

std::string tcp_frontend(const MainSettings& settings, const ServicePorts& open) {
  std::vector<std::string> ports = split_range(settings.ports, open.excluded);
  for (const Port port : open.extra) ports.push_back(std::to_string(port.number()));
  std::string out;
  // Opening or closing one of these listeners must change the digest, which triggers a reload.
  if (!open.dedicated.empty()) out += "\n# Dedicated listeners: " + open.dedicated + '\n';
  if (ports.empty()) return out;
  out += "\nfrontend muster_ports from muster_tcp\n";
  for (const IpAddress& address : settings.addresses) {
    for (const std::string& port : ports) out += listen_line(address, port) + '\n';
  }
  return out + settings.additions.tcp + "  use_backend %[dst_port,map_int(" + settings.directory +
         '/' + std::string{kPortsMap} + ")]\n";
}

/// HAProxy loads only maps that a rule refers to. This backend receives no requests.
std::string maps_section(const std::string& directory) {
  std::string out = "\nbackend muster_maps from muster_http\n";
  for (const std::string_view map :
       {kZonesMap, kPathsMap, kHostsMap, kTlsHostsMap, kPortsMap, kAppsMap, kOwnersMap}) {
    out += "  http-request deny if { be_name,map_str(" + directory + '/' + std::string{map} +
           ") -m found }\n";
  }
  return out;
}

/// The operator's sections inherit the defaults section that precedes them.
std::string sections(const MainSettings& settings) {
  if (settings.additions.sections.empty()) return {};
  return "\ndefaults muster_others\n  mode http\n" + std::string{kTimeoutLines} +
         settings.additions.defaults + settings.additions.sections;
}

bool is_unreserved(char c) {
  return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
         std::string_view{"-._~/@"}.find(c) != std::string_view::npos;
}

std::string escaped_id(std::string_view app) {
  std::string out;
  for (const char c : app) {
    if (is_unreserved(c)) {
      out += c;
      continue;
    }
    constexpr std::string_view kHex = "0123456789abcdef";
    const auto byte = static_cast<unsigned char>(c);
    out.append(1, '%').append(1, kHex[byte >> 4]).append(1, kHex[byte & 15]);
  }
  return out;
}

}  // namespace

std::string main_config_text(const MainSettings& settings, const ServicePorts& ports,
                             const std::string& frontend_rules) {
  const std::string rest = global_lines(settings) + defaults(settings) +
                           http_frontend(settings, ports, false, frontend_rules) +
                           http_frontend(settings, ports, true, frontend_rules) +
                           app_ids_frontend(settings, ports) + tcp_frontend(settings, ports) +
                           maps_section(settings.directory) + sections(settings);
  return std::string{kFileHeader} + "global\n" + std::string{kDescription} + digest(rest) + '\n' +
         rest;
}

bool is_generated_config(std::string_view text) {
  return text.starts_with(kFileHeader);
}

std::string config_digest_of(std::string_view text) {
  const std::size_t at = text.find(kDescription);
  constexpr std::size_t kBefore = std::string_view{"  description "}.size();
  if (at == std::string_view::npos) return {};
  const std::size_t start = at + kBefore;
  return std::string{text.substr(start, text.find('\n', start) - start)};
}

std::string backend_text(const std::string& name, std::size_t slots,
                         const std::set<Endpoint>& instances, const PortRules* rules,
                         const MainSettings& settings, const Slots& running) {
  SectionText own;
  std::string binds;
  const auto pooled = parse_pooled_name(name);
  const BackendKind kind =
      pooled ? pooled->kind : BackendKind{rules->mode, rules->balance, rules->sticky};
  if (!pooled) {
    own = section_text(*rules, name);
    // HAProxy does not start if the certificate file is missing.
    const std::string& file = rules->dedicated.certificate;
    if (file.empty() || settings.certificate_files.contains(file)) {
      binds = dedicated_bind_lines(*rules, settings.addresses, settings.certificates);
    }
  }
  std::string out = own.userlist;
  const bool http = kind.mode == Mode::http;
  out += "backend " + name + (http ? " from muster_http_backend\n" : " from muster_tcp\n");
  if (pooled && kind.balance == Balance::least_connections) out += "  balance leastconn\n";
  if (http && kind.sticky) out += "  cookie mesosphere_server_id insert indirect nocache dynamic\n";
  if (http) out += kRepeatLimitLine;
  out += own.backend;
  // A connection may be attempted to every instance before the request fails.
  if (slots > kSpareSlots) out += "  retries " + std::to_string(slots) + '\n';
  std::size_t slot = 0;
  for (const std::optional<Endpoint>& at : slot_addresses(instances, running, slots)) {
    out +=
        "  server " + slot_name(slot++) + ' ' + (at ? to_string(*at) : "0.0.0.0:0 disabled") + '\n';
  }
  if (binds.empty()) return out;
  const bool tls = http && !rules->dedicated.certificate.empty();
  return out + "frontend " + name + "_port from " + (http ? "muster_http\n" : "muster_tcp\n") +
         binds + (tls ? tls_lines(settings) : "") + "  default_backend " + name + '\n';
}

Backends read_backends(std::string_view text) {
  constexpr std::string_view kBackend = "backend ";
  constexpr std::string_view kServer = "  server s";
  Backends backends;
  Slots* slots = nullptr;
  while (!text.empty()) {
    std::string_view line = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(line.size() + 1, text.size()));
    if (line.starts_with(kBackend)) {
      line.remove_prefix(kBackend.size());
      slots = &backends[std::string{line.substr(0, line.find(' '))}];
    } else if (line.starts_with(kServer) && slots != nullptr) {
      line.remove_prefix(std::min(line.find(' ', kServer.size()) + 1, line.size()));
      const auto at = Endpoint::parse(line);
      slots->push_back({at, at.has_value(), false});
    }
  }
  return backends;
}

std::map<std::string, std::string> read_map_text(std::string_view text) {
  std::map<std::string, std::string> map;
  while (!text.empty()) {
    const std::string_view line = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(line.size() + 1, text.size()));
    const std::size_t end = line.find(' ');
    if (end != std::string_view::npos) map.emplace(line.substr(0, end), line.substr(end + 1));
  }
  return map;
}

std::string map_text(const std::map<std::string, std::string>& map) {
  std::string out;
  for (const auto& [key, value] : map) out.append(key).append(" ").append(value).append("\n");
  return out;
}

std::string owner_text(const AppPort& port, bool hsts) {
  return escaped_id(port.app) + ':' + std::to_string(port.index) + (hsts ? "|h" : "");
}

std::string app_key(std::string_view app) {
  return ascii_lower(escaped_id(app));
}

std::optional<AppPort> parse_owner(std::string_view text) {
  text = text.substr(0, text.find('|'));
  const std::size_t colon = text.rfind(':');
  if (colon == std::string_view::npos) return std::nullopt;
  const auto index = parse_number<std::size_t>(text.substr(colon + 1));
  if (!index) return std::nullopt;
  AppPort port{{}, *index};
  for (std::size_t i = 0; i < colon; ++i) {
    if (text[i] != '%') {
      port.app += text[i];
      continue;
    }
    const auto byte = parse_number<unsigned char>(text.substr(i + 1, 2), 16);
    if (colon - i < 3 || !byte) return std::nullopt;
    port.app += static_cast<char>(*byte);
    i += 2;
  }
  return port;
}

}  // namespace muster::edge
