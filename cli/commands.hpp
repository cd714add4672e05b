#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/endpoint.hpp"
#include "base/result.hpp"

namespace muster::cli {

// What every command exits with.
inline constexpr int kGood = 0;
inline constexpr int kFailed = 1;   // no answer, or nothing of that name
inline constexpr int kUsage = 2;    // wrong arguments
inline constexpr int kTrouble = 3;  // answered, and what it shows is not as it should be

/// The result of a command that changes the host. An exit status converts to one without a change.
struct SetupResult {
  SetupResult(int exit_status, bool has_changed = false)
      : status{exit_status}, changed{has_changed} {}
  int status;
  bool changed;  // in a dry run: the command would change something
  bool restart_docker = false;
};

/// What the read-only commands share: which daemon to ask and how to print.
struct Target {
  Endpoint daemon;    // its HTTP address
  bool json = false;  // print JSON instead of a table
};

/// Each prints to stdout and returns the process's exit status; on kFailed there is one line on
/// stderr. status(): kTrouble while the node is not ready or, unless `readiness_only`, has a
/// problem. members(): kTrouble if a node is down.
int status(const Target&, bool readiness_only = false);
/// Waits until the node works with its current configuration, and prints what status() does. After
/// `seconds`, returns kTrouble with the causes, or kFailed if the daemon does not respond.
int wait_for_node(const Target&, unsigned seconds);
/// Lists the VIPs that `name` may mean, or all VIPs if it is empty.
int vips(const Target&, const std::string& name);
/// Lists the tasks of `app` (a task name or a Marathon app ID), or all tasks if `app` is empty.
/// `node` optionally selects one host. Returns kFailed if the app has no tasks.
int tasks(const Target&, const std::string& app, const std::string& node);
int members(const Target&);
/// Lists the events that mention `part`, or the VIPs of the app with that name.
int changes(const Target&, const std::string& part);
/// Prints the same events oldest first, and then each new one. Outlasts a restart of the daemon,
/// and returns only if the first request or a write fails.
int follow_changes(const Target&, const std::string& part);
/// Networks of containers, and this node's part in them; kTrouble while that is not as it should
/// be.
int networks(const Target&);
/// What is reached from outside through this node; kTrouble while its HAProxy is not as it should
/// be.
int edge(const Target&);
/// The same against a marathon-lb that runs at `url`: where requests would go to another app.
int compare_edge(const Target&, const std::string& url);
/// Lists the health of all apps; kTrouble if one has failed.
int apps(const Target&);
/// Who calls the app that `name` may mean, and whom it calls, on all nodes; empty: all calls.
int calls(const Target&, const std::string& name);
/// DNS records whose name contains `part`; empty: all.
int records(const Target&, const std::string& part);

/// What commands wait for that deploy scripts use.
struct WaitOptions {
  std::vector<std::string> what;  // an app, or ids of tasks
  unsigned seconds = 300;
  std::optional<std::size_t> instances = {};  // of the app; none: one or more
  std::int64_t since = 0;                     // Unix time: none of its tasks is older
  std::string framework = {};                 // name or ID; empty: any
  std::string node = {};                      // selects its tasks instead of `what`, for drained()
};
/// Ends when the app's deploy is done and all nodes serve it. kTrouble: not in time, and which
/// nodes lack it; kFailed: no such app.
int wait(const Target&, const WaitOptions&);
/// Ends when no node has a connection to these tasks. kTrouble: not in time, and who has some.
int drained(const Target&, const WaitOptions&);
/// Has every node try every other; kTrouble: some path fails.
int connectivity(const Target&);

/// Everything about the VIPs that `name` may mean: `web`, `web.marathon`, `web.marathon:80`, the
/// whole domain name, or an address; each backend with why it gets connections or does not.
/// kTrouble: one of them has no backend that takes connections.
int vip(const Target&, const std::string& name);

/// What the kernel of this machine holds for a VIP: the backends new connections go to. Error: in
/// words, when it cannot be looked at.
struct KernelView {
  bool balanced = false;           // there is a rule that picks a backend
  std::vector<Endpoint> backends;  // each once
  std::string problem;             // not empty: could not look; nothing else is set
};

struct TraceOptions {
  std::string what;  // an app ID, a VIP, a URL, or a host with an optional port
  /// Looks into the kernel the way the daemon's driver (`lb.driver` of /v1/status) holds it.
  std::function<KernelView(const Vip&, const std::string& driver)> kernel;
};
/// Follows a connection from the label to the backend and says at each step whether it is right.
/// kTrouble: some step is not.
int trace(const Target&, const TraceOptions&);

struct TopOptions {
  unsigned interval_seconds = 2;
  unsigned count = 0;  // samples; 0: until interrupted
  unsigned rows = 0;   // VIPs shown; 0: as many as the terminal has room for
};
/// The busiest VIPs, again and again.
int top(const Target&, const TopOptions&);

struct ResolveOptions {
  std::string name;
  std::string type = "A";
  std::optional<Endpoint> server;  // none: the first DNS address the daemon names
};
/// Asks the daemon's DNS server as any client would and prints the reply the way dig does.
/// kGood for an answer, kFailed when there is none (also NXDOMAIN), kUsage for a wrong argument.
int resolve(const Target&, const ResolveOptions&);

/// The first DNS address that the daemon says it listens on; a wildcard means this machine.
std::optional<Endpoint> dns_server_of(const Endpoint& daemon);
/// One query over UDP, TCP if it is cut; blocks for some seconds at most.
Result<std::vector<std::byte>> ask_dns(const Endpoint& server, std::vector<std::byte> query);

}  // namespace muster::cli
