#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "dev/app.hpp"
#include "dev/master_model.hpp"

/// Overlay networks in a development cluster: their configuration, and the messages between the
/// Mesos agent and the CNI plugin.
namespace muster::dev {

/// Returns the first four valid network names that apps of the Mesos containerizer use. Containers
/// on other networks use their node's bridge.
std::vector<std::string> own_networks(const std::vector<App>& apps);

/// Returns true if the containers of `app` run on these overlay networks.
bool is_in(const App& app, const std::vector<std::string>& networks);

/// Returns a `[network.NAME]` section for each network.
std::string network_sections(const std::vector<std::string>& networks, bool ipv6);

/// Returns the plugin's standard input. `folder` is the directory of the node's node.json.
std::string cni_input(const std::string& network, const std::string& folder,
                      const std::vector<PortForward>& forwards);

/// The plugin's result or error.
struct CniAnswer {
  std::string v4;
  std::string v6;     // with its prefix length, as Mesos keeps it; empty: none
  std::string error;  // empty on success
};
CniAnswer read_cni_answer(std::string_view text);

}  // namespace muster::dev
