#include "cli/setup/network_install.hpp"

#include <algorithm>
#include <fstream>
#include <system_error>

#include <boost/json/serialize.hpp>

#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/setup/resolv.hpp"
#include "host/host_files.hpp"
#include "host/system_files.hpp"
#include "network/core/addresses.hpp"
#include "network/core/json_fields.hpp"
#include "network/core/node_file.hpp"

namespace muster::cli {
namespace {

namespace files = std::filesystem;

constexpr const char* kPluginType = "muster-cni";
constexpr const char* kSysctlFile = "etc/sysctl.d/60-muster-network.conf";
constexpr const char* kForward4 = "net/ipv4/ip_forward";
constexpr const char* kForward6 = "net/ipv6/conf/all/forwarding";

files::path under_root(const files::path& root, const files::path& path) {
  return root / path.relative_path();
}

std::string node_file_directory(const NetworkOptions& options) {
  return options.state / network::kStateSubdirectory;
}

/// Returns the text that network_install() writes for a network whose node.json is in `directory`.
std::string cni_file(const std::string& name, const std::string& directory) {
  const auto quote = [](boost::json::string_view text) { return boost::json::serialize(text); };
  std::string out = "{\"name\": " + quote(name) + ", \"type\": " + quote(kPluginType);
  if (directory != network::kDefaultDirectory) out += ", \"folder\": " + quote(directory);
  return out + "}\n";
}

/// A file that configures muster-cni in the form that Mesos reads, as opposed to a plugin list.
struct CniFile {
  files::path path;
  std::string name;
  std::string directory;
  boost::json::object content;
  bool is_generated = false;  // exactly as network_install() wrote it
};

std::optional<CniFile> read_cni_file(const files::path& path) {
  std::error_code ignored;
  if (!files::is_regular_file(path, ignored)) return std::nullopt;
  const std::string text = host::read_or_empty(path);
  const auto object = network::parse_object(text);
  if (!object) return std::nullopt;
  const auto string_at = [&object](std::string_view key, std::string_view fallback) {
    const boost::json::value* value = object->if_contains(key);
    const bool is_set = value != nullptr && value->is_string();
    return std::string{is_set ? std::string_view{value->get_string()} : fallback};
  };
  if (string_at("type", "") != kPluginType) return std::nullopt;
  CniFile file{path, string_at("name", ""), string_at("folder", network::kDefaultDirectory),
               *object};
  file.is_generated =
      path.filename() == file.name + ".json" && text == cni_file(file.name, file.directory);
  return file;
}

std::vector<CniFile> read_cni_files(const NetworkOptions& options) {
  std::vector<CniFile> all;
  std::error_code ignored;
  for (const auto& entry :
       files::directory_iterator{under_root(options.root, options.cni_directory), ignored}) {
    if (auto file = read_cni_file(entry.path())) all.push_back(*std::move(file));
  }
  std::ranges::sort(all, {}, &CniFile::path);
  return all;
}

/// Makes the planned changes, unless this is a dry run, and prints them.
SetupResult apply_plan(const NetworkOptions& options, const host::HostFiles& plan) {
  const auto changes = plan.changes();
  if (!changes) return complain(changes.error());
  if (!options.dry_run) {
    if (const auto done = host::apply_changes(*changes); !done) return complain(done.error());
  }
  print_file_changes(*changes, options.dry_run);
  return {kGood, !changes->empty()};
}

/// Plans a network's configuration. An operator's file for the network keeps its other keys.
int plan_cni_file(const NetworkOptions& options, const std::string& name, host::HostFiles& plan) {
  const std::string directory = node_file_directory(options);
  files::path path = under_root(options.root, options.cni_directory) / (name + ".json");
  std::string text = cni_file(name, directory);
  std::vector<CniFile> all = read_cni_files(options);
  if (const auto existing = std::ranges::find(all, name, &CniFile::name); existing != all.end()) {
    if (existing->directory == directory) return kGood;
    path = existing->path;
    existing->content["folder"] = directory;
    if (!existing->is_generated) text = boost::json::serialize(existing->content) + '\n';
  } else if (!host::read_or_empty(path).empty()) {
    return complain("cannot write " + path.string() +
                    ": the file exists and is not a valid muster-cni configuration for network " +
                    name + "; correct or delete it");
  }
  plan.write(path, text);
  return kGood;
}

/// Returns the plugin directory of this binary's package or build tree.
files::path find_plugins() {
  std::error_code ignored;
  const files::path own = files::read_symlink("/proc/self/exe", ignored).parent_path();
  for (const files::path& directory : {own.parent_path() / "libexec/cni", own}) {
    if (files::exists(directory / "muster-cni", ignored)) return directory;
  }
  return "/usr/libexec/cni";
}

/// Plans to remove the files that network_install() generated, except for the networks in `kept`.
host::HostFiles plan_removals(const NetworkOptions& options, const std::vector<std::string>& kept) {
  host::HostFiles plan{""};  // the paths include the root
  for (const CniFile& file : read_cni_files(options)) {
    if (std::ranges::find(kept, file.name) != kept.end()) continue;
    if (file.is_generated) {
      plan.remove(file.path);
    } else {
      print("kept " + file.path.string() +
            " because it was written or edited manually; delete it if you no longer need it\n");
    }
  }
  return plan;
}

/// Returns the interfaces that accept router advertisements. Enabling forwarding makes them stop,
/// unless `accept_ra` is 2.
std::vector<std::string> router_advertisement_interfaces(const files::path& root) {
  std::vector<std::string> names;
  std::error_code ignored;
  for (const auto& entry : files::directory_iterator{root / "proc/sys/net/ipv6/conf", ignored}) {
    const std::string name = entry.path().filename();
    const std::string value = host::read_or_empty(entry.path() / "accept_ra");
    const bool own = network::parse_container_interface(name) || name == "lo" || name == "all";
    if (!own && (value.starts_with('1') || value.starts_with('2'))) names.push_back(name);
  }
  std::sort(names.begin(), names.end());
  return names;
}

/// Changes the running kernel, and plans the file that repeats this at boot.
SetupResult enable_forwarding(const NetworkOptions& options, host::HostFiles& plan) {
  std::string text =
      "# Written by `muster network install`; `muster network remove` removes it.\n"
      "net.ipv4.ip_forward = 1\n";
  std::vector<std::pair<std::string, char>> sysctls{{kForward4, '1'}};
  if (options.v6) {
    for (const std::string& name : router_advertisement_interfaces(options.root)) {
      sysctls.emplace_back("net/ipv6/conf/" + name + "/accept_ra", '2');
      // The slash form allows dots in the interface name, as in eth0.5.
      text += "-net/ipv6/conf/" + name + "/accept_ra = 2\n";
    }
    text += "net.ipv6.conf.all.forwarding = 1\n";
    sysctls.emplace_back(kForward6, '1');
  }
  plan.write(options.root / kSysctlFile, text);
  bool changed = false;
  for (const auto& [name, value] : sysctls) {
    const files::path path = options.root / "proc/sys" / name;
    if (host::read_or_empty(path).starts_with(value)) continue;
    if (!options.dry_run && !(std::ofstream{path} << value << '\n' << std::flush)) {
      return complain("cannot enable IP forwarding; run this command as root");
    }
    print((options.dry_run ? "would set " : "set ") + name + " to " + value + '\n');
    changed = true;
  }
  return {kGood, changed};
}

std::size_t count_containers(const files::path& root) {
  std::error_code ignored;
  std::size_t count = 0;
  for (const auto& entry : files::directory_iterator{root / "sys/class/net", ignored}) {
    if (network::parse_container_interface(entry.path().filename().string())) ++count;
  }
  return count;
}

}  // namespace

SetupResult network_install(const NetworkOptions& options) {
  if (options.names.empty()) {
    return complain(
        "no overlay network is configured; add a section like [network.dcos] with a subnet to "
        "muster.toml",
        kUsage);
  }
  host::HostFiles plan = plan_removals(options, options.names);
  for (const std::string& name : options.names) {
    if (const int done = plan_cni_file(options, name, plan); done != kGood) return done;
  }
  const SetupResult kernel = enable_forwarding(options, plan);
  const SetupResult written = kernel.status == kGood ? apply_plan(options, plan) : kernel;
  if (written.status != kGood) return written;
  const files::path plugins = options.plugins.empty() ? find_plugins() : options.plugins;
  print(
      "Restart the Mesos agent with these options to use the networks:\n  "
      "--network_cni_config_dir=" +
      options.cni_directory.string() + "\n  --network_cni_plugins_dir=" + plugins.string() + '\n');
  return {kGood, kernel.changed || written.changed};
}

SetupResult network_remove(const NetworkOptions& options) {
  host::HostFiles plan = plan_removals(options, {});
  plan.remove(options.root / kSysctlFile);
  const SetupResult result = apply_plan(options, plan);
  if (result.status != kGood) return result;
  print("IP forwarding stays enabled until the next reboot, because other software may need it\n");
  if (const std::size_t count = count_containers(options.root); count > 0) {
    print("containers still attached to overlay networks on this node: " + std::to_string(count) +
          "; they stay connected\n");
  }
  print(
      "To remove the tunnel and its rules, delete the [network] sections from muster.toml and "
      "restart the daemon after the last container has exited.\n");
  return result;
}

}  // namespace muster::cli
