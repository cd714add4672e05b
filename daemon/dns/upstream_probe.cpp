#include "daemon/dns/upstream_probe.hpp"

#include <algorithm>
#include <utility>

#include "base/io/either.hpp"
#include "base/io/random.hpp"
#include "base/text.hpp"
#include "daemon/health/first_success.hpp"
#include "dns/core/loop_probe.hpp"
#include "dns/core/octets.hpp"
#include "dns/io/client.hpp"

namespace muster::daemon {
namespace {

constexpr Duration kUpstreamProbeTimeout{5'000};  // as long as glibc waits
/// After a reload, the workers keep the previous upstreams until the CA bundle has been read.
constexpr Duration kTlsProbeDelay{500};

std::uint16_t random_query_number() {
  std::uint16_t number = 0;
  fill_random(&number, sizeof number);
  return number;
}

/// Any response counts, because a working server may know only internal names.
boost::asio::awaitable<bool> responds(dns::Upstream server, dns::Name name, std::uint16_t type) {
  auto query = dns::make_query(name, type, {.id = random_query_number(), .udp_size = 0});
  auto asking = dns::ask(std::move(server), std::move(query), kUpstreamProbeTimeout);
  const auto response = co_await std::move(asking);
  co_return response.has_value();
}

/// Only the daemon's workers speak TLS, so this query goes through them. Its name is in no cache.
boost::asio::awaitable<bool> is_forwarded(Endpoint listener, dns::Name zone) {
  co_await sleep_for(kTlsProbeDelay);
  if (listener.address.is_unspecified()) {
    listener.address = *IpAddress::parse(listener.address.is_v4() ? "127.0.0.1" : "::1");
  }
  auto query =
      dns::LoopProbe{}.make_query(zone.wire(), random_query_number(), random_query_number());
  auto asking = dns::ask(listener, std::move(query), kUpstreamProbeTimeout);
  const auto response = co_await std::move(asking);
  co_return response && (dns::at16(*response, 2) & dns::flag::kRcodeMask) != dns::rcode::kServFail;
}

std::vector<boost::asio::awaitable<bool>> make_probes(const dns::Name& zone,
                                                      const std::vector<dns::Upstream>& servers,
                                                      const std::vector<Endpoint>& listeners) {
  std::vector<boost::asio::awaitable<bool>> probes;
  for (const dns::Upstream& server : servers) {
    if (server.tls) continue;
    probes.push_back(responds(server, zone, dns::type::kNs));
    // A resolver without access to the internet may drop the first query, but not this one.
    probes.push_back(responds(server, *dns::Name::parse("localhost"), dns::type::kA));
  }
  if (std::ranges::any_of(servers, &dns::Upstream::tls)) {
    for (const Endpoint& listener : listeners) probes.push_back(is_forwarded(listener, zone));
  }
  return probes;
}

std::string describe_silence(const std::string& zone, const std::vector<dns::Upstream>& servers) {
  const auto to_text = [](const dns::Upstream& server) { return to_string(server); };
  return (zone == "." ? "External names" : "Names in " + zone) +
         " do not resolve because no upstream responds: " + join(servers, ", ", to_text) +
         "; check the servers, the firewall and " + (zone == "." ? "dns.upstreams" : "dns.zones");
}

}  // namespace

boost::asio::awaitable<std::string> probe_upstreams(dns::ServerOptions options,
                                                    std::vector<Endpoint> listeners) {
  options.zone_upstreams["."] = options.upstreams;
  for (const auto& [zone, servers] : options.zone_upstreams) {
    const auto name = dns::Name::parse(zone);
    if (!name || servers.empty()) continue;
    auto probing = any_succeeds(make_probes(*name, servers, listeners), kUpstreamProbeTimeout);
    const bool has_response = co_await std::move(probing);
    if (!has_response) co_return describe_silence(zone, servers);
  }
  co_return std::string{};
}

}  // namespace muster::daemon
