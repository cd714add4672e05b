#include "cli/setup/preflight.hpp"

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <filesystem>
#include <string_view>
#include <thread>
#include <unistd.h>
#include <utility>

#include "api/reports.hpp"
#include "base/io/local_addresses.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/setup/docker.hpp"
#include "cli/show/status.hpp"
#include "cli/table.hpp"
#include "config/own_address.hpp"
#include "config/startup.hpp"
#include "host/port_owner.hpp"
#include "host/system.hpp"
#include "lb/io/driver_choice.hpp"
#include "mesos/core/hidden_tasks.hpp"

namespace muster::cli {
namespace {

using config::Config;
using host::Transport;

// Prints the sections and findings as they arrive, or collects them for --json.
class CheckOutput {
 public:
  explicit CheckOutput(bool json) : json_{json} {}

  void text(const std::string& lines) const {
    if (!json_) print(lines);
  }
  void section(const std::string& title) {
    section_ = title;
    text(title + '\n');
  }
  void record(const std::string& level, const std::string& what, const std::string& fix = {}) {
    report_.findings.push_back({section_, level, what, fix});
  }
  // `needed` is false for a feature that the configuration does not use.
  void show(const PreflightResult& finding, bool needed = true) {
    std::string level = finding.level == PreflightResult::Level::good      ? "good"
                        : !needed                                          ? "unused"
                        : finding.level == PreflightResult::Level::missing ? "missing"
                                                                           : "advice";
    record(level, finding.what, finding.remedy);
    level.resize(std::string_view{"missing"}.size(), ' ');
    text("  " + level + "  " + finding.what + '\n');
    if (!finding.remedy.empty()) text("           fix: " + finding.remedy + '\n');
  }
  // Returns the exit status.
  int finish(bool good, const std::string& verdict) {
    report_.good = good;
    report_.verdict = verdict;
    text(verdict + '\n');
    if (json_) print_json(api::to_json(report_));
    return good ? kGood : kFailed;
  }

 private:
  bool json_;
  std::string section_;
  api::CheckReport report_;
};

// Prints a section unless it is empty. Returns false if a prerequisite is missing.
bool show_section(const char* title, const std::vector<PreflightResult>& findings,
                  CheckOutput& out) {
  if (!findings.empty()) out.section(title);
  for (const PreflightResult& finding : findings) out.show(finding);
  return std::ranges::count(findings, PreflightResult::Level::missing, &PreflightResult::level) ==
         0;
}

// By which address other nodes reach this one, and why by that.
void check_address(Config& config, CheckOutput& out) {
  using Level = PreflightResult::Level;
  out.section("address");
  for (const auto& at : {config.node.v4, config.node.v6}) {
    if (at) out.show({Level::good, at->to_string() + ": node.address", ""});
  }
  if (config.node.own()) return;
  const auto found = host::find_own_address(config::route_targets(config), host::kLookupTimeout);
  if (!found) {
    return out.show({Level::advice, "no route to other nodes: this node would run standalone",
                     "set node.address to the address that other nodes use to reach this host"});
  }
  config.node.found = found->address;
  out.show({Level::good, found->address.to_string() + ": " + found->reason, ""});
}

// Returns the status of the daemon on this host, if one is running.
std::optional<api::Status> local_daemon_status(const Config& config) {
  auto status = cli::fetch_or_empty<api::Status>({.daemon = http_address(config)}, "/v1/status");
  if (!status.ready && status.not_ready.empty()) return std::nullopt;  // not muster's response
  return status;
}

// Returns true if the node reads from Mesos, or explicitly leaves that to other nodes. A cluster
// with neither setting can run an overlay network without Mesos, and never has a state.
bool expects_state(const Config& config) {
  return config.mesos.has_masters() || config.mesos.observer == "no";
}

bool reports_no_state(const api::Status& status) {
  return std::ranges::count(status.problems, "no_state", &api::Problem::kind) > 0;
}

bool lacks_mesos_permissions(const api::Status& status) {
  return mesos::is_hidden_tasks_error(status.observation.last_error);
}

// A daemon that has just started has no cluster state yet, which is no fault. Waits until it either
// has the state or reports the problem no_state, and returns its status.
std::optional<api::Status> settled_daemon_status(const Config& config) {
  constexpr std::chrono::seconds kMaxWait{30};  // longer than the delay of no_state
  constexpr std::chrono::milliseconds kPollInterval{200};
  const auto deadline = std::chrono::steady_clock::now() + kMaxWait;
  auto status = local_daemon_status(config);
  while (status && !status->cluster.complete && !reports_no_state(*status) &&
         !lacks_mesos_permissions(*status) && std::chrono::steady_clock::now() < deadline) {
    std::this_thread::sleep_for(kPollInterval);
    status = local_daemon_status(config);
  }
  return status;
}

// Whether the daemon can have the addresses that it is to listen on, or has them.
bool check_ports(const Config& config, const std::optional<api::Status>& status, CheckOutput& out) {
  using Level = PreflightResult::Level;
  out.section("ports");
  bool good = true;
  // Only root can see which process holds another user's socket. Without root, a port counts as the
  // daemon's if it has the same owner as the HTTP port on which the daemon just responded.
  const std::string daemon_owner =
      !status ? "" : host::port_owner({http_address(config)}, Transport::tcp);
  const auto look = [&](const Endpoint& at, const std::string& option, Transport transport) {
    const std::string owner = host::port_owner({at}, transport);
    const bool ours = owner.starts_with("muster ") || owner.ends_with(" muster") ||
                      (!owner.empty() && owner == daemon_owner);
    PreflightResult finding{Level::good,
                            to_string(at) + (ours ? " is in use by muster" : " is free"), ""};
    if (!owner.empty() && !ours) {
      finding = {Level::missing, to_string(at) + " is in use by " + owner,
                 "stop that process, or choose another address in " + option};
      good = false;
    }
    out.show(finding);
  };
  for (const config::Listener& listener : config.listeners) {
    // During a migration, marathon-lb may still hold the ingress ports.
    if (listener.is_ingress()) continue;
    const bool tcp_only = listener.kind == config::Listener::Kind::http;
    for (const Endpoint& at : config::endpoints_of(listener, config.node)) {
      look(at, listener.key, tcp_only ? Transport::tcp : Transport::udp_and_tcp);
    }
  }
  return good;
}

// Whether the machine has the address by which others are to know it.
bool check_own_address(const Config& config, CheckOutput& out) {
  const auto ours = local_addresses();
  bool good = true;
  for (const auto& at : {config.node.v4, config.node.v6}) {
    if (!at || std::ranges::find(ours, *at) != ours.end()) continue;
    out.show({PreflightResult::Level::missing,
              "no interface on this host has the address " + at->to_string(),
              "set node.address to a local address (see `ip address`)"});
    good = false;
  }
  return good;
}

// Checks every driver and returns the one that the daemon would use, or an empty string if none
// works. A driver that this configuration does not need is never reported as missing.
std::string check_drivers(const Config& given, CheckOutput& out) {
  using Level = PreflightResult::Level;
  lb::DriverConfig config = driver_config(given.lb);
  config.needed = needed_addresses(given);
  struct Checked {
    std::string name;
    bool eligible;
    std::vector<PreflightResult> findings;
  };
  std::vector<Checked> drivers;
  std::string selected;
  for (const std::string name : {"nft", "ipvs", "bpf"}) {
    auto findings = lb::check_driver(name, config, given.lb.ipset_helper);
    const bool works = std::ranges::count(findings, Level::missing, &PreflightResult::level) == 0;
    // `auto` selects the first driver that works, and never bpf.
    const bool eligible = given.lb.driver == name || (given.lb.driver == "auto" && name != "bpf");
    if (works && eligible && selected.empty()) selected = name;
    drivers.push_back({name, eligible, std::move(findings)});
  }
  for (const Checked& driver : drivers) {
    const bool needed =
        given.lb.enabled && (selected.empty() ? driver.eligible : driver.name == selected);
    out.section("driver " + driver.name + (needed ? "" : " (not used)"));
    for (const PreflightResult& finding : driver.findings) out.show(finding, needed);
  }
  return selected;
}

// What the daemon that runs here, if one does, says is wrong with its node.
void show_problems_here(const std::optional<api::Status>& status, CheckOutput& out) {
  if (!status) return;
  out.section("running daemon");
  out.text(cli::show_problems(*status));
  for (const api::Problem& problem : status->problems) out.record("advice", problem.text);
  const std::string& mesos_error = status->observation.last_error;
  if (lacks_mesos_permissions(*status)) {
    return out.show({PreflightResult::Level::missing, mesos_error,
                     "add muster's principal to the ACLs of the Mesos masters"});
  }
  if (!status->problems.empty()) return;
  // An outage becomes a problem only after a grace period.
  if (status->ready && !mesos_error.empty()) {
    return out.show({PreflightResult::Level::advice, mesos_error, ""});
  }
  if (status->ready) return out.show({PreflightResult::Level::good, "no problems", ""});
  out.show({PreflightResult::Level::advice, "not ready: " + join(status->not_ready), ""});
}

void show_valid_configuration(const std::string& config_file, const Config& config,
                              std::vector<std::string> warnings, CheckOutput& out) {
  if (config.gossip.enabled && config.gossip.cluster == Config::Gossip{}.cluster) {
    warnings.emplace_back(
        "gossip.cluster has the default name, so only the key separates this cluster from "
        "others; give each Mesos cluster its own name and key before you deploy it");
  }
  out.record("good", config_file + ": valid");
  out.text("  " + config_file + ": valid\n");
  for (const std::string& warning : warnings) {
    out.record("advice", warning);
    out.text("  warning: " + printable(warning) + '\n');
  }
}

}  // namespace

int preflight(const std::string& config_file, bool json,
              const std::function<std::vector<std::string>()>& check_config) {
  CheckOutput out{json};
  Config given = config::config_or_defaults(config_file);
  const std::string& wanted = given.lb.driver;
  out.section("system");
  for (const PreflightResult& finding : host::check_system()) out.show(finding);
  const std::string taken = check_drivers(given, out);
  if (given.lb.enabled) show_section("firewall", advise_on_vip_firewall(given, taken), out);
  const bool ranges_are_free =
      !given.lb.enabled ||
      show_section("VIP ranges", lb::check_range_routes(driver_config(given.lb)), out);
  const std::vector<std::string>& folders = given.lb.namespace_folders;
  std::error_code ignored;
  if (std::ranges::any_of(folders,
                          [&](auto& at) { return std::filesystem::exists(at, ignored); })) {
    out.section("container network namespaces");
    for (const auto& finding : lb::check_namespaces(folders, given.lb.namespace_helper)) {
      out.show(finding);
    }
  }
  check_address(given, out);
  show_section("ports for other nodes", advise_on_task_ports(given), out);
  show_section("ports for clients", advise_on_ingress_ports(given), out);
  const bool overlay_works = show_section("overlay networks", check_networks(given), out);
  const std::vector<PreflightResult> docker = check_docker(given);
  const bool docker_works = show_section("docker", docker, out);
  const auto status =
      expects_state(given) ? settled_daemon_status(given) : local_daemon_status(given);
  const auto problems = status ? status->problems : std::vector<api::Problem>{};
  const bool relays = show_section("direct return", check_direct_return(given, problems), out);
  const bool ports = check_ports(given, status, out);
  const bool address = check_own_address(given, out);
  const bool connects = !status || show_section("connections", check_connections(given), out);
  if (!config_file.empty() && std::filesystem::exists(config_file, ignored)) {
    out.section("configuration");
    show_valid_configuration(config_file, given, check_config(), out);
  }
  show_problems_here(status, out);
  const bool balances = !given.lb.enabled || !taken.empty();
  std::string verdict = "muster can run here" + (taken.empty() ? "" : ", with driver " + taken);
  const bool lacks_state = expects_state(given) && status && !status->cluster.complete;
  if (lacks_state) verdict += ", but the running daemon has no cluster state";
  const bool lacks_permissions = status && lacks_mesos_permissions(*status);
  if (lacks_permissions) verdict += "; Mesos hides its tasks from muster";
  if (!overlay_works) verdict += ", but the overlay network has problems";
  if (!ranges_are_free) verdict += "; a VIP range contains a routed network";
  if (!relays) verdict += "; direct return has problems";
  if (!connects) verdict += "; a required connection fails";
  const auto is_good = [](const PreflightResult& one) {
    return one.level == PreflightResult::Level::good;
  };
  if (!std::ranges::all_of(docker, is_good)) verdict += "; Docker needs attention";
  if (!balances) {
    verdict = ::geteuid() == 0
                  ? "muster cannot load balance here: no driver works for lb.driver = " + wanted
                  : "no driver works for this user (lb.driver = " + wanted +
                        "); run `muster check` as root to test the drivers";
  }
  if (!ports) verdict = "muster cannot start here: another process is using a required port";
  if (!address) verdict = "muster cannot run here: node.address is not a local address";
  const bool can_run = balances && ports && address && overlay_works && docker_works && relays;
  return out.finish(can_run && ranges_are_free && connects && !lacks_state && !lacks_permissions,
                    verdict);
}

}  // namespace muster::cli
