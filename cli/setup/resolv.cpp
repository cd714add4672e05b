#include "cli/setup/resolv.hpp"

#include <algorithm>
#include <chrono>
#include <sys/stat.h>
#include <thread>
#include <utility>

#include "base/io/process.hpp"
#include "base/shown_text.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/trace/probe.hpp"
#include "host/resolved_config.hpp"
#include "host/resolver_setup.hpp"
#include "host/resolver_text.hpp"
#include "host/system_resolver.hpp"
#include "host/upstreams.hpp"

namespace muster::cli {
namespace {

constexpr const char* kNodeName = "thisnode.thisdcos.directory";

bool probe_succeeds(const ResolvOptions& options) {
  if (options.probe) return options.probe();
  const auto result = host::probe_system_resolver(options.dns.domain);
  return result ? *result : !system_resolve(std::string{kNodeName} + '.').empty();
}

bool run_manager_command(const std::vector<std::string>& command) {
  constexpr std::chrono::minutes kTimeout{3};  // systemd allows 90 s each to stop and to start
  // resolvconf creates resolv.conf with the caller's umask, and all users must be able to read it.
  const mode_t previous_mask = ::umask(022);
  const auto output = run_program(command, {.timeout = kTimeout});
  ::umask(previous_mask);
  return output && output->status == 0;
}

void reload_managers(const ResolvOptions& options, const host::ResolverPlan& plan) {
  if (options.root != "/" && !options.run) return;
  const auto run = options.run ? options.run : run_manager_command;
  for (const auto& command : plan.reloads) {
    if (!run(command)) print("warning: `" + join(command, " ") + "` failed; run it to see why\n");
  }
}

void print_changes(const ResolvOptions& options, const host::ResolverPlan& plan) {
  print_file_changes(plan.changes, options.dry_run);
  if (!options.dry_run) return;
  for (const auto& command : plan.reloads) print("would run " + join(command, " ") + '\n');
}

void print_warning(const std::string& warning) {
  if (!warning.empty()) print("warning: " + warning + '\n');
}

/// Returns the file's lines, or one line with the target of a link.
std::vector<std::string> displayed_lines(const host::FileState& file) {
  if (file.kind == host::FileState::Kind::link) return {"(link to " + printable(file.text) + ')'};
  std::string text = file.text;
  std::ranges::replace(text, '\t', ' ');
  std::vector<std::string> lines;
  for (const std::string_view line : split(text, "\r\n")) lines.push_back(printable(line));
  return lines;
}

/// Prints the removed and the added lines. A line that moves appears as both.
void print_changed_lines(const host::FileChange& change) {
  const std::vector<std::string> before = displayed_lines(change.before);
  auto next = before.begin();
  std::string added;
  const auto print_until = [&](auto end) {
    for (; next != end; ++next) print("  - " + *next + '\n');
    print(std::exchange(added, {}));
  };
  for (const std::string& line : displayed_lines(change.after)) {
    const auto kept = std::find(next, before.end(), line);
    if (kept == before.end()) {
      added += "  + " + line + '\n';
    } else {
      print_until(kept);
      ++next;
    }
  }
  print_until(before.end());
}

/// The host's name servers before the installation.
struct PreviousServers {
  std::vector<dns::Upstream> servers;
  bool may_be_stale = false;  // they come from an earlier installation
};

std::string lost_servers_reason(const ResolvOptions& options, const PreviousServers& previous) {
  // Only the managers of the real host regenerate the files that list the servers.
  if (options.root != "/" && !options.run) return {};
  std::vector<dns::Upstream> kept = host::fallback_servers(options.dns.listen, options.root);
  if (previous.may_be_stale && !kept.empty()) return {};
  // A fallback is optional only if the operator has listed the server in dns.upstreams.
  const auto upstreams = kept.empty() || !options.dns.upstreams.empty()
                             ? options.dns.upstreams
                             : host::system_upstreams(options.dns.listen, options.root).servers;
  kept.insert(kept.end(), upstreams.begin(), upstreams.end());
  constexpr std::size_t kUsedServers = 3;  // MAXNS: resolvers ignore further servers
  for (std::size_t i = 0; i < std::min(previous.servers.size(), kUsedServers); ++i) {
    const std::string address = previous.servers[i].endpoint.address.to_string();
    if (std::ranges::count(kept, previous.servers[i]) > 0 || host::is_resolved_stub(address))
      continue;
    return "the host would lose its name server " + address +
           "; add it to the configuration of a network interface, or to dns.upstreams";
  }
  return {};
}

/// Returns the conflict and its fix, or an empty string as soon as all checks pass.
std::string verify(const ResolvOptions& options, const PreviousServers& previous, bool probes) {
  constexpr int kRequiredSuccesses = 3;  // in a row, because a resolver can work by chance
  constexpr Duration kRetryInterval{200};
  const TimePoint deadline = Clock::now() + options.verification_timeout;
  for (;;) {
    std::string failure = lost_servers_reason(options, previous);
    for (int i = 0; probes && failure.empty() && i < kRequiredSuccesses; ++i) {
      if (probe_succeeds(options)) continue;
      failure = host::probe_failure_cause(host::HostFiles{options.root}, options.dns);
    }
    if (failure.empty() || Clock::now() >= deadline) return failure;
    std::this_thread::sleep_for(kRetryInterval);
  }
}

bool can_probe(const ResolvOptions& options, const IpAddress& server) {
  if (options.probe || options.root != "/") return options.probe != nullptr;
  if (connect_to({{server, *Port::from(53)}}, kConnectLimit).front().accepted) return true;
  print(
      "warning: the daemon is not running, so cluster names were not tested; run `muster resolv "
      "check` after its start\n");
  return false;
}

int roll_back(const ResolvOptions& options, const host::ResolverPlan& plan,
              const std::string& failure) {
  const auto undone = host::undo_changes(plan.changes);
  reload_managers(options, plan);
  return complain("cannot configure the resolver: " + failure + ". " +
                  (undone ? "The previous settings were restored."
                          : "Restoring the previous settings failed: " + undone.error()));
}

}  // namespace

void print_file_changes(const std::vector<host::FileChange>& changes, bool dry_run) {
  const char* const written = dry_run ? "would write " : "wrote ";
  const char* const removed = dry_run ? "would remove " : "removed ";
  for (const host::FileChange& change : changes) {
    const bool is_removal = change.after.kind == host::FileState::Kind::missing;
    print((is_removal ? removed : written) + change.path.string() + '\n');
    if (dry_run && !is_removal) print_changed_lines(change);
  }
}

SetupResult resolv_install(const ResolvOptions& options) {
  const auto address = host::resolver_address(options.dns.listen);
  if (!address) {
    return complain(options.dns.listen.empty()
                        ? "cannot configure the resolver: dns.enabled is false"
                        : "cannot configure the resolver: it can only use port "
                          "53; add an address with port 53 to dns.listen",
                    kUsage);
  }
  const std::string server = address->to_string();
  const PreviousServers previous{host::system_upstreams(options.dns.listen, options.root).servers,
                                 host::is_resolver_installed(host::HostFiles{options.root})};
  const auto plan = host::plan_resolver_install(options.root, server, options.dns);
  if (!plan) return complain("cannot configure the resolver: " + plan.error());
  if (!options.dry_run) {
    if (const auto done = host::apply_changes(plan->changes); !done) return complain(done.error());
    reload_managers(options, *plan);
    const std::string failure =
        options.skip_verification ? "" : verify(options, previous, can_probe(options, *address));
    if (!failure.empty()) return roll_back(options, *plan, failure);
  }
  print_changes(options, *plan);
  print_warning(plan->warning);
  if (options.dry_run && !plan->changes.empty()) return {kGood, true};
  print(std::string{"the resolver "} + (plan->changes.empty() ? "already" : "now") +
        " uses muster (" + server + ")\n");
  return {kGood, !plan->changes.empty()};
}

SetupResult resolv_upgrade(const ResolvOptions& options) {
  const auto plan = host::plan_resolver_upgrade(options.root);
  if (!plan) return complain("cannot update the resolver's files: " + plan.error());
  if (!options.dry_run) {
    if (const auto done = host::apply_changes(plan->changes); !done) return complain(done.error());
    reload_managers(options, *plan);
  }
  print_changes(options, *plan);
  return {kGood, !plan->changes.empty()};
}

SetupResult resolv_remove(const ResolvOptions& options) {
  const auto plan = host::plan_resolver_removal(options.root);
  if (!plan) return complain("cannot restore the resolver: " + plan.error());
  if (!options.dry_run) {
    if (const auto done = host::apply_changes(plan->changes); !done) return complain(done.error());
    reload_managers(options, *plan);
  }
  print_changes(options, *plan);
  if (plan->changes.empty()) print("nothing to remove\n");
  return {kGood, !plan->changes.empty()};
}

int resolv_check(const ResolvOptions& options) {
  const host::HostFiles files{options.root};
  const std::string servers = join(host::name_server_addresses(files.read(host::kResolvConf)));
  print("name servers in resolv.conf: " + (servers.empty() ? "none" : servers) + '\n');
  const std::string name = kNodeName;
  std::string failure = host::resolved_conflict(files, options.dns);
  if (!probe_succeeds(options)) {
    failure = "cluster names do not resolve; if the daemon is running, " +
              host::probe_failure_cause(files, options.dns);
  } else if (!options.probe &&
             !std::ranges::is_permutation(system_resolve(name), system_resolve(name + '.'))) {
    failure = name +
              " resolves correctly only with a trailing dot, because the search domains are "
              "tried first; set `options ndots:1` in resolv.conf";
  }
  print_warning(host::competing_resolved_domain(files, options.dns));
  print((failure.empty() ? name + " resolves: this host uses muster for DNS" : failure) + '\n');
  return failure.empty() ? kGood : kTrouble;
}

}  // namespace muster::cli
