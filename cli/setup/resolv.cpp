#include "cli/setup/resolv.hpp"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <sys/stat.h>
#include <thread>

#include "base/io/process.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/trace/probe.hpp"
#include "host/resolver_setup.hpp"
#include "host/resolver_text.hpp"
#include "host/system_resolver.hpp"
#include "host/upstreams.hpp"

namespace muster::cli {
namespace {

constexpr const char* kProbeName = "thisnode.thisdcos.directory";
constexpr const char* kMissingName = "nobody-has-this-name.thisdcos.directory.";

enum class ClusterLookup : std::uint8_t { resolves, needs_trailing_dot, fails };

ClusterLookup look_up_cluster_name(const ResolvOptions& options) {
  const auto resolve = options.resolve ? options.resolve : system_resolve;
  // The trailing dot skips the search domains, where a wildcard can match any name. A server that
  // resolves the missing name is not muster.
  const auto absolute = resolve(std::string{kProbeName} + '.');
  if (absolute.empty() || !resolve(kMissingName).empty()) return ClusterLookup::fails;
  return std::ranges::find_first_of(absolute, resolve(kProbeName)) != absolute.end()
             ? ClusterLookup::resolves
             : ClusterLookup::needs_trailing_dot;
}

std::string trailing_dot_advice() {
  return std::string{kProbeName} +
         " resolves correctly only with a trailing dot, because the search domains are tried "
         "first; set `options ndots:1` in resolv.conf\n";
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

void print_changes(const host::ResolverPlan& plan) {
  for (const host::FileChange& change : plan.changes) {
    const bool removed = change.after.kind == host::FileState::Kind::missing;
    print((removed ? "removed " : "wrote ") + change.path.string() + '\n');
  }
}

/// The checks that `muster resolv install` makes after its changes.
class InstallVerifier {
 public:
  /// Records the host's servers, so it must be created before the changes.
  InstallVerifier(const ResolvOptions& options, const IpAddress& server)
      : options_{options},
        server_{server},
        was_installed_{host::is_resolver_installed(host::HostFiles{options.root})},
        previous_{host::system_upstreams(options.listen, options.root).servers} {
    constexpr std::size_t kUsedServers = 3;  // MAXNS: resolvers ignore further servers
    while (previous_.size() > kUsedServers) previous_.pop_back();
  }

  /// Returns the conflict and its fix, or an empty string as soon as all checks pass.
  std::string wait_for_success() const {
    constexpr Duration kRetryInterval{200};
    const TimePoint deadline = Clock::now() + options_.verification_timeout;
    for (;;) {
      std::string failure =
          host::resolver_bypass_reason(options_.listen, options_.domain, options_.root);
      if (!failure.empty()) return failure;  // waiting does not change a setting
      failure = lost_servers_reason();
      if (failure.empty()) failure = lookup_failure();
      if (failure.empty() || Clock::now() >= deadline) return failure;
      std::this_thread::sleep_for(kRetryInterval);
    }
  }

 private:
  std::string lost_servers_reason() const {
    // Only the managers of the real host regenerate the files that list the servers.
    if (options_.root != "/" && !options_.run) return {};
    const auto fallbacks = host::fallback_servers(options_.listen, options_.root);
    const auto upstreams = options_.upstreams
                               ? *options_.upstreams
                               : host::system_upstreams(options_.listen, options_.root).servers;
    std::vector<dns::Upstream> lost = previous_;
    std::erase_if(lost, [&](const dns::Upstream& server) {
      // A fallback is optional only if the operator has listed the server in dns.upstreams.
      const bool is_forwarded_to =
          std::ranges::count(upstreams, server) > 0 && (options_.upstreams || !fallbacks.empty());
      // The servers of an earlier installation can be stale.
      return is_forwarded_to || std::ranges::count(fallbacks, server) > 0 ||
             (was_installed_ && !fallbacks.empty()) ||
             host::is_resolved_stub(server.endpoint.address.to_string());
    });
    if (lost.empty()) return {};
    const std::string servers =
        join(lost, ", ", [](const dns::Upstream& at) { return at.endpoint.address.to_string(); });
    if (host::detect_resolver_manager(host::HostFiles{options_.root}) ==
        host::ResolverManager::systemd_resolved) {
      return "systemd-resolved would no longer query " + servers +
             ", because muster replaces its global servers (DNS= and FallbackDNS= in resolved.conf "
             "and its drop-ins); configure these servers on the network interface, or list them "
             "in dns.upstreams if external names may depend on the daemon";
    }
    return "the host would lose its name servers " + servers +
           ", because the program that manages resolv.conf does not know them; add them to the "
           "network configuration, or to dns.upstreams";
  }

  std::string lookup_failure() const {
    if (options_.root != "/" && !options_.resolve) return {};
    if (look_up_cluster_name(options_) != ClusterLookup::fails) return {};
    const Endpoint daemon{server_, *Port::from(53)};
    const std::string failure = std::string{kProbeName} + " does not resolve";
    if (!options_.resolve && !connect_to({daemon}, kConnectLimit).front().accepted) {
      return failure + ", because the daemon is not listening on " + to_string(daemon) +
             "; start it first (`systemctl start muster`), or pass --no-verify";
    }
    return failure + " through the system resolver; if `muster resolve " + kProbeName +
           "` also fails, check `muster status` and whether another server uses " +
           to_string(daemon) + ", and otherwise check the hosts line of /etc/nsswitch.conf";
  }

  const ResolvOptions& options_;
  IpAddress server_;
  bool was_installed_;
  std::vector<dns::Upstream> previous_;
};

int roll_back(const ResolvOptions& options, const host::ResolverPlan& plan,
              const std::string& failure) {
  const auto undone = host::undo_changes(plan.changes);
  reload_managers(options, plan);
  return complain("cannot configure the resolver: " + failure + ". " +
                  (undone ? "The previous settings were restored."
                          : "Restoring the previous settings failed: " + undone.error()));
}

}  // namespace

int resolv_install(const ResolvOptions& options) {
  const auto address = host::resolver_address(options.listen);
  if (!address) {
    return complain(options.listen.empty() ? "cannot configure the resolver: dns.enabled is false"
                                           : "cannot configure the resolver: it can only use port "
                                             "53; add an address with port 53 to dns.listen",
                    kUsage);
  }
  const std::string server = address->to_string();
  const InstallVerifier verifier{options, *address};
  const auto plan = host::plan_resolver_install(options.root, server, options.domain);
  if (!plan) return complain("cannot configure the resolver: " + plan.error());
  if (const auto done = host::apply_changes(plan->changes); !done) return complain(done.error());
  reload_managers(options, *plan);
  if (!options.skip_verification) {
    const std::string failure = verifier.wait_for_success();
    if (!failure.empty()) return roll_back(options, *plan, failure);
  }
  print_changes(*plan);
  print(std::string{"the resolver "} + (plan->changes.empty() ? "already" : "now") +
        " uses muster (" + server + ")\n");
  return kGood;
}

int resolv_remove(const ResolvOptions& options) {
  const auto plan = host::plan_resolver_removal(options.root);
  if (!plan) return complain("cannot restore the resolver: " + plan.error());
  if (const auto done = host::apply_changes(plan->changes); !done) return complain(done.error());
  reload_managers(options, *plan);
  print_changes(*plan);
  if (plan->changes.empty()) print("nothing to remove\n");
  return kGood;
}

int resolv_check(const ResolvOptions& options) {
  const host::HostFiles files{options.root};
  const bool resolved =
      host::detect_resolver_manager(files) == host::ResolverManager::systemd_resolved;
  const std::string servers =
      join(host::resolv_conf_values(files.read(host::kResolvConf), "nameserver"));
  print("name servers in resolv.conf: " + (servers.empty() ? "none" : servers) +
        (resolved ? " (systemd-resolved)" : "") + '\n');
  const std::string probe = kProbeName;
  const ClusterLookup lookup = look_up_cluster_name(options);
  if (lookup == ClusterLookup::resolves) {
    print(probe + " resolves: this host uses muster for DNS\n");
    return kGood;
  }
  const auto address = host::resolver_address(options.listen);
  const std::string server = address ? address->to_string() : "";
  const std::string bypass =
      host::resolver_bypass_reason(options.listen, options.domain, options.root);
  if (lookup == ClusterLookup::needs_trailing_dot) {
    print(trailing_dot_advice());
  } else if (!address) {
    print(probe + " does not resolve: muster does not listen on port 53; check dns.listen\n");
  } else if (!bypass.empty()) {
    print(probe + " does not resolve: " + bypass + '\n');
  } else if (!host::is_resolver_installed(files) && !(servers + ',').starts_with(server + ',')) {
    print(probe + " does not resolve: the resolver does not use muster (" + server +
          "); run `muster resolv install`\n");
  } else if (const auto plan = host::plan_resolver_install(options.root, server, options.domain);
             resolved && plan && !plan->changes.empty()) {
    print(probe +
          " does not resolve: the systemd-resolved settings are outdated; run `muster resolv "
          "install` again\n");
  } else {
    print(probe + " does not resolve, although the resolver uses muster (" + server +
          "); check `muster status`\n");
  }
  return kTrouble;
}

}  // namespace muster::cli
