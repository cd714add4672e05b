#include <algorithm>
#include <optional>

#include "base/text.hpp"
#include "config/readers.hpp"
#include "config/values.hpp"
#include "dns/core/access.hpp"
#include "edge/core/label_syntax.hpp"

namespace muster::config {
namespace {

constexpr std::size_t kMaxPorts = 1000;  // HAProxy opens a socket for each

/// Parses a range such as `10000-10100`, or a single port.
std::optional<edge::PortRange> parse_port_range(std::string_view text) {
  const std::size_t dash = text.find('-');
  const auto first = Port::parse(text.substr(0, dash));
  const auto last = dash == std::string_view::npos ? first : Port::parse(text.substr(dash + 1));
  if (!first || !last || *last < *first) return std::nullopt;
  return edge::PortRange{first->number(), last->number()};
}

bool read_service_ports(std::string_view text, edge::PortRange& out) {
  const auto range = parse_port_range(text);
  if (!range || static_cast<std::size_t>(range->last - range->first) >= kMaxPorts) return false;
  out = *range;
  return true;
}

void read_reserved_ports(Section& edge, edge::MainSettings& out) {
  out.reserved_ports = {{22, 22}, {5050, 5051}, {31000, 32000}};  // SSH, Mesos and its tasks
  edge.one_text(
      "reserved_ports", "ports and ranges separated by commas, like \"22, 31000-32000\"",
      {"Ports that apps cannot use as service ports (`\"\"`: none), in addition to muster's own",
       "`\"22, 5050-5051, 31000-32000\"`"},
      [&](const std::string& text) {
        out.reserved_ports.clear();
        for (const std::string_view item : split(text, ", ")) {
          const auto range = parse_port_range(item);
          if (!range) return false;
          out.reserved_ports.push_back(*range);
        }
        return true;
      });
}

void read_domains(Section& edge, edge::ReservedDomains& out) {
  edge.map("domains",
           {"[Domains that only one Marathon group may use](../guides/edge.md#reserved-domains): "
            "`\"example.org\" = \"/shop\"`",
            "none"},
           [&](Section& domains, const std::string& key) {
             const std::string domain = ascii_lower(trim(key, "."));
             if (domain != "*" && !edge::consists_of(domain, "-._")) {
               domains.fail(key, "a domain such as \"example.org\" as the key, or \"*\"");
             }
             domains.one_text(key, "a Marathon group, like \"/shop\"", {},
                              [&](const std::string& group) {
                                out[domain] = '/' + std::string{trim(group, "/")};
                                return group.starts_with('/') && edge::is_path(group);
                              });
           });
}

/// Accepts a SHA-256 hash in base64url, or an empty string.
bool is_thumbprint(const std::string& text) {
  constexpr std::size_t kSize = 43;
  return text.empty() || (text.size() == kSize && std::ranges::all_of(text, [](char c) {
                            return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') ||
                                   (c >= 'A' && c <= 'Z') || c == '-' || c == '_';
                          }));
}

void read_ports(Section& edge, Config::Edge& out) {
  out.settings.app_ids = 9091;
  out.settings.ports = {10000, 10100};
  edge.integer("http_port", 0, 65535, out.settings.http,
               {"HTTP port for apps with a virtual host. `0` disables it"});
  edge.integer("https_port", 0, 65535, out.settings.https,
               {"HTTPS port. Without a valid certificate, it serves a self-signed placeholder. `0` "
                "disables it"});
  edge.integer(
      "health_port", 0, 65535, out.health_port,
      {"Port of marathon-lb's `/_haproxy_health_check` and `/haproxy?stats;csv`. `0` disables it"});
  edge.integer("app_id_port", 0, 65535, out.settings.app_ids,
               {"HTTP port that routes by the `X-Marathon-App-Id` header. `0` disables it"});
  edge.one_text(
      "ports", "a range of at most 1000 ports, like \"10000-10100\"",
      {"Service ports opened in advance (`\"\"`: none). Opening any other port reloads HAProxy",
       "`\"10000-10100\"`"},
      [&](const std::string& text) {
        if (!text.empty()) return read_service_ports(text, out.settings.ports);
        out.settings.ports = {};
        return true;
      });
  edge.each_text("address", "an address of this node, or a list of them",
                 {"Listen addresses of HAProxy. For IPv4 and IPv6, use `[\"0.0.0.0\", \"::\"]`",
                  "`\"0.0.0.0\"`"},
                 [&](const std::string& text) {
                   const auto address = IpAddress::parse(text);
                   if (!address || address->is_multicast()) return false;
                   out.settings.addresses.push_back(*address);
                   return true;
                 });
  if (out.settings.addresses.empty()) out.settings.addresses.emplace_back(IpAddress::V4{});
}

void read_client_trust(Section& edge, edge::ClientTrust& out) {
  const auto networks = [&edge](std::string_view key, std::vector<Prefix>& list, Help help) {
    edge.each_text(key, "a network like \"10.0.0.0/8\" or a list of them", help,
                   [&list](const std::string& text) -> Verdict {
                     const auto prefix = Prefix::parse(text);
                     if (prefix) list.push_back(*prefix);
                     if (prefix || !is_prefix(text)) return prefix.has_value();
                     return "expected a network like \"10.0.0.0/8\" with no host bits set, got \"" +
                            text + '"';
                   });
  };
  if (!edge.has("internal_networks")) out.internal_networks = dns::private_networks();
  networks("internal_networks", out.internal_networks,
           {"Clients that may use the [internal ports](../guides/edge.md#internal-ports). This "
            "host and overlay networks always may",
            "private networks"});
  networks("trusted_proxies", out.trusted_proxies,
           {"HTTP proxies whose [forwarding headers](../guides/edge.md#client-addresses) reach the "
            "apps",
            "none"});
}

void read_directories(Section& edge, Config::Edge& out) {
  std::filesystem::path directory = "/var/lib/muster/edge";
  edge.path("directory", directory,
            {"Directory of the generated HAProxy configuration. Must match `muster-edge.service`"});
  out.settings.directory = directory;
  std::filesystem::path sockets = "/run/muster-edge";
  edge.path(
      "sockets", sockets,
      {"Directory of HAProxy's `stats.sock` and `master.sock`. Must match `muster-edge.service`"});
  out.settings.stats_socket = sockets / "stats.sock";
  out.master_socket = sockets / "master.sock";
  edge.path("certificates", out.certificates,
            {"Directory of the certificates that `muster-edge-certs` installs. Must match its "
             "systemd unit"});
  out.settings.certificates = out.certificates / "certificates";
  out.crt_list = out.certificates / "crt-list";
}

void record_ingress_listeners(Section& edge, const Config::Edge& config) {
  const edge::MainSettings& settings = config.settings;
  const auto add = [&](std::string_view key, Listener::Kind kind, edge::PortRange ports) {
    if (ports.first == 0) return;
    for (const IpAddress& address : settings.addresses) {
      edge.add_listener(key, kind, address, *Port::from(ports.first), *Port::from(ports.last));
    }
  };
  add("http_port", Listener::Kind::haproxy, {settings.http, settings.http});
  add("https_port", Listener::Kind::haproxy, {settings.https, settings.https});
  add("health_port", Listener::Kind::ingress_health, {config.health_port, config.health_port});
  add("app_id_port", Listener::Kind::haproxy, {settings.app_ids, settings.app_ids});
  add("ports", Listener::Kind::haproxy, settings.ports);
}

}  // namespace

void read_edge(Section edge, bool present, Config::Edge& out) {
  out.enabled = present;
  edge.each_text(
      "groups", "HAPROXY_GROUP values or \"*\"",
      {"`HAPROXY_GROUP` values of the apps that this node's [ingress](../guides/edge.md) serves. "
       "`\"*\"`: all labeled apps",
       "none (required in `[edge]`)"},
      [&](const std::string& text) {
        if (!text.empty()) out.scope.groups.push_back(text);
        return !text.empty();
      });
  edge.boolean("strict", out.scope.strict,
               {"Serve only ports with `HAPROXY_{n}_ENABLED`, like marathon-lb's `--strict-mode`"});
  edge.boolean(
      "unlabeled_apps", out.scope.unlabeled,
      {"With the group `\"*\"`, also open the service ports of Marathon apps without labels"});
  read_domains(edge, out.scope.domains);
  out.scope.empty_app_timeout = std::chrono::minutes{5};  // Marathon's longest launch delay
  edge.duration(
      "empty_app_timeout", Duration{0}, std::chrono::hours{24}, out.scope.empty_app_timeout,
      {"How long an app [keeps its routes](../guides/edge.md#route-lifetime) after its last task, "
       "unless Marathon reports the app"});
  edge.boolean("unfiltered_passthrough", out.settings.unfiltered_passthrough,
               {"Serve TLS passthrough apps even if `http.cfg` has access rules that cannot apply "
                "to them"});
  read_ports(edge, out);
  read_reserved_ports(edge, out.settings);
  read_client_trust(edge, out.settings.trust);
  read_directories(edge, out);
  edge.one_text("acme_thumbprint", "the 43-character output of `muster-edge-certs --thumbprint`",
                {"Thumbprint of the ACME account whose HTTP-01 challenges this node answers"},
                [&](const std::string& text) {
                  out.settings.acme_thumbprint = text;
                  return is_thumbprint(text);
                });
  std::filesystem::path additions = "/etc/muster/edge.d";
  edge.path("additions", additions, {"Directory of custom HAProxy configuration"});
  out.additions = additions;
  edge.finish();
  if (out.enabled) record_ingress_listeners(edge, out);
}

}  // namespace muster::config
