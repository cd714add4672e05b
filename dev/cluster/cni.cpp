#include "dev/cluster/cni.hpp"

#include <filesystem>

namespace muster::dev {

Said Cni::run(const char* command, const Node& node, const Container& container,
              std::size_t network) const {
  const std::string directory = node.root + "/muster-dev/state/network";
  const MesosNetwork& info = container.networks[network];
  const auto found = container.labels.find(info.name);
  const auto labels = found == container.labels.end() ? std::vector<Label>{} : found->second;
  return ask_tool({program_}, cni_input(info.name, directory, info.forwards, labels),
                  node.spaces.entry(),
                  {"CNI_COMMAND=" + std::string{command}, "CNI_CONTAINERID=" + container.id,
                   "CNI_NETNS=" + container.sandbox, "CNI_IFNAME=eth" + std::to_string(network),
                   "CNI_PATH=" + std::filesystem::path{program_}.parent_path().string(),
                   "PATH=/usr/sbin:/usr/bin:/sbin:/bin"});
}

Result<std::vector<CniResult>, std::string> Cni::add(const Node& node,
                                                     const Container& container) const {
  std::vector<CniResult> results(container.networks.size());
  // Mesos attaches all networks concurrently, so the plugin must not rely on eth0 being first.
  for (std::size_t i = results.size(); i-- > 0;) {
    results[i] = parse_cni_result(run("ADD", node, container, i).text);
    if (results[i].error.empty()) continue;
    if (i + 1 < results.size()) (void)remove(node, container);
    return results[i].error;
  }
  return results;
}

std::string Cni::remove(const Node& node, const Container& container) const {
  std::string error;
  for (std::size_t i = 0; i < container.networks.size(); ++i) {
    const Said output = run("DEL", node, container, i);
    if (output.status != 0) error = parse_cni_result(output.text).error;
  }
  return error;
}

}  // namespace muster::dev
