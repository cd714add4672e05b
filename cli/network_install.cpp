#include "cli/network_install.hpp"

#include <algorithm>
#include <fstream>
#include <system_error>

#include "base/json_text.hpp"
#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/system_files.hpp"
#include "network/core/addresses.hpp"
#include "network/core/node_file.hpp"

namespace muster::cli {
namespace {

namespace files = std::filesystem;

constexpr std::string_view kType = R"("type": "muster-cni")";
constexpr const char* kSysctlFile = "etc/sysctl.d/60-muster-network.conf";
constexpr const char* kForward4 = "net/ipv4/ip_forward";
constexpr const char* kForward6 = "net/ipv6/conf/all/forwarding";

files::path under_root(const files::path& root, const files::path& path) {
  return root / path.relative_path();
}

std::string cni_file(const NetworkOptions& options, const std::string& name) {
  std::string out = "{\"name\": ";
  append_json_string(out, name);
  out.append(", ").append(kType);
  const std::string folder = options.state / network::kFolder;
  if (folder != network::kDefaultFolder) {
    out += ", \"folder\": ";
    append_json_string(out, folder);
  }
  return out + "}\n";
}

/// Returns the plugin directory of this binary's package or build tree.
files::path find_plugins() {
  std::error_code ignored;
  const files::path own = files::read_symlink("/proc/self/exe", ignored).parent_path();
  for (const files::path& folder : {own.parent_path() / "libexec/cni", own}) {
    if (files::exists(folder / "muster-cni", ignored)) return folder;
  }
  return "/usr/libexec/cni";
}

/// Removes muster's CNI configuration files, except for the networks in `kept`.
int remove_files(const NetworkOptions& options, const std::vector<std::string>& kept) {
  std::error_code error;
  for (const auto& entry :
       files::directory_iterator{under_root(options.root, options.folder), error}) {
    const bool ours = read_text_file(entry.path()).value_or("").find(kType) != std::string::npos;
    const bool keep = std::find(kept.begin(), kept.end(), entry.path().stem()) != kept.end();
    if (!ours || keep) continue;
    if (!files::remove(entry.path(), error)) {
      return complain("cannot remove " + entry.path().string() + ": " + error.message());
    }
    print("removed " + entry.path().string() + '\n');
  }
  return kGood;
}

/// Returns the interfaces that accept router advertisements. Enabling forwarding makes them stop,
/// unless `accept_ra` is 2.
std::vector<std::string> router_advertisement_interfaces(const files::path& root) {
  std::vector<std::string> names;
  std::error_code ignored;
  for (const auto& entry : files::directory_iterator{root / "proc/sys/net/ipv6/conf", ignored}) {
    const std::string name = entry.path().filename();
    const std::string value = read_text_file(entry.path() / "accept_ra").value_or("");
    const bool own = network::address_behind(name) || name == "lo" || name == "all";
    if (!own && (value.starts_with('1') || value.starts_with('2'))) names.push_back(name);
  }
  std::sort(names.begin(), names.end());
  return names;
}

bool write_sysctl(const files::path& root, const std::string& name, const char* value) {
  std::ofstream out{root / "proc/sys" / name};
  out << value << '\n';
  out.close();
  return !out.fail();
}

int enable_forwarding(const NetworkOptions& options) {
  std::string text =
      "# Written by `muster network install`; `muster network remove` removes it.\n"
      "net.ipv4.ip_forward = 1\n";
  bool done = write_sysctl(options.root, kForward4, "1");
  if (options.v6) {
    for (const std::string& name : router_advertisement_interfaces(options.root)) {
      done = write_sysctl(options.root, "net/ipv6/conf/" + name + "/accept_ra", "2") && done;
      // The slash form allows dots in the interface name, as in eth0.5.
      text += "-net/ipv6/conf/" + name + "/accept_ra = 2\n";
    }
    text += "net.ipv6.conf.all.forwarding = 1\n";
    done = write_sysctl(options.root, kForward6, "1") && done;
  }
  if (!done) return complain("cannot enable IP forwarding; run this command as root");
  const files::path path = options.root / kSysctlFile;
  if (read_text_file(path) == text) return kGood;
  if (!place_text_file(path, text)) return not_written(path);
  print("wrote " + path.string() + ": IP forwarding is enabled and persists across reboots\n");
  return kGood;
}

std::size_t count_containers(const files::path& root) {
  std::error_code ignored;
  std::size_t count = 0;
  for (const auto& entry : files::directory_iterator{root / "sys/class/net", ignored}) {
    if (network::address_behind(entry.path().filename().string())) ++count;
  }
  return count;
}

}  // namespace

int network_install(const NetworkOptions& options) {
  if (options.names.empty()) {
    return complain(
        "no overlay network is configured; add a section like [network.dcos] with a subnet to "
        "muster.toml",
        kUsage);
  }
  if (const int done = remove_files(options, options.names); done != kGood) return done;
  for (const std::string& name : options.names) {
    const files::path path = under_root(options.root, options.folder) / (name + ".json");
    const std::string text = cni_file(options, name);
    if (read_text_file(path) == text) continue;
    if (!place_text_file(path, text)) return not_written(path);
    print("wrote " + path.string() + '\n');
  }
  if (const int done = enable_forwarding(options); done != kGood) return done;
  const files::path plugins = options.plugins.empty() ? find_plugins() : options.plugins;
  print(
      "Restart the Mesos agent with these options to use the networks:\n  "
      "--network_cni_config_dir=" +
      options.folder.string() + "\n  --network_cni_plugins_dir=" + plugins.string() + '\n');
  return kGood;
}

std::vector<std::string> network_gaps(const NetworkOptions& options) {
  std::vector<std::string> gaps;
  const auto is_off = [&options](const char* name) {
    return read_text_file(options.root / "proc/sys" / name).value_or("1").starts_with('0');
  };
  if (is_off(kForward4) || (options.v6 && is_off(kForward6))) {
    gaps.emplace_back("IP forwarding is disabled, so containers on this node are unreachable");
  }
  const files::path folder = under_root(options.root, options.folder);
  std::error_code ignored;
  if (!files::is_directory(folder, ignored)) {
    gaps.push_back("the CNI configuration directory " + options.folder.string() +
                   " does not exist (ignore this if the Mesos agent uses another directory)");
    return gaps;
  }
  for (const std::string& name : options.names) {
    if (read_text_file(folder / (name + ".json")) == cni_file(options, name)) continue;
    gaps.push_back("no current CNI configuration for network " + name + " in " +
                   options.folder.string() +
                   " (ignore this if the Mesos agent uses another directory)");
  }
  return gaps;
}

int network_remove(const NetworkOptions& options) {
  if (const int done = remove_files(options, {}); done != kGood) return done;
  std::error_code error;
  const files::path path = options.root / kSysctlFile;
  if (files::remove(path, error)) {
    print("removed " + path.string() +
          ": IP forwarding stays enabled until the next reboot, because other software may need "
          "it\n");
  } else if (error) {
    return complain("cannot remove " + path.string() + ": " + error.message());
  }
  if (const std::size_t count = count_containers(options.root); count > 0) {
    print("containers still attached to overlay networks on this node: " + std::to_string(count) +
          "; they stay connected\n");
  }
  print(
      "To remove the tunnel and its rules, delete the [network] sections from muster.toml and "
      "restart the daemon after the last container has exited.\n");
  return kGood;
}

}  // namespace muster::cli
