#include "dev/cni.hpp"

#include <filesystem>

namespace muster::dev {

Said Cni::run(const char* command, const Node& node, const Container& container) const {
  const std::string folder = node.root + "/muster-dev/state/network";
  return ask_tool({program_}, cni_input(container.network, folder, container.forwards),
                  node.spaces.entry(),
                  {"CNI_COMMAND=" + std::string{command}, "CNI_CONTAINERID=" + container.id,
                   "CNI_NETNS=" + container.sandbox, "CNI_IFNAME=eth0",
                   "CNI_PATH=" + std::filesystem::path{program_}.parent_path().string(),
                   "PATH=/usr/sbin:/usr/bin:/sbin:/bin"});
}

CniAnswer Cni::add(const Node& node, const Container& container) const {
  const Said output = run("ADD", node, container);
  return read_cni_answer(output.text);
}

std::string Cni::remove(const Node& node, const Container& container) const {
  const Said output = run("DEL", node, container);
  return output.status == 0 ? std::string{} : read_cni_answer(output.text).error;
}

}  // namespace muster::dev
