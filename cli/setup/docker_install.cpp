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
#include "config/own_address.hpp"
#include "config/startup.hpp"
#include "host/docker_bridges.hpp"
#include "host/host_files.hpp"
#include "host/port_owner.hpp"
#include "host/upstreams.hpp"

namespace muster::cli {
namespace {

using ServerList = std::vector<std::string>;
using PlanStep = Result<void, std::string>;

constexpr const char* kSyncTimer = "muster-docker.timer";
constexpr const char* kRestartDocker =
    "Restart Docker to apply its DNS setting: systemctl restart docker\n"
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
  constexpr std::chrono::minutes kTimeout{3};  // systemd allows 90 s each to stop and to start
  command.insert(command.begin(), "systemctl");
  print((dry_run ? "would run: " : "running: ") + join(command, " ") + '\n');
  if (dry_run) return true;
  const auto output = run_program(command, {.timeout = kTimeout, .capture_stderr = true});
  if (output && output->status == 0) return true;
  complain("the command failed: " +
           (output ? std::string{trim(output->text)} : output.error().message()));
  return false;
}

/// Applies the plan to the files and the services. `timer_action` is `enable` or `disable`.
int carry_out(const SetupPlan& plan, const std::filesystem::path& config_file,
              const char* timer_action, bool dry_run) {
  if (const auto done = plan.apply(dry_run); !done) return complain(done.error());
  if (!is_service_config(config_file)) {
    if (plan.restarts_muster && !dry_run) print("Restart muster to apply its configuration.\n");
    return kGood;
  }
  const bool restarted =
      !plan.restarts_muster || run_systemctl({"try-restart", "muster.service"}, dry_run);
  return run_systemctl({timer_action, "--now", kSyncTimer}, dry_run) && restarted ? kGood : kFailed;
}

/// Keeps a configured address while the host has it, and otherwise takes the default bridge's.
Result<IpAddress, std::string> choose_dns_address(const config::Config& config,
                                                  std::string bridge) {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  if (!socket) return "cannot read the interfaces: " + socket.error().message();
  const auto& configured = config.docker.dns_address;
  if (configured && rtnl::is_local(*socket, *configured)) return *configured;
  if (bridge.empty()) bridge = host::kDefaultDockerBridge;
  if (const auto link = rtnl::find_link(*socket, bridge); link && *link) {
    const auto addresses = rtnl::addresses(*socket, Family::v4, (*link)->index);
    if (addresses && !addresses->empty()) return addresses->front().address;
  }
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
  const std::string& path = config.source.name;
  const std::string settings =
      "enabled = true" + (address ? " and dns_address = \"" + address->to_string() + '"' : "");
  const std::string text = with_docker_section(without_docker_section(plan.read(path)), address);
  try {
    (void)config::parse_config(text, path, config.source.overrides);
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

/// Returns the host's name servers that containers can use.
ServerList host_name_servers(const config::Config& config) {
  ServerList servers;
  for (const dns::Upstream& server : host::system_upstreams(config.dns.listen).servers) {
    const IpAddress& address = server.endpoint.address;
    if (address.is_v4() && !address.is_loopback()) servers.push_back(address.to_string());
  }
  return servers;
}

/// Puts `address` first, in place of the address of an earlier installation.
ServerList with_first_server(ServerList servers, const std::string& address,
                             const std::string& earlier) {
  std::erase(servers, address);
  std::erase(servers, earlier);
  servers.insert(servers.begin(), address);
  return servers;
}

/// Saves the state that plan_dns_removal() needs. A repeated installation records only the new
/// address, so that the operator's edits of the list remain recognizable.
void plan_records(const DockerEngine& engine, ServerList servers, SetupPlan& plan) {
  const std::filesystem::path& path = engine.settings_file;
  const auto record = parse_docker_settings(plan.read(engine.record_file()));
  if (record && record->dns && !record->dns->empty()) {
    servers = with_first_server(*record->dns, servers.front(), record->dns->front());
  } else if (plan.exists(path)) {
    plan.write(engine.backup_file(), plan.read(path), path);
    plan.describe(engine.backup_file(), "save the current settings");
  }
  plan.write(engine.record_file(), with_docker_dns("", servers), path);
  plan.describe(engine.record_file(), "record the change");
}

/// muster comes first. The other servers resolve external names while the daemon is stopped.
PlanStep plan_docker_dns(const config::Config& config, const DockerEngine& engine,
                         const DockerSettings& settings, const std::string& address,
                         SetupPlan& plan) {
  if (!engine.dns.empty()) {
    if (engine.dns.front() == address) return {};
    return "dockerd runs with --dns, and would not start with \"dns\" in daemon.json as well; "
           "remove the option, or put `--dns " +
           address + "` first, and restart Docker";
  }
  const ServerList previous = settings.dns.value_or(ServerList{});
  if (!previous.empty() && previous.front() == address) return {};
  const ServerList of_host = host_name_servers(config);
  const auto& earlier = config.docker.dns_address;
  const ServerList servers = with_first_server(previous.empty() ? of_host : previous, address,
                                               earlier ? earlier->to_string() : address);
  const std::filesystem::path& path = engine.settings_file;
  plan_records(engine, servers, plan);
  plan.write(path, with_docker_dns(plan.read(path), servers), path);
  plan.describe(path, "set \"dns\" to " + json_list(servers) +
                          (previous.empty() ? "" : " instead of " + json_list(previous)));
  if (servers.size() > 1 && std::ranges::count(of_host, servers[1]) == 0) {
    plan.describe(path, "note: containers will use muster's upstreams instead of " + servers[1] +
                            "; add that server's private zones to dns.zones");
  }
  plan.restarts_docker = true;
  return {};
}

Result<DockerSettings, std::string> read_settings(const SetupPlan& plan,
                                                  const std::filesystem::path& path) {
  auto settings = parse_docker_settings(plan.read(path));
  if (!settings) return path.string() + ": " + settings.error() + "; fix the file";
  return settings;
}

PlanStep plan_installation(const config::Config& config, const DockerEngine& engine,
                           SetupPlan& plan) {
  if (!config.dns.enabled) return plan_muster_config(config, std::nullopt, plan);
  const auto settings = read_settings(plan, engine.settings_file);
  if (!settings) return settings.error();
  const auto address =
      choose_dns_address(config, engine.bridge.empty() ? settings->bridge : engine.bridge);
  if (!address) return address.error();
  PlanStep done = check_dns_port(config, *address);
  if (done) done = plan_muster_config(config, *address, plan);
  return done ? plan_docker_dns(config, engine, *settings, address->to_string(), plan) : done;
}

/// Removes muster from the key `dns`, and keeps all changes that were made since the installation.
PlanStep plan_dns_removal(const DockerEngine& engine, SetupPlan& plan) {
  const std::filesystem::path& path = engine.settings_file;
  if (!plan.exists(engine.record_file())) return {};
  const auto current = read_settings(plan, path);
  const auto original = read_settings(plan, engine.backup_file());
  const auto installed = read_settings(plan, engine.record_file());
  for (const auto* settings : {&current, &original, &installed}) {
    if (!*settings) return settings->error();
  }
  const std::string text = plan.read(path);
  const std::string backup = plan.read(engine.backup_file());
  const DockerDns dns = dns_after_removal(original->dns, installed->dns, current->dns);
  if (with_docker_dns(backup, installed->dns) != text) {
    if (dns != current->dns) plan.write(path, with_docker_dns(text, dns), path);
  } else if (plan.exists(engine.backup_file())) {
    plan.write(path, backup, path);
  } else {
    plan.remove(path);
  }
  if (dns != current->dns) {
    plan.describe(path, dns ? "set \"dns\" to " + json_list(*dns) : std::string{"remove \"dns\""});
    plan.restarts_docker = true;
  }
  for (const std::filesystem::path& own : {engine.backup_file(), engine.record_file()}) {
    if (!plan.exists(own)) continue;
    plan.remove(own);
    plan.describe(own, "delete");
  }
  return {};
}

}  // namespace

int docker_install(const config::Config& config, bool dry_run) {
  const std::string failure = "cannot set up Docker: ";
  if (::geteuid() != 0) return complain(failure + "this command requires root");
  const auto engine = DockerEngine::find();
  if (!engine) return complain(failure + "dockerd is not running; start Docker first");
  SetupPlan plan;
  if (const auto done = plan_installation(config, *engine, plan); !done) {
    return complain(failure + done.error());
  }
  const int status = carry_out(plan, config.source.name, "enable", dry_run);
  if (status != kGood) return status;
  const int networks = docker_sync(config, dry_run);
  if (plan.restarts_docker && !dry_run) {
    std::error_code ignored;
    std::filesystem::last_write_time(engine->record_file(),
                                     std::filesystem::file_time_type::clock::now(), ignored);
    print(kRestartDocker);
  }
  if (dry_run) print("dry run: nothing was changed\n");
  return networks;
}

int docker_remove(const std::filesystem::path& config_file, bool dry_run) {
  SetupPlan plan;
  const auto done = plan_dns_removal(DockerEngine::find().value_or(DockerEngine{}), plan);
  if (!done) return complain("cannot restore Docker's settings: " + done.error());
  const std::string text = plan.read(config_file);
  if (std::string shorter = without_docker_section(text); shorter != text) {
    if (const auto error = config_edit_error(text, shorter, config_file); !error.empty()) {
      return complain("cannot remove the [docker] section, because muster would not start (" +
                      error + "); remove the section manually, and run this command again");
    }
    plan.write(config_file, std::move(shorter), config_file);
    plan.describe(config_file, "remove the [docker] section");
    plan.restarts_muster = true;
  }
  const int status = carry_out(plan, config_file, "disable", dry_run);
  if (status == kGood && plan.restarts_docker && !dry_run) print(kRestartDocker);
  if (dry_run) print("dry run: nothing was changed\n");
  return status;
}

}  // namespace muster::cli
