#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "dev/apps/app.hpp"
#include "dev/mesos/master_model.hpp"

/// Overlay networks in a development cluster: their configuration, and the messages between the
/// Mesos agent and the CNI plugin.
namespace muster::dev {

/// Returns the first four valid network names that apps of the Mesos containerizer use. Containers
/// on other networks use their node's bridge.
std::vector<std::string> overlay_networks(const std::vector<App>& apps);

/// Returns true if the containers of `app` run on these overlay networks.
bool runs_on_networks(const App& app, const std::vector<std::string>& networks);

/// Returns true if Marathon itself checks the health of an app on one of these networks.
bool has_marathon_checks(const std::vector<App>& apps, const std::vector<std::string>& networks);

/// Returns a `[network.NAME]` section for each network. `allow_marathon` lets Marathon, which does
/// not run on a node, connect to containers.
std::string network_sections(const std::vector<std::string>& networks, bool ipv6,
                             bool allow_marathon = false);

/// Returns the plugin's standard input. `directory` contains the node's node.json.
std::string cni_input(const std::string& network, const std::string& directory,
                      const std::vector<PortForward>& forwards,
                      const std::vector<Label>& labels = {});

/// The `dns` section of a plugin's result.
struct CniDns {
  std::vector<std::string> nameservers;
  std::string domain;
  std::vector<std::string> search;
  std::vector<std::string> options;
};

/// The plugin's result or error.
struct CniResult {
  std::string v4;
  std::string v6;     // includes the prefix length, as in Mesos; empty without IPv6
  std::string error;  // empty on success
  CniDns dns;
};
CniResult parse_cni_result(std::string_view text);

/// Builds a container's resolv.conf as Mesos does, by concatenating the settings of all networks.
/// Returns an empty string if there is no name server; the container then uses the node's file.
std::string container_resolv_conf(const std::vector<CniResult>& results);

}  // namespace muster::dev
