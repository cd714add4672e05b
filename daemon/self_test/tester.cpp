#include "daemon/self_test/tester.hpp"

#include <cerrno>

#include "base/io/firewall/obstacle.hpp"

namespace muster::daemon::self_test {
namespace {

/// Returns the likely cause and the fix for a failed probe.
std::string explain_probe(Protocol protocol, const Endpoint& destination, const Endpoint& backend) {
  return firewall::ObstacleFinder{}
      .find({protocol, backend.address, destination, backend})
      .value_or("look for " + destination.address.to_string() +
                " in `nft list ruleset`, `iptables-legacy-save` and `ip route show table all`");
}

/// Returns the failure if a firewall blocks the probe's backend even without a VIP. That backend
/// has an ephemeral port on the node's own address, so real VIPs may still work.
std::optional<std::string> explain_blocked_backend(Protocol protocol, const Endpoint& backend) {
  const auto obstacle =
      firewall::ObstacleFinder{}.find({protocol, backend.address, backend, backend});
  if (!obstacle || !obstacle->starts_with("firewall chain")) return std::nullopt;
  return "VIPs cannot be tested, because the self-test's connections to this node's own address " +
         backend.address.to_string() + " fail: " + obstacle->substr(0, obstacle->find(';')) +
         "; accept loopback traffic in that chain, with a rule such as `iif lo accept`";
}

/// A probe that cannot run does not hide the failure of another.
Check check_vips(const Plan& plan) {
  Check result;
  for (const Plan::VipProbe& probe : plan.vip_probes) {
    const Vip& vip = probe.vip;
    const auto echoed = probe.backend->echo_through(vip.endpoint);
    if (echoed) continue;
    result = Check::skipped(echoed.error().message());
    if (is_shortage(echoed.error())) continue;
    if (auto failure = explain_blocked_backend(vip.protocol, probe.backend->endpoint())) {
      return Check::failure(*std::move(failure));
    }
    return Check::failure(
        std::string{vip.protocol == Protocol::tcp ? "TCP connections" : "UDP packets"} +
        " from this host to " + (vip.endpoint.address.is_v4() ? "IPv4" : "IPv6") +
        " VIPs fail: " + explain_probe(vip.protocol, vip.endpoint, probe.backend->endpoint()));
  }
  return result;
}

Check check_dns(const Plan::Dns& plan) {
  for (Endpoint server : plan.listeners) {
    if (server.address.is_unspecified()) {
      server.address = *IpAddress::parse(server.address.is_v4() ? "127.0.0.1" : "::1");
    }
    const auto answered = query_probe(plan.probe, server, plan.domain);
    if (answered) continue;
    // A wildcard listener has no loopback address if its family is disabled.
    if (is_shortage(answered.error()) || answered.error().value() == ENETUNREACH) {
      return Check::skipped(to_string(server) + ": " + answered.error().message());
    }
    return Check::failure("DNS queries to " + to_string(server) + " fail: " +
                          (answered.error().value() == EBADMSG
                               ? "another server responds; remove the NAT rule that redirects them"
                               : explain_probe(Protocol::udp, server, server)));
  }
  return {};
}

}  // namespace

Round run_checks(const Plan& plan) {
  Round round = plan.skipped;
  if (!plan.vip_probes.empty()) round[Path::host_vip] = check_vips(plan);
  if (plan.dns) round[Path::dns] = check_dns(*plan.dns);
  if (plan.ingress) round[Path::ingress] = check_ingress(*plan.ingress);
  return round;
}

}  // namespace muster::daemon::self_test
