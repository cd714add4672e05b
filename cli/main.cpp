#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <exception>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <set>
#include <stdexcept>
#include <string>
#include <unistd.h>
#include <utility>
#include <vector>

#include "api/reports.hpp"
#include "base/io/unique_fd.hpp"
#include "cli/agent.hpp"
#include "cli/ask.hpp"
#include "cli/command_line.hpp"
#include "cli/commands.hpp"
#include "cli/migrate/compare.hpp"
#include "cli/migrate/import.hpp"
#include "cli/migrate/import_marathon_lb.hpp"
#include "cli/setup/config_reference.hpp"
#include "cli/setup/debug.hpp"
#include "cli/setup/docker.hpp"
#include "cli/setup/keys.hpp"
#include "cli/setup/network_docker.hpp"
#include "cli/setup/network_install.hpp"
#include "cli/setup/preflight.hpp"
#include "cli/setup/resolv.hpp"
#include "cli/show/policy.hpp"
#include "cli/trace/probe.hpp"
#include "cli/trace/trace_policy.hpp"
#include "config/config.hpp"
#include "config/own_address.hpp"
#include "config/startup.hpp"
#include "dns/io/fallback_table.hpp"
#include "host/namespace_directories.hpp"
#include "host/only_one.hpp"
#include "lb/io/balancer.hpp"
#include "lb/io/driver_choice.hpp"
#include "lb/io/nft/driver.hpp"
#include "lb/io/relay/relay.hpp"
#include "network/io/bgp/vip_lease.hpp"
#include "network/io/overlay/removal.hpp"

namespace {

using namespace muster;

cli::SetupResult cleanup(const std::string& config_file, const std::vector<std::string>& set) {
  if (!host::OnlyOne::acquire()) {
    return cli::complain(
        "cannot clean up: the daemon is running and would restore its rules; stop it first "
        "(systemctl stop muster)");
  }
  const config::Config config = config::config_or_defaults(config_file, set);
  std::vector<std::string> folders = config.lb.namespace_folders;
  const std::vector<std::string> former =
      host::former_namespace_directories(config.state.directory, folders);
  folders.insert(folders.end(), former.begin(), former.end());
  bool had_lease = false;
  // Routers must stop sending VIP traffic before the rules disappear. A remaining lease expires.
  for (const Family family : {Family::v4, Family::v6}) {
    if (const auto revoked = network::revoke_vip_lease(family); revoked && *revoked > 0) {
      had_lease = true;
      std::printf("removed address %s, which made BIRD announce VIPs\n",
                  network::vip_lease_address(family).to_string().c_str());
    }
  }
  auto removed = lb::cleanup("muster", folders, config.lb.namespace_helper, config.lb.ipset_helper);
  if (!removed) {
    std::fprintf(stderr, "muster: cannot clean up: %s; this command requires root\n",
                 removed.error().message().c_str());
    return 1;
  }
  const auto relay = lb::relay::remove_from_kernel();
  if (!relay) return cli::complain("cannot remove direct return: " + relay.error().message());
  removed->insert(removed->end(), relay->begin(), relay->end());
  const auto dns_table = dns::remove_dns_tables();
  if (!dns_table) {
    return cli::complain("cannot remove the nftables table muster_dns: " +
                         dns_table.error().message());
  }
  if (*dns_table > 0) removed->emplace_back("nftables table muster_dns");
  host::forget_namespace_directories(config.state.directory);
  const auto networks = network::remove_from_kernel();
  for (const std::string& what : *removed) std::printf("removed %s\n", what.c_str());
  if (!networks) {
    std::fprintf(stderr, "muster: cannot remove the overlay networks: %s\n",
                 networks.error().message().c_str());
    return 1;
  }
  for (const std::string& what : networks->removed) std::printf("removed %s\n", what.c_str());
  const bool changed = had_lease || !removed->empty() || !networks->removed.empty();
  if (!networks->users.empty()) {
    std::printf(
        "kept the overlay networks because containers still use them (%s); run this command again "
        "after they exit\n",
        network::abbreviated_list(networks->users).c_str());
  } else if (!changed) {
    std::printf("nothing to remove\n");
  }
  return {0, changed};
}

// What the kernel holds for `vip`, read through the `name`d driver: the one the daemon writes with.
cli::KernelView look_into_kernel(const Vip& vip, const std::string& name,
                                 const config::Config::Lb& given) {
  const lb::DriverConfig config = config::driver_config(given);
  cli::KernelView view;
  // The bpf driver keeps the same tables as the nft driver.
  const auto opened = name == "nft" || name == "bpf"
                          ? lb::open_nft_driver(config, nullptr, vip)
                          : lb::open_driver(name, config, given.ipset_helper);
  if (!opened) {
    view.problem = "cannot read the kernel state: " + opened.error().code.message();
    return view;
  }
  const auto state = opened->reader->read();
  if (!state) {
    view.problem = "cannot read the kernel state: " + state.error().message();
    return view;
  }
  const auto found = state->vips.find(vip);
  if (found == state->vips.end()) return view;
  view.balanced = found->second.selector.has_value();
  std::set<Endpoint> backends;
  for (const auto& slot : found->second.slots) {
    if (slot) backends.insert(*slot);
  }
  view.backends.assign(backends.begin(), backends.end());
  return view;
}

using cli::command_line::Arguments;
using Run = std::function<int(Arguments&)>;

// Thrown for arguments that CLI11 takes and we do not.
class UsageError : public std::runtime_error {
 public:
  using std::runtime_error::runtime_error;
};

Endpoint endpoint_of(const char* option, const std::string& text, const std::string& example) {
  // A host without a port gets the example's, which is the default.
  const std::string port = example.substr(example.find(':'));
  const bool is_v6 = text.find(':') != std::string::npos && IpAddress::parse(text);
  const bool has_port = text.find(':') != std::string::npos && !text.ends_with(']');
  const auto endpoint = cli::resolve_endpoint(is_v6      ? '[' + text + ']' + port
                                              : has_port ? text
                                                         : text + port);
  if (endpoint) return *endpoint;
  throw UsageError{std::string{option} + ": " + endpoint.error() + "; use a value like " + example};
}

cli::Target target_of(const Arguments& given) {
  return {given.address.empty()
              ? config::http_address(config::config_or_defaults(given.config_file))
              : endpoint_of("--address", given.address, "127.0.0.1:61421"),
          given.json};
}

int debug_command(Arguments& given) {
  std::string configuration;
  try {
    configuration = config::print_config(given.config_file, config::Overrides::from_environment());
  } catch (const config::ConfigError& error) {
    configuration = error.what();
  }
  return cli::debug(target_of(given), {.output = given.output,
                                       .version = cli::version_line(),
                                       .config = config::config_or_defaults(given.config_file),
                                       .configuration = std::move(configuration)});
}

// An invalid file hides a custom metrics.listen, so its error explains a failed connection.
int status_command(Arguments& given) {
  const int status = given.status_wait ? cli::wait_for_node(target_of(given), *given.status_wait)
                                       : cli::status(target_of(given), given.ready);
  const bool used_file = given.address.empty() && std::ifstream{given.config_file}.is_open();
  if (status != cli::kFailed || !used_file) return status;
  try {
    (void)config::load_config(given.config_file, config::Overrides::from_environment());
  } catch (const config::ConfigError& error) {
    cli::complain(std::string{"used the default address, because the configuration is invalid: "} +
                  error.what());
  }
  return status;
}

// Returns true if nothing exists at the default location, and overrides name a source of state.
// A missing file that the user or the systemd unit has named is always an error.
bool is_configured_by_overrides_alone(const Arguments& given) {
  const auto is_absent = [](const std::filesystem::path& path) {
    std::error_code ignored;
    return symlink_status(path, ignored).type() == std::filesystem::file_type::not_found;
  };
  const std::filesystem::path file = given.config_file;
  if (given.is_config_file_named || !is_absent(file) || !is_absent(file.parent_path() / "conf.d")) {
    return false;
  }
  const auto variables = config::Overrides::from_environment().environment;
  return variables.contains("MUSTER_MESOS_MASTERS") || variables.contains("MUSTER_GOSSIP_JOIN") ||
         std::ranges::any_of(given.set, [](const std::string& setting) {
           return setting.starts_with("mesos.") || setting.starts_with("gossip.");
         });
}

int agent_command(Arguments& given) {
  if (is_configured_by_overrides_alone(given)) given.config_file = "/dev/null";
  if (!given.print_config) return cli::run_agent(given.config_file, given.set);
  std::fputs(config::print_config(given.config_file, config::Overrides::from_environment(given.set))
                 .c_str(),
             stdout);
  return 0;
}

int check_command(Arguments& given) {
  return cli::preflight(given.config_file, given.json,
                        [&] { return cli::validate_config(given.config_file, {}); });
}

int check_config_command(Arguments& given) {
  if (!given.reference) return cli::check_config(given.config_file, given.set, given.destination);
  cli::print(given.markdown ? config::config_reference() : cli::plain_config_reference());
  return 0;
}

int keys_command(Arguments& given) {
  given.keys.json = given.json;
  if (given.keys.socket.empty()) {
    given.keys.socket = config::config_or_defaults(given.config_file).control.socket;
  }
  if (cli::edits_keys(given.keys.action)) {
    given.keys.file = config::load_config(given.config_file, config::Overrides::from_environment())
                          .gossip.key_file;
  }
  return cli::keys(given.keys);
}

void require_tasks_or_node(const Arguments& given, const std::vector<std::string>& tasks) {
  if (!tasks.empty() || !given.node.empty()) return;
  throw UsageError{"a task ID or --node ADDRESS is required; see `muster " + given.command +
                   " --help`"};
}

cli::DrainOptions drain_options(const Arguments& given) {
  require_tasks_or_node(given, given.drain.tasks);
  cli::DrainOptions options = given.drain;
  options.node = given.node;
  if (options.socket.empty()) {
    options.socket = config::config_or_defaults(given.config_file).control.socket;
  }
  return options;
}

int resolve(Arguments& given) {
  if (!given.dns_server.empty()) {
    given.question.server = endpoint_of("--server", given.dns_server, "127.0.0.1:53");
  }
  return cli::resolve(target_of(given), given.question);
}

cli::SetupResult resolv(Arguments& given) {
  given.resolver.dry_run = given.dry_run;
  // Removing goes by what is there, so that it works whatever has become of the configuration.
  if (given.action == "remove") return cli::resolv_remove(given.resolver);
  const bool install = given.action == "install";
  if (install && given.resolver.is_upgrade) return cli::resolv_upgrade(given.resolver);
  std::error_code ignored;
  const bool strict = install && std::filesystem::exists(given.config_file, ignored);
  const config::Config config =
      strict ? config::load_config(given.config_file, config::Overrides::from_environment())
             : config::config_or_defaults(given.config_file);
  given.resolver.dns = config.dns;
  if (!config.dns.enabled) given.resolver.dns.listen.clear();
  return install ? cli::resolv_install(given.resolver) : cli::resolv_check(given.resolver);
}

cli::SetupResult network_command(Arguments& given) {
  given.network.dry_run = given.dry_run;
  if (given.action == "remove") return cli::network_remove(given.network);
  const auto loaded = config::load_config(given.config_file, config::Overrides::from_environment());
  if (given.action == "bird") return cli::network_bird(loaded, given.bird);
  cli::NetworkOptions options = cli::network_options(loaded);
  options.cni_directory = given.network.cni_directory;
  options.root = given.network.root;
  options.dry_run = given.dry_run;
  if (given.action == "docker") return cli::network_docker(options, given.wanted);
  return cli::network_install(options);
}

cli::SetupResult docker_setup_command(Arguments& given) {
  if (given.action == "remove") return cli::docker_remove(given.config_file, given.dry_run);
  const auto loaded = config::load_config(given.config_file, config::Overrides::from_environment());
  return (given.action == "install" ? cli::docker_install : cli::docker_sync)(loaded,
                                                                              given.dry_run);
}

int policy_command(Arguments& given) {
  return given.action.empty() ? cli::policy(target_of(given))
                              : cli::suggest_policy(target_of(given), given.wanted);
}

int trace_command(Arguments& given) {
  if (!given.from.empty()) return cli::trace_policy(target_of(given), given.from, given.wanted);
  const auto config = config::config_or_defaults(given.config_file).lb;
  const auto kernel = [&](const Vip& vip, const std::string& driver) {
    return look_into_kernel(vip, driver, config);
  };
  return cli::trace(target_of(given), {given.wanted, kernel});
}

int import_command(Arguments& given) {
  return given.wanted == "marathon-lb" ? cli::import_line(given.line)
                                       : cli::import_file(given.wanted);
}

int edge_command(Arguments& given) {
  return given.action.empty() ? cli::edge(target_of(given))
                              : cli::compare_edge(target_of(given), given.line);
}

int wait_command(Arguments& given) {
  given.wait.what = {given.wanted};
  return cli::wait(target_of(given), given.wait);
}

int drained_command(Arguments& given) {
  require_tasks_or_node(given, given.wait.what);
  given.wait.node = given.node;
  return cli::drained(target_of(given), given.wait);
}

int changes_command(Arguments& given) {
  return (given.follow ? cli::follow_changes : cli::changes)(target_of(given), given.wanted);
}

// Adapts a command that changes the host. With --json, its text goes to stderr.
Run setup(cli::SetupResult (*command)(Arguments&)) {
  return [command](Arguments& given) {
    if (!given.json) return command(given).status;
    const UniqueFd output{::fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 0)};
    ::dup2(STDERR_FILENO, STDOUT_FILENO);
    const cli::SetupResult result = command(given);
    std::fflush(stdout);
    ::dup2(output.get(), STDOUT_FILENO);
    api::SetupReport report{result.changed};
    if (given.command == "docker") report.restart_docker = result.restart_docker;
    cli::print_json(api::to_json(report));
    return result.status;
  };
}

// Adapts a client command that takes no argument.
Run client(int (*command)(const cli::Target&)) {
  return [command](Arguments& given) { return command(target_of(given)); };
}

// Adapts a client command that takes one positional argument.
Run client(int (*command)(const cli::Target&, const std::string&)) {
  return [command](Arguments& given) { return command(target_of(given), given.wanted); };
}

int run(int argc, char** argv) {
  Arguments arguments;
  const auto status = cli::command_line::parse(argc, argv, cli::version_line(), arguments);
  if (status) return *status;
  const std::map<std::string, Run> handlers{
      {"agent", agent_command},
      {"apps", client(cli::apps)},
      {"calls", client(cli::calls)},
      {"changes", changes_command},
      {"check", check_command},
      {"check-config", check_config_command},
      {"cleanup", setup([](Arguments& given) { return cleanup(given.config_file, given.set); })},
      {"compare", client(cli::compare)},
      {"connectivity", client(cli::connectivity)},
      {"debug", debug_command},
      {"docker", setup(docker_setup_command)},
      {"drain",
       [](Arguments& given) { return cli::drain(target_of(given), drain_options(given)); }},
      {"drained", drained_command},
      {"edge", edge_command},
      {"import", import_command},
      {"keys", keys_command},
      {"members", client(cli::members)},
      {"network", setup(network_command)},
      {"networks", client(cli::networks)},
      {"policy", policy_command},
      {"records", client(cli::records)},
      {"reload",
       [](Arguments& given) { return cli::reload(given.config_file, given.pid, given.json); }},
      {"resolv", setup(resolv)},
      {"resolve", resolve},
      {"status", status_command},
      {"tasks",
       [](Arguments& given) { return cli::tasks(target_of(given), given.wanted, given.node); }},
      {"top", [](Arguments& given) { return cli::top(target_of(given), given.top); }},
      {"trace", trace_command},
      {"undrain",
       [](Arguments& given) { return cli::undrain(target_of(given), drain_options(given)); }},
      {"version", [](Arguments& given) { return cli::print_version(given.json); }},
      {"vip", client(cli::vip)},
      {"vips", client(cli::vips)},
      {"wait", wait_command},
  };
  return handlers.at(arguments.command)(arguments);
}

}  // namespace

int main(int argc, char** argv) {
  try {
    cli::log_to_stderr();
    const int status = run(argc, argv);
    if (std::fflush(stdout) == 0 && std::ferror(stdout) == 0) return status;
    return cli::complain("cannot write to stdout: the output is incomplete; check the disk space");
  } catch (const config::ConfigError& error) {
    return cli::complain(error.what(), cli::kUsage);
  } catch (const UsageError& error) {
    return cli::complain(error.what(), cli::kUsage);
  } catch (const std::exception& error) {
    return cli::complain(error.what());
  }
}
