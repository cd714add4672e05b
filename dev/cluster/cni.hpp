#pragma once

#include <map>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "dev/cluster/node.hpp"
#include "dev/cluster/overlay_networks.hpp"

namespace muster::dev {

/// Runs muster-cni on a node, with the same environment and input as the Mesos agent.
class Cni {
 public:
  struct Container {
    std::string id;
    std::vector<MesosNetwork> networks;                // for eth0, eth1 and so on
    std::string sandbox;                               // path of its network namespace
    std::map<std::string, std::vector<Label>> labels;  // by network name
  };

  /// If `program` is empty, there is no plugin and therefore no overlay network.
  Cni(std::string program, const std::vector<App>& apps)
      : program_{std::move(program)},
        networks_{program_.empty() ? std::vector<std::string>{} : overlay_networks(apps)} {}

  const std::vector<std::string>& networks() const noexcept { return networks_; }
  bool attaches(const App& app) const { return runs_on_networks(app, networks_); }

  /// Returns the result for each network, or the plugin's message after detaching all networks.
  Result<std::vector<CniResult>, std::string> add(const Node& node,
                                                  const Container& container) const;
  /// Returns an error message, or an empty string on success.
  std::string remove(const Node& node, const Container& container) const;

 private:
  Said run(const char* command, const Node& node, const Container& container,
           std::size_t network) const;

  std::string program_;
  std::vector<std::string> networks_;
};

}  // namespace muster::dev
