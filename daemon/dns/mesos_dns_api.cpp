#include "daemon/dns/mesos_dns_api.hpp"

#include <algorithm>
#include <string_view>
#include <utility>

#include "daemon/http/router.hpp"
#include "daemon/state/cluster_state.hpp"
#include "dns/core/mesos_dns_api.hpp"
#include "dns/io/server.hpp"

namespace muster::daemon {
namespace {

dns::MesosDnsSettings mesos_dns_settings(const Config& config) {
  const Config::Dns& dns = config.dns;
  dns::MesosDnsSettings out;
  out.masters = config.mesos.masters_text;
  for (const dns::Upstream& upstream : dns.upstreams) {
    out.resolvers.push_back(to_string(upstream));
  }
  for (const auto& [zone, upstreams] : dns.zone_upstreams) {
    out.zone_resolvers[zone] = std::vector<std::string>(upstreams.size());
    std::transform(upstreams.begin(), upstreams.end(), out.zone_resolvers[zone].begin(),
                   [](const dns::Upstream& upstream) { return to_string(upstream); });
  }
  out.ip_sources.clear();
  for (const dns::IpSource source : dns.naming.ip_sources) {
    out.ip_sources.emplace_back(source == dns::IpSource::host ? "host" : "netinfo");
  }
  out.domain = dns.domain;
  if (!dns.listen.empty()) {
    out.listener = dns.listen.front().address.to_string();
    out.port = dns.listen.front().port.number();
  }
  const Endpoint& http =
      (dns.http_listen.empty() ? config.metrics.listen : dns.http_listen).front();
  out.http_listener = http.address.to_string();
  out.http_port = http.port.number();
  const auto dotted = [](std::string name) { return name.ends_with('.') ? name : name + '.'; };
  out.soa_mname = dotted(dns.soa_mname.empty() ? "ns1." + dns.domain : dns.soa_mname);
  out.soa_rname = dotted(dns.soa_rname.empty() ? "root.ns1." + dns.domain : dns.soa_rname);
  out.ttl = dns.ttl_seconds;
  out.refresh_seconds = 1;  // changes apply immediately, but clients should not poll faster
  out.timeout = 5;
  out.soa_refresh = dns.soa.refresh;
  out.soa_retry = dns.soa.retry;
  out.soa_expire = dns.soa.expire;
  out.soa_minimum = dns.soa.minimum;
  out.srv_weight = dns.naming.srv_weight;
  out.rfc952 = dns.naming.rfc952;
  out.external_on = dns.use_system_upstreams || !dns.upstreams.empty();
  out.enumeration_on = dns.enumerate;
  return out;
}

Reply enumerate_reply(const cluster::Table& view, const dns::Server& server) {
  std::vector<std::shared_ptr<const Framework>> frameworks;
  for (const auto& [id, framework] : view.frameworks()) frameworks.push_back(framework);
  auto build = [frameworks = std::move(frameworks), stored = view.list(),
                suffixes = server.suffixes()] {
    const auto task_at = [&stored](std::size_t index) { return stored[index]->task(); };
    return HttpResponse{
        .body = dns::mesos_dns_api::enumerate(frameworks, stored.size(), task_at, suffixes)};
  };
  return {std::move(build), Cost::listing};
}

Reply axfr_reply(const Runtime& runtime, const dns::Server& server) {
  const auto zones = server.snapshot();
  if (!zones->complete()) return not_ready_reply(runtime);
  return {[zones, settings = mesos_dns_settings(runtime.config)] {
            return HttpResponse{.body = dns::mesos_dns_api::axfr(*zones, settings)};
          },
          Cost::listing};
}

/// Serves `/v1/hosts/{host}`, `/v1/hosts/{host}/ports` and `/v1/services/{service}`.
Reply lookup_reply(const Runtime& runtime, const dns::Server& server, const std::string& path) {
  const bool is_host = path.starts_with("/v1/hosts/");
  const std::string name = path.substr(path.find('/', std::string_view{"/v1/"}.size()) + 1);
  if (is_host && name.ends_with("/ports")) {
    return [] { return text_response("To be implemented...", 501); };  // as Mesos-DNS responds
  }
  if (name.contains('/')) return {};
  const auto zones = server.snapshot();
  if (!zones->complete()) return not_ready_reply(runtime);
  return [zones, name, is_host] {
    return HttpResponse{.body = is_host ? dns::mesos_dns_api::hosts(*zones, name)
                                        : dns::mesos_dns_api::services(*zones, name)};
  };
}

}  // namespace

void add_mesos_dns_routes(Router& router, const Runtime& runtime, const ClusterState& state,
                          const dns::Server* server) {
  router.get("/v1/version", {.mesos_dns = true}, [](const Request&) -> Reply {
    return [] { return HttpResponse{.body = dns::mesos_dns_api::version(kVersion)}; };
  });
  if (server == nullptr) return;
  router.get("/v1/config", {.mesos_dns = true}, [&runtime, server](const Request&) -> Reply {
    return [settings = mesos_dns_settings(runtime.config), serial = server->status().serial] {
      return HttpResponse{.body = dns::mesos_dns_api::config(settings, serial)};
    };
  });
  const RouteOptions list{.watchable = true, .mesos_dns = true};
  const auto lookup = [&runtime, server](const Request& request) {
    return lookup_reply(runtime, *server, request.path);
  };
  router.get("/v1/hosts/", list, lookup);
  router.get("/v1/services/", list, lookup);
  router.get("/v1/enumerate", list, [&runtime, &state, server](const Request& request) -> Reply {
    if (!runtime.config.dns.enumerate) return {};
    if (!state.is_complete()) return not_ready_reply(runtime);
    return request.has_turn ? enumerate_reply(state.view(), *server) : Queue::lists;
  });
  router.get("/v1/axfr", list, [&runtime, server](const Request& request) -> Reply {
    if (!runtime.config.dns.enumerate) return {};
    return request.has_turn ? axfr_reply(runtime, *server) : Queue::lists;
  });
}

}  // namespace muster::daemon
