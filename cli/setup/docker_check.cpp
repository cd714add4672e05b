#include <algorithm>
#include <net/if.h>

#include "base/io/firewall/reader.hpp"
#include "base/io/rtnetlink.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/setup/docker.hpp"
#include "cli/setup/docker_engine.hpp"
#include "cli/setup/docker_files.hpp"
#include "cli/setup/network_docker.hpp"
#include "cli/setup/preflight.hpp"
#include "cli/table.hpp"
#include "dns/core/query.hpp"
#include "dns/core/text.hpp"
#include "host/docker_bridges.hpp"
#include "host/host_files.hpp"
#include "host/resolver_text.hpp"

namespace muster::cli {
namespace {

using DockerFindings = std::vector<PreflightResult>;
using Severity = PreflightResult::Level;

constexpr const char* kInstallCommand = "sudo muster docker install";

std::string read_host_file(const std::filesystem::path& path) {
  return host::HostFiles{"/"}.read(path.relative_path());
}

/// Returns the servers that a container can use, because Docker removes loopback addresses.
std::vector<IpAddress> usable_servers(const std::vector<std::string>& listed) {
  std::vector<IpAddress> servers;
  for (const std::string& text : listed) {
    const auto address = IpAddress::parse(text);
    if (address && !address->is_loopback()) servers.push_back(*address);
  }
  return servers;
}

std::vector<IpAddress> read_name_servers(const std::filesystem::path& resolv_conf) {
  return usable_servers(host::name_server_addresses(read_host_file(resolv_conf)));
}

bool is_local_address(const IpAddress& address) {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  return socket && rtnl::is_local(*socket, address);
}

/// A container keeps the name servers with which it started.
void check_running_containers(const std::vector<IpAddress>& servers, DockerFindings& found) {
  const auto ids = run_docker({"ps", "--quiet", "--filter", "network=bridge"});
  if (!ids || ids->empty()) return;
  std::vector<std::string> command{"inspect", "--format", "{{.Name}} {{.ResolvConfPath}}"};
  for (const std::string_view id : split(*ids)) command.emplace_back(id);
  const auto lines = run_docker(command);
  if (!lines) return;  // a container has just exited
  std::vector<std::string> names;
  for (const std::string_view line : split(*lines, "\n")) {
    const std::size_t space = line.find(' ');
    if (space == std::string_view::npos || read_name_servers(line.substr(space + 1)) == servers) {
      continue;
    }
    names.push_back(printable(std::string{trim(line.substr(0, space), "/")}));
  }
  if (names.empty()) return;
  found.push_back({Severity::advice,
                   "running containers use other name servers: " + some_of(names, 3),
                   "restart these containers, without a --dns option"});
}

void check_container_dns(const config::Config& config, const DockerEngine& engine,
                         const DockerSettings& settings, DockerFindings& found) {
  const auto listed = engine.dns.empty() ? settings.dns.value_or(engine.dns) : engine.dns;
  const auto servers =
      listed.empty() ? read_name_servers("/etc/resolv.conf") : usable_servers(listed);
  const auto server = servers.empty() ? std::nullopt : std::optional{servers.front()};
  const Severity level = config.docker.enabled ? Severity::missing : Severity::advice;
  const std::string failure = "containers on the default bridge cannot resolve cluster names: ";
  if (!server || !is_local_address(*server)) {
    found.push_back(
        {level, failure + "Docker does not give them muster's DNS server", kInstallCommand});
  } else if (!resolves_cluster_names(*server)) {
    found.push_back(
        {level, failure + "muster does not respond on " + server->to_string(),
         config.docker.dns_address == server ? "sudo systemctl restart muster" : kInstallCommand});
  } else if (host::is_docker_restart_pending(engine.record_file())) {
    found.push_back({level, "Docker has not been restarted since the installation",
                     "sudo systemctl restart docker"});
  } else if (const auto other =
                 std::find_if_not(servers.begin() + 1, servers.end(), resolves_cluster_names);
             other != servers.end()) {
    found.push_back(
        {Severity::advice,
         "cluster names can fail in containers with musl or the option rotate: their name server " +
             other->to_string() + " does not resolve them",
         engine.dns.empty() ? kInstallCommand : "remove it from dockerd's --dns"});
  } else {
    found.push_back({Severity::good, "containers resolve cluster names at " + server->to_string()});
    check_running_containers(servers, found);
  }
}

void check_container_vips(const config::Config& config, bool has_proxy, DockerFindings& found) {
  if (!config.docker.enabled) {
    found.push_back({Severity::advice,
                     config.lb.forward_accept
                         ? "a container may not reach itself through its VIP"
                         : "VIP connections fail between Docker networks on this node, and may "
                           "fail from a container to itself",
                     kInstallCommand});
  } else if (!config.lb.forward_accept) {
    found.push_back({Severity::advice,
                     "lb.forward_accept is false, so VIP connections between Docker networks need "
                     "a firewall rule",
                     "remove lb.forward_accept from the configuration, and restart muster"});
  }
  if (has_proxy || !firewall::has_legacy_nat()) return;
  found.push_back({Severity::advice,
                   "muster cannot read published ports from iptables-legacy, and Docker has no "
                   "userland proxy: local clients hang on a backend whose port mapping Mesos does "
                   "not report",
                   "switch to iptables-nft; without network policy, you can instead enable "
                   "Docker's userland-proxy"});
}

}  // namespace

bool resolves_cluster_names(const IpAddress& server) {
  const auto name = dns::Name::parse("ready.spartan");  // always 127.0.0.1, and only muster has it
  const auto reply = ask_dns({server, *Port::from(53)}, dns::make_query(*name, dns::type::kA, {}));
  return reply && dns::reply_text(*reply).contains("127.0.0.1\n");
}

std::vector<PreflightResult> check_docker(const config::Config& config) {
  const auto engine = DockerEngine::find();
  if (!engine) {
    if (!config.docker.enabled && ::if_nametoindex(host::kDefaultDockerBridge) == 0) return {};
    return {{Severity::advice, "cannot check Docker: it is stopped, or this user is not root",
             "start Docker, and run this command as root"}};
  }
  const auto settings = parse_docker_settings(read_host_file(engine->settings_file));
  if (!settings) {
    return {{Severity::advice, engine->settings_file.string() + ": " + settings.error(),
             "fix the file, because Docker or `muster docker install` will reject it"}};
  }
  DockerFindings found;
  if (config.dns.enabled) check_container_dns(config, *engine, *settings, found);
  const bool has_proxy = engine->userland_proxy != false && settings->userland_proxy != false;
  if (config.lb.enabled) check_container_vips(config, has_proxy, found);
  if (const auto problems = query_agent_problems(config, {})) {
    add_findings(Severity::advice, *problems, found);
  }
  const host::DockerExpectations expected{.dns_address = config.docker.dns_address,
                                          .has_vips = config.lb.enabled,
                                          .masqueraded = config.lb.outside};
  add_findings(Severity::missing, host::find_docker_problems(expected), found);
  add_findings(Severity::advice, host::predict_docker_problems(expected), found);
  for (PreflightResult& finding : check_docker_networks(config))
    found.push_back(std::move(finding));
  return found;
}

}  // namespace muster::cli
