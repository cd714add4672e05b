#include <algorithm>
#include <chrono>
#include <system_error>
#include <unistd.h>

#include "base/io/process.hpp"
#include "base/io/rtnetlink.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/setup/docker.hpp"
#include "cli/setup/docker_engine.hpp"
#include "cli/setup/docker_files.hpp"
#include "cli/setup/network_docker.hpp"
#include "cli/setup/preflight.hpp"
#include "config/own_address.hpp"
#include "config/startup.hpp"
#include "host/docker_bridges.hpp"
#include "host/host_files.hpp"
#include "host/port_owner.hpp"

namespace muster::cli {
namespace {

using ServerList = std::vector<std::string>;
using PlanStep = Result<void, std::string>;

constexpr std::chrono::minutes kSystemctlTimeout{3};  // systemd allows 90 s each to stop and start
constexpr const char* kFragmentName = "docker.toml";
constexpr const char* kSyncTimer = "muster-docker.timer";
constexpr const char* kRestartDocker =
    "Restart Docker to apply its settings: systemctl restart docker\n"
    "That stops running containers, unless Docker has live-restore.\n";

/// The edits of one command, which are written together or not at all.
class SetupPlan {
 public:
  std::string read(const std::filesystem::path& path) const { return files_.read(resolve(path)); }
  bool exists(const std::filesystem::path& path) const { return files_.exists(resolve(path)); }

  /// Follows links, and keeps the permissions of `like`, which may contain credentials.
  void write(const std::filesystem::path& path, std::string text,
             const std::filesystem::path& like) {
    const unsigned mode = files_.state(resolve(like)).mode;
    files_.write(resolve(path), std::move(text), mode == 0 ? 0644 : mode);
  }
  void remove(const std::filesystem::path& path) { files_.remove(resolve(path)); }
  void describe(const std::filesystem::path& path, const std::string& change) {
    summary_ += path.string() + ": " + change + '\n';
  }

  /// Prints the changes, and then makes them.
  PlanStep apply(bool dry_run) const {
    const auto changes = files_.changes();
    if (!changes) return changes.error();
    print(summary_.empty() ? "no file needs a change\n" : summary_);
    return dry_run ? PlanStep{} : host::apply_changes(*changes);
  }

  bool has_changes() const { return !summary_.empty(); }

  bool restarts_muster = false;
  bool restarts_docker = false;

 private:
  std::filesystem::path resolve(const std::filesystem::path& path) const {
    return files_.follow_links(std::filesystem::absolute(path).relative_path());
  }

  host::HostFiles files_{"/"};
  std::string summary_;
};

/// Returns true if systemd runs the daemon with this file.
bool is_service_config(const std::filesystem::path& config_file) {
  std::error_code ignored;
  return std::filesystem::exists("/run/systemd/system", ignored) &&
         std::filesystem::equivalent(config_file, "/etc/muster/muster.toml", ignored);
}

bool run_systemctl(std::vector<std::string> command, bool dry_run) {
  command.insert(command.begin(), "systemctl");
  print((dry_run ? "would run: " : "running: ") + join(command, " ") + '\n');
  if (dry_run) return true;
  const auto output = run_program(command, {.timeout = kSystemctlTimeout, .capture_stderr = true});
  if (output && output->status == 0) return true;
  complain("the command failed: " +
           (output ? std::string{trim(output->text)} : output.error().message()));
  return false;
}

/// Applies the plan to the files and the services.
SetupResult carry_out(const SetupPlan& plan, const std::filesystem::path& config_file,
                      bool enables_timer, bool dry_run) {
  if (const auto done = plan.apply(dry_run); !done) return complain(done.error());
  SetupResult result{kGood, plan.has_changes()};
  result.restart_docker = plan.restarts_docker;
  if (!is_service_config(config_file)) {
    if (plan.restarts_muster && !dry_run) print("Restart muster to apply its configuration.\n");
    return result;
  }
  const auto timer = run_program({"systemctl", "is-enabled", "--quiet", kSyncTimer},
                                 {.timeout = kSystemctlTimeout});
  if ((timer && timer->status == 0) != enables_timer) result.changed = true;
  const bool restarted =
      !plan.restarts_muster || run_systemctl({"try-restart", "muster.service"}, dry_run);
  const char* const action = enables_timer ? "enable" : "disable";
  if (!run_systemctl({action, "--now", kSyncTimer}, dry_run) || !restarted) result.status = kFailed;
  return result;
}

/// Keeps a configured address that the host has on another interface than the default bridge.
/// Otherwise takes the address that the bridge will have after Docker's restart.
Result<IpAddress, std::string> choose_dns_address(const config::Config& config, std::string bridge,
                                                  const std::string& bip) {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  if (!socket) return "cannot read the interfaces: " + socket.error().message();
  if (bridge.empty()) bridge = host::kDefaultDockerBridge;
  std::optional<IpAddress> current;
  if (const auto link = rtnl::find_link(*socket, bridge); link && *link) {
    const auto addresses = rtnl::addresses(*socket, Family::v4, (*link)->index);
    if (addresses && !addresses->empty()) current = addresses->front().address;
  }
  const auto& configured = config.docker.dns_address;
  if (configured && configured != current && rtnl::is_local(*socket, *configured))
    return *configured;
  if (const auto next = IpAddress::parse(bip.substr(0, bip.find('/')))) return *next;
  if (current) return *current;
  return "Docker's default bridge (" + bridge +
         ") has no address; add a [docker] section with enabled = true, and with another address "
         "of this node as dns_address";
}

PlanStep check_dns_port(const config::Config& config, const IpAddress& address) {
  const Endpoint listener{address, *Port::from(53)};
  const std::string owner = host::port_owner({listener});
  if (owner.empty() || owner == host::port_owner({http_address(config)}, host::Transport::tcp)) {
    return {};  // it is free, or the daemon has it
  }
  return to_string(listener) + " is in use by " + owner + "; configure that server to leave " +
         address.to_string() + " free";
}

PlanStep plan_muster_config(const config::Config& config, const std::optional<IpAddress>& address,
                            SetupPlan& plan) {
  if (config.docker.enabled && config.docker.dns_address == address) return {};
  const std::string path = config::fragment_directory(config.source.name) / kFragmentName;
  const std::string settings =
      "enabled = true" + (address ? " and dns_address = \"" + address->to_string() + '"' : "");
  const std::string text = with_docker_section(without_docker_section(plan.read(path)), address);
  config::Config::Source source = config.source;
  std::erase_if(source.files, [&path](const auto& file) { return file.first == path; });
  source.files.emplace_back(path, text);
  std::sort(source.files.begin() + 1, source.files.end());
  try {
    const auto merged = config::parse_config(std::move(source)).docker;
    if (!merged.enabled || merged.dns_address != address) {
      return "another [docker] section overrides " + path + "; set " + settings + " there";
    }
  } catch (const config::ConfigError& error) {
    return "cannot add a [docker] section (" + std::string{error.what()} +
           "); if the file already has one, set " + settings + " there";
  }
  plan.write(path, text, path);
  plan.describe(path, "add a [docker] section with " + settings);
  if (!config.values.contains("lb.forward_accept") && !config.docker.enabled) {
    plan.describe(path,
                  "this enables lb.forward_accept, so the host's firewall will accept VIP and "
                  "overlay traffic");
  }
  plan.restarts_muster = true;
  return {};
}

/// Returns muster's address, and the servers of `previous` that also know the cluster, because musl
/// and the option `rotate` use every server. Another node's daemon is the default fallback.
ServerList choose_name_servers(const config::Config& config, const IpAddress& address,
                               const ServerList& previous) {
  std::optional<IpAddress> fallback;
  for (const network::NodeNetwork& network : saved_node_file(config).networks) {
    if (!fallback) fallback = network.second_name_server;
  }
  ServerList servers{address.to_string()};
  for (const std::string& text : previous) {
    const auto server = IpAddress::parse(text);
    if (!server || server == address || server == config.docker.dns_address) continue;
    if (server == fallback || resolves_cluster_names(*server)) servers.push_back(text);
  }
  if (servers.size() == 1 && fallback) servers.push_back(fallback->to_string());
  return servers;
}

/// Applies an edit to daemon.json, and to the record that plan_settings_removal() reads.
template <class Edit>
void plan_settings_edit(const DockerEngine& engine, Edit edit, const std::string& description,
                        SetupPlan& plan) {
  const std::filesystem::path& path = engine.settings_file;
  if (!plan.exists(engine.record_file()) && plan.exists(path)) {
    plan.write(engine.backup_file(), plan.read(path), path);
    plan.describe(engine.backup_file(), "save the current settings");
  }
  if (!plan.restarts_docker) plan.describe(engine.record_file(), "record the change");
  for (const auto& file : {engine.record_file(), path})
    plan.write(file, edit(plan.read(file)), path);
  plan.describe(path, description);
  plan.restarts_docker = true;
}

PlanStep plan_docker_dns(const config::Config& config, const DockerEngine& engine,
                         const DockerSettings& settings, const IpAddress& address,
                         SetupPlan& plan) {
  if (!engine.dns.empty()) {
    if (engine.dns.front() == address.to_string()) return {};
    return "dockerd runs with --dns, and would not start with \"dns\" in daemon.json as well; "
           "remove the option, or change it to `--dns " +
           address.to_string() + "`, and restart Docker";
  }
  const ServerList previous = settings.dns.value_or(ServerList{});
  const ServerList servers = choose_name_servers(config, address, previous);
  if (servers == previous) return {};
  plan_settings_edit(
      engine, [&servers](const std::string& text) { return with_docker_dns(text, servers); },
      "set \"dns\" to " + json_list(servers) +
          (previous.empty() ? ""
                            : " instead of " + json_list(previous) +
                                  "; add the private zones of removed servers to dns.zones"),
      plan);
  return {};
}

/// The proxy's connections come from the node, so network policy would allow all of its clients.
PlanStep plan_docker_proxy(const config::Config& config, const DockerEngine& engine,
                           const DockerSettings& settings, SetupPlan& plan) {
  if (engine.userland_proxy == false || settings.userland_proxy == false) return {};
  if (engine.userland_proxy) {
    std::string conflict =
        "dockerd runs with --userland-proxy, which bypasses network policy; remove the option, and "
        "restart Docker";
    if (config.policy.mode == "enforce") return conflict;
    // An audit blocks no connection, so the option must not stop the installation.
    print("warning: " + conflict + '\n');
    return {};
  }
  plan_settings_edit(
      engine, [](const std::string& text) { return with_docker_proxy(text, false); },
      "set \"userland-proxy\" to false, because the proxy bypasses network policy", plan);
  return {};
}

Result<DockerSettings, std::string> read_settings(const SetupPlan& plan,
                                                  const std::filesystem::path& path) {
  auto settings = parse_docker_settings(plan.read(path));
  if (!settings) return path.string() + ": " + settings.error() + "; fix the file";
  return settings;
}

/// An audit counts too, because it must see the callers that enforcement would deny. The
/// default `auto` does not, because most clusters never use policy, and the change has a price.
bool policy_covers_docker(const config::Config& config) {
  return config.policy.is_explicitly_on() &&
         std::ranges::any_of(config.networks.all, &ContainerNetwork::docker);
}

PlanStep plan_installation(const config::Config& config, const DockerEngine& engine,
                           SetupPlan& plan) {
  const auto settings = read_settings(plan, engine.settings_file);
  if (!settings) return settings.error();
  // The proxy is never turned on again here, because that would need a restart of Docker.
  PlanStep done = policy_covers_docker(config) ? plan_docker_proxy(config, engine, *settings, plan)
                                               : PlanStep{};
  if (!done) return done;
  if (!config.dns.enabled) return plan_muster_config(config, std::nullopt, plan);
  const auto address = choose_dns_address(
      config, engine.bridge.empty() ? settings->bridge : engine.bridge, settings->bip);
  if (!address) return address.error();
  done = check_dns_port(config, *address);
  if (done) done = plan_muster_config(config, *address, plan);
  return done ? plan_docker_dns(config, engine, *settings, *address, plan) : done;
}

/// Restores the keys that the installation set, and keeps all changes that were made since then.
PlanStep plan_settings_removal(const DockerEngine& engine, SetupPlan& plan) {
  const std::filesystem::path& path = engine.settings_file;
  if (!plan.exists(engine.record_file())) return {};
  const auto current = read_settings(plan, path);
  const auto original = read_settings(plan, engine.backup_file());
  const auto installed = read_settings(plan, engine.record_file());
  for (const auto* settings : {&current, &original, &installed}) {
    if (!*settings) return settings->error();
  }
  const auto install = [&installed](std::string text) {
    if (installed->userland_proxy) text = with_docker_proxy(text, false);
    return installed->dns ? with_docker_dns(text, installed->dns) : text;
  };
  const std::string backup = plan.read(engine.backup_file());
  std::string text = plan.read(path);
  const bool is_edited = text != install(backup);
  const DockerDns dns = dns_after_removal(original->dns, installed->dns, current->dns);
  if (installed->dns && dns != current->dns) {
    text = with_docker_dns(text, dns);
    plan.describe(path, dns ? "set \"dns\" to " + json_list(*dns) : std::string{"remove \"dns\""});
    plan.restarts_docker = true;
  }
  if (installed->userland_proxy && current->userland_proxy == false) {
    text = with_docker_proxy(text, original->userland_proxy);
    plan.describe(path, "restore \"userland-proxy\"");
    plan.restarts_docker = true;
  }
  if (!is_edited && !plan.exists(engine.backup_file())) {
    plan.remove(path);
  } else if (plan.restarts_docker) {
    plan.write(path, is_edited ? text : backup, path);
  }
  for (const std::filesystem::path& own : {engine.backup_file(), engine.record_file()}) {
    if (!plan.exists(own)) continue;
    plan.remove(own);
    plan.describe(own, "delete");
  }
  return {};
}

}  // namespace

SetupResult docker_install(const config::Config& config, bool dry_run) {
  const std::string failure = "cannot set up Docker: ";
  if (::geteuid() != 0) return complain(failure + "this command requires root");
  const auto engine = DockerEngine::find();
  if (!engine) return complain(failure + "dockerd is not running; start Docker first");
  SetupPlan plan;
  if (const auto done = plan_installation(config, *engine, plan); !done) {
    return complain(failure + done.error());
  }
  SetupResult result = carry_out(plan, config.source.name, true, dry_run);
  if (result.status != kGood) return result;
  const SetupResult networks = docker_sync(config, dry_run);
  result.status = networks.status;
  result.changed = result.changed || networks.changed;
  if (plan.restarts_docker && !dry_run) {
    std::error_code ignored;
    std::filesystem::last_write_time(engine->record_file(),
                                     std::filesystem::file_time_type::clock::now(), ignored);
    print(kRestartDocker);
  }
  if (dry_run) print("dry run: nothing was changed\n");
  return result;
}

SetupResult docker_remove(const std::filesystem::path& config_file, bool dry_run) {
  SetupPlan plan;
  const auto engine = DockerEngine::find();
  const bool lacks_settings = !engine && !plan.exists(DockerEngine{}.record_file());
  const auto done = plan_settings_removal(engine.value_or(DockerEngine{}), plan);
  if (!done) return complain("cannot restore Docker's settings: " + done.error());
  const std::filesystem::path fragment = config::fragment_directory(config_file) / kFragmentName;
  // Release 0.4.0 added the section to the main file.
  for (const std::filesystem::path& file : {config_file, fragment}) {
    const std::string text = plan.read(file);
    const std::string shorter = without_docker_section(text);
    if (shorter == text) continue;
    if (lacks_settings && text.contains("dns_address")) {
      return complain(
          "cannot find the settings that list muster as Docker's name server, because dockerd is "
          "not running; start Docker, or remove the [docker] section manually");
    }
    if (const auto error = config_edit_error(text, shorter, file); !error.empty()) {
      return complain("cannot remove the [docker] section, because muster would not start (" +
                      error + "); remove the section manually, and run this command again");
    }
    plan.write(file, shorter, file);
    if (shorter.empty() && file == fragment) plan.remove(file);
    plan.describe(file, "remove the [docker] section");
    plan.restarts_muster = true;
  }
  const SetupResult result = carry_out(plan, config_file, false, dry_run);
  if (result.status == kGood && plan.restarts_docker && !dry_run) print(kRestartDocker);
  if (dry_run) print("dry run: nothing was changed\n");
  return result;
}

}  // namespace muster::cli
