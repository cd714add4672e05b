#include <algorithm>
#include <set>

#include "base/parse_endpoint.hpp"
#include "config/readers.hpp"
#include "config/values.hpp"
#include "dns/core/catalog.hpp"
#include "dns/core/forwarder.hpp"

namespace muster::config {
namespace {

constexpr std::uint16_t kDnsPort = 53;
constexpr std::uint16_t kHttpPort = 8123;  // the default of Mesos-DNS
/// A longer domain leaves too few of a name's 255 bytes for the labels below it.
constexpr std::size_t kMaxDomain = 200;

void read_endpoints(Section& section, std::string_view key, std::string_view expected, Help help,
                    std::vector<Endpoint>& out, std::uint16_t port = kDnsPort) {
  section.each_text(key, expected, help, [&](const std::string& text) {
    const auto endpoint = parse_endpoint(text, port);
    if (endpoint) out.push_back(*endpoint);
    return endpoint.has_value();
  });
}

void read_soa(Section soa, Config::Dns& out) {
  const auto name = [&](std::string_view key, std::string& to, Help help) {
    soa.one_text(key, "a domain name like \"ns1.mesos\"", help, [&](const std::string& text) {
      to = text;
      return is_zone_name(text);
    });
  };
  name("mname", out.soa_mname,
       {"Primary name server in the SOA record of `dns.domain`", "`ns1.<domain>`"});
  name("rname", out.soa_rname, {"Contact mailbox in that record", "`root.ns1.<domain>`"});
  constexpr std::int64_t kMaxTime = 2147483647;  // RFC 2181 §8
  soa.integer("refresh", 1, kMaxTime, out.soa.refresh, {"SOA refresh interval in seconds"});
  soa.integer("retry", 1, kMaxTime, out.soa.retry, {"SOA retry interval in seconds"});
  soa.integer("expire", 1, kMaxTime, out.soa.expire, {"SOA expiry time in seconds"});
  soa.integer("minimum", 0, kMaxTime, out.soa.minimum, {"Negative caching TTL in seconds"});
  soa.finish();
}

/// Reads the keys that correspond to the naming options of Mesos-DNS and DC/OS.
void read_names(Section& dns, Config::Dns& out) {
  dns.boolean("rfc952", out.naming.rfc952,
              {"Restrict the names of apps and frameworks to RFC 952: at most 24 characters, no "
               "leading digit"});
  dns.integer("srv_weight", 0, 65535, out.naming.srv_weight, {"Weight of SRV records"});
  std::vector<dns::IpSource> sources;
  dns.each_text("ip_sources", "\"netinfo\", \"host\" or a list of them",
                {"Sources of a task's addresses, in order of preference: `netinfo` (container), "
                 "`host` (Mesos agent)",
                 "`[\"netinfo\", \"host\"]`"},
                [&](const std::string& text) {
                  sources.push_back(text == "host" ? dns::IpSource::host : dns::IpSource::netinfo);
                  return text == "netinfo" || text == "host";
                });
  dns.each_text("public_address", "an address of this node or a list of them",
                {"Addresses of `public.thisnode.thisdcos.directory`", "none"},
                [&](const std::string& text) {
                  const auto address = IpAddress::parse(text);
                  if (address) out.public_addresses.push_back(*address);
                  return address.has_value();
                });
  dns.one_text("cluster_key", "one DNS label", {"Label in `<key>.dcos.directory`", "none"},
               [&](const std::string& text) {
                 out.cluster_key = text;
                 return is_zone_name(text) && !text.contains('.');
               });
  dns.map("cnames",
          {"CNAME records under `thisdcos.directory` or `dns.domain`: "
           "`\"registry.component.thisdcos.directory\" = \"master.mesos\"`",
           "none"},
          [&](Section& cnames, const std::string& name) {
            std::string& target = out.cnames[name];
            cnames.text(name, target, {});
            dns::CatalogOptions zones;
            zones.domain = out.domain;
            const std::string problem = dns::cname_problem(zones, name, target);
            if (out.enabled && !problem.empty()) cnames.refuse(name, problem);
          });
  if (!sources.empty()) {
    out.naming.ip_sources = std::move(sources);
  } else if (dns.has("ip_sources")) {
    dns.warn("ip_sources",
             "the list is empty, which would leave tasks without addresses; using the default");
  }
  dns.boolean("healthy_only", out.healthy_only,
              {"Omit unhealthy tasks and tasks on failed hosts, unless the name has no others"});
}

void read_access(Section& dns, Config::Dns& out) {
  const auto prefixes = [&](std::string_view key, std::vector<Prefix>& list, Help help) {
    if (dns.has(key)) list.clear();
    dns.each_text(key, "a network like \"10.0.0.0/8\" or a list of them", help,
                  [&](const std::string& text) -> Verdict {
                    if (!is_prefix(text)) return false;
                    const auto prefix = Prefix::parse(text);
                    if (prefix) list.push_back(*prefix);
                    if (prefix || !out.enabled) return true;
                    return "expected a network like \"10.0.0.0/8\" with no host bits set, got \"" +
                           text + '"';
                  });
  };
  prefixes("recursion_from", out.recursion_from,
           {"Client networks whose queries are forwarded. This host, overlay networks and, with "
            "`docker.dns_address`, Docker's bridges are always allowed",
            "private networks", true});
  prefixes("transfer_to", out.transfer_to,
           {"Networks allowed to transfer zones (AXFR)", "none", true});
  read_endpoints(dns, "notify",
                 "an address like \"10.0.0.9\" or \"10.0.0.9:53\", or a list of them",
                 {"Secondary servers that receive NOTIFY messages", "none"}, out.notify);
  dns.integer("rate_limit", 0, 1'000'000, out.rate_limit,
              {"UDP responses per second, client network and worker. `0`: unlimited", {}, true});
  dns.integer(
      "query_log", 0, 1'000'000, out.query_log,
      {"Log every Nth query, at most 100 per second and worker. `0` disables it", {}, true});
  read_endpoints(
      dns, "http_listen", "an address like \"0.0.0.0\" or \"10.0.0.1:8123\", or a list of them",
      {"Additional addresses that serve only the Mesos-DNS HTTP API (default port 8123)", "none"},
      out.http_listen, kHttpPort);
  refuse_link_local(dns, "http_listen", out.http_listen);
  if (out.enabled) dns.add_listeners("http_listen", Listener::Kind::http, out.http_listen);
  dns.boolean("enumerate", out.enumerate, {"Serve `/v1/enumerate` and `/v1/axfr`"});
}

void read_forwarding(Section& dns, Config::Dns& out) {
  const auto read = [](Section& section, std::string_view key, Help help,
                       std::vector<dns::Upstream>& to) {
    section.each_text(key,
                      "an address like \"8.8.8.8\", \"8.8.8.8:53\" or, over TLS, "
                      "\"tls://9.9.9.9#dns.quad9.net\", or a list of them",
                      help, [&](const std::string& text) {
                        const auto upstream = dns::Upstream::parse(text);
                        if (upstream) to.push_back(*upstream);
                        return upstream.has_value();
                      });
  };
  read(dns, "upstreams",
       {"Servers for all other names. `[]` disables forwarding. `tls://ADDRESS:PORT#NAME` requires "
        "TLS (default port 853) and a certificate for NAME, or else ADDRESS",
        "from `/etc/resolv.conf` or systemd-resolved", true},
       out.upstreams);
  out.use_system_upstreams = !dns.has("upstreams");
  dns.map("zones",
          {"Upstreams per zone: `\"corp.example\" = [\"10.9.9.9\"]`. The longest match wins",
           "none", true},
          [&](Section& zones, const std::string& zone) {
            if (!is_zone_name(zone)) zones.fail(zone, "a domain name as the key");
            read(zones, zone, {}, out.zone_upstreams[zone]);
          });
  out.upstream_ca_file = dns.file("upstream_ca_file", File::Kind::ca_bundle,
                                  {"CA bundle (PEM) for `tls://` upstreams", "system CAs", true});
  std::string forward = "hedged";
  dns.choice("forward", {"hedged", "parallel", "ordered"}, forward,
             {"`\"hedged\"` queries the fastest upstream, then a second if it is slow. "
              "`\"parallel\"` queries two concurrently. `\"ordered\"` uses an upstream only if the "
              "earlier ones fail. A value applies to `upstreams` and `zones`",
              "`\"ordered\"` for `upstreams`, `\"hedged\"` for `zones`", true});
  out.ordered_zones = forward == "ordered";
  out.ordered_upstreams = out.ordered_zones || !dns.has("forward");
  // Configured upstreams may be public servers, so the default order alone does not suffice.
  out.forwards_home_arpa = out.ordered_zones || (out.ordered_upstreams && out.use_system_upstreams);
  out.expects_upstreams = out.use_system_upstreams || !out.upstreams.empty();
  out.parallel_upstreams = forward == "parallel" ? 2 : 1;
  std::size_t megabytes = out.cache_octets >> 20;
  dns.integer("cache_megabytes", 0, 4096, megabytes,
              {"Cache size per worker. `0` disables the cache", {}, true});
  out.cache_octets = megabytes << 20;
}

/// Removes the upstreams that reach muster itself under another address, because queries to them
/// would loop. check_upstreams() rejects an upstream that equals a listen address.
void drop_looping_upstreams(Section& dns, Config::Dns& out) {
  std::erase_if(out.upstreams, [&](const dns::Upstream& upstream) {
    const bool loops = std::ranges::any_of(out.listen, [&](const Endpoint& at) {
      return upstream.endpoint != at && dns::reaches(upstream.endpoint, at);
    });
    if (loops) {
      dns.warn("upstreams", to_string(upstream.endpoint) +
                                " is ignored because muster itself listens there; remove it");
    }
    return loops;
  });
}

void record_upstreams(Section& dns, const Config::Dns& config) {
  const auto add = [&dns](std::string_view key, const Endpoint& server) {
    dns.add_peer(key, Peer::Kind::name_server, server.address.to_string(), server.port);
  };
  for (const dns::Upstream& upstream : config.upstreams) {
    add("upstreams", upstream.endpoint);
    const IpAddress& address = upstream.endpoint.address;
    if (address.is_v4() || !address.is_link_local() || !upstream.interface.empty()) continue;
    dns.warn("upstreams",
             address.to_string() +
                 " is link-local and unreachable without an interface; write it like " +
                 address.to_string() + "%eth0");
  }
  for (const auto& [zone, upstreams] : config.zone_upstreams) {
    for (const dns::Upstream& upstream : upstreams) add("zones", upstream.endpoint);
  }
}

}  // namespace

void check_upstreams(const Config::Dns& config, std::string_view file) {
  const std::string context = std::string{file} + ": dns.";
  std::set<dns::Upstream> all;
  for (const dns::Upstream& upstream : config.upstreams) {
    const auto reached = [&](const Endpoint& at) { return dns::reaches(upstream.endpoint, at); };
    if (std::ranges::any_of(config.listen, reached)) {
      throw ConfigError{
          context + "upstreams: " + to_string(upstream.endpoint) +
          " is muster's own listen address, so queries would loop; use a different name server"};
    }
    all.insert(upstream);
  }
  for (const auto& [zone, upstreams] : config.zone_upstreams)
    all.insert(upstreams.begin(), upstreams.end());
  if (all.size() > dns::Forwarder::kMaxUpstreams) {
    throw ConfigError{context + "zones: expected at most " +
                      std::to_string(dns::Forwarder::kMaxUpstreams) +
                      " upstreams across all zones, got " + std::to_string(all.size())};
  }
}

void read_dns(Section dns, Config::Dns& out) {
  dns.boolean("enabled", out.enabled, {"Enable the DNS server"});
  read_endpoints(
      dns, "listen", "an address like \"127.0.0.1\" or \"127.0.0.1:53\", or a list of them",
      {"Listen addresses (UDP and TCP, default port 53)", "`\"127.0.0.1:53\"`"}, out.listen);
  if (dns.has("listen") && out.listen.empty()) {
    dns.warn("listen",
             "the list is empty, so muster listens on 127.0.0.1; to disable DNS, set "
             "dns.enabled = false");
  }
  refuse_link_local(dns, "listen", out.listen);
  if (out.listen.empty()) out.listen.push_back(*parse_endpoint("127.0.0.1", kDnsPort));
  if (out.enabled) dns.add_listeners("listen", Listener::Kind::dns, out.listen);
  dns.integer("workers", 1, 64, out.workers, {"Number of worker threads, 1 to 64"});
  dns.one_text("domain", "a domain name like \"mesos\"",
               {"Domain of Mesos-DNS names", "`\"mesos\"`"}, [&](const std::string& text) {
                 out.domain = text;
                 return is_zone_name(text) && text.size() <= kMaxDomain;
               });
  dns.integer("ttl_seconds", 0, 86400, out.ttl_seconds, {"TTL of authoritative records"});
  dns.boolean("bypass_conntrack", out.bypass_conntrack,
              {"Exempt UDP queries on loopback from connection tracking. Check the [firewall "
               "requirements](dns-server.md#conntrack) first"});
  dns.boolean("monitor_resolver", out.monitor_resolver,
              {"Report if the host's programs cannot resolve cluster names, even without `muster "
               "resolv install`",
               {},
               true});
  read_forwarding(dns, out);
  read_names(dns, out);
  read_access(dns, out);
  read_soa(dns.table("soa"), out);
  drop_looping_upstreams(dns, out);
  record_upstreams(dns, out);
  dns.finish();
}

}  // namespace muster::config
