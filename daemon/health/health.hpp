#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/time.hpp"

// The node's problems. The status page, `muster status`, `muster check`, the log and the metrics
// all show this one list, so they cannot disagree. The gate, `muster status --wait`, uses it too.
namespace muster::daemon {

enum class Level : std::uint8_t {
  warn,  // the node serves traffic, but needs attention
  bad,   // the node does not serve traffic correctly
};
std::string_view to_string(Level level) noexcept;

/// Whether a finding makes `muster status --wait` fail, and thereby stops a rollout.
enum class Gate : std::uint8_t { open, closed };

struct Kind {
  std::string_view name;
  /// How long the condition must last. Shorter ones are normal during a start, a deployment, an
  /// upgrade or a master election.
  Duration delay;
};
/// Problems of the same level are listed in this order.
inline constexpr std::array kKinds{
    Kind{"address", Duration{10'000}},          // no interface has an address that the node uses
    Kind{"no_state", Duration{20'000}},         // the node has no cluster state yet
    Kind{"kernel", Duration{5'000}},            // the load balancer rules are missing or stale
    Kind{"self_test", Duration{0}},             // test traffic fails on this node
    Kind{"left_behind", Duration{0}},           // rules of a previous run still route traffic
    Kind{"rules_changed", Duration{0}},         // another process repeatedly changes the rules
    Kind{"dns", Duration{10'000}},              // cluster names do not resolve
    Kind{"cluster_conflict", Duration{5'000}},  // nodes of two Mesos clusters contact each other
    Kind{"cut_off", Duration{10'000}},          // the other nodes are unreachable
    Kind{"gossip", Duration{10'000}},           // they are reachable, but replication fails
    Kind{"state_old", Duration{20'000}},        // no updates arrive from Mesos
    Kind{"agent_silent", Duration{30'000}},     // the local Mesos agent does not respond
    Kind{"marathon", Duration{30'000}},         // its health check results are unavailable
    Kind{"tasks_held", Duration{30'000}},       // many tasks disappeared simultaneously
    Kind{"old_release", Duration{0}},           // another node runs an unsupported release
    Kind{"nodes_down", Duration{10'000}},       // other hosts or daemons are down
    Kind{"agents_unseen", Duration{30'000}},    // the master cannot reach agents on live hosts
    Kind{"agents_untold", Duration{120'000}},   // the daemon that reports an agent is stopped
    Kind{"vips_declared", Duration{10'000}},    // `[[vip]]` entries conflict or do not resolve
    Kind{"vips_single", Duration{10'000}},      // several tasks with MUSTER_SINGLE share a VIP
    Kind{"vips_empty", Duration{0}},            // VIPs have no usable backend
    Kind{"edge", Duration{10'000}},             // the ingress is down or degraded
    Kind{"route_shadowed", Duration{10'000}},   // an app loses an ingress route to another app
    Kind{"networks", Duration{10'000}},         // the overlay is down or degraded
    Kind{"bgp", Duration{15'000}},              // a session is down, or VIPs are withdrawn
    Kind{"direct_return", Duration{5'000}},     // the node cannot relay outside clients
    Kind{"docker", Duration{10'000}},           // Docker containers lack names, VIPs or the overlay
    Kind{"policy", Duration{10'000}},           // containers with a group may be open
    Kind{"ports", Duration{0}},                 // the source ports toward an endpoint run out
    Kind{"limits", Duration{0}},                // another kernel limit is nearly reached
    Kind{"descriptors", Duration{5'000}},       // the daemon runs out of file descriptors
    Kind{"upstreams", Duration{10'000}},        // upstream DNS servers fail
    Kind{"resolver", Duration{10'000}},         // the host's resolver no longer uses muster
    Kind{"config", Duration{0}},                // the configuration file is invalid or unusable
    Kind{"not_saved", Duration{0}},             // the state cannot be saved
    Kind{"certificates", Duration{0}},          // certificates expire soon or are unusable
    Kind{"namespaces", Duration{30'000}},       // containers' namespaces have no VIPs
};

/// All occurrences of one kind of problem, in one sentence. The sentence must not contain a running
/// counter, because users take a changed sentence for a new event.
struct Finding {
  std::string_view kind;  // one of kKinds
  Level level = Level::warn;
  std::string text;
  TimePoint start = TimePoint::max();  // set if the condition began before it was reported
  /// Closed if the fault is this node's own, and a change to the node can have caused it.
  Gate gate = Gate::open;
};

struct Certificate {
  std::string name;             // "The Mesos master's certificate"
  std::int64_t not_before = 0;  // Unix seconds
  std::int64_t not_after = 0;
};

/// The result of one health check of all modules. It has at most one finding of each kind.
struct HealthReport {
  TimePoint now{};
  std::vector<Finding> findings = {};
  // Several modules use certificates, and check_certificates() turns them into one finding.
  std::vector<Certificate> certificates = {};
  std::vector<std::string> rejected_certificates = {};  // "www.pem: no private key"
  /// The checks that have not passed yet, but have found no fault either. They close the gate.
  std::vector<std::string> pending = {};

  /// Extends the finding of this kind if there is one.
  void add(std::string_view kind, Level level, std::string text, Gate gate = Gate::open);
  void warn(std::string_view kind, std::string text, Gate gate = Gate::open) {
    add(kind, Level::warn, std::move(text), gate);
  }
  void fail(std::string_view kind, std::string text, Gate gate = Gate::open) {
    add(kind, Level::bad, std::move(text), gate);
  }

  /// Returns the findings that close the gate, regardless of their delays, and the pending checks.
  std::vector<std::string> gate_reasons() const;
};

/// The number of nodes or VIPs that a finding lists by name.
inline constexpr std::size_t kMaxListed = 3;

/// Returns ": reason", or an empty string if there is no reason.
inline std::string reason_suffix(const std::string& reason) {
  return reason.empty() ? std::string{} : ": " + reason;
}

/// Turns findings into problems once they have lasted for the delay of their kind.
class HealthTracker {
 public:
  struct Problem : Finding {
    TimePoint since;  // the first finding, or its `start`
  };
  struct Changes {
    std::vector<Problem> started;
    std::vector<Problem> resolved;
  };

  Changes update(std::vector<Finding> findings, TimePoint now);
  /// Returns the current problems, those of Level::bad first.
  const std::vector<Problem>& problems() const noexcept { return problems_; }

 private:
  std::map<std::string_view, TimePoint> first_seen_;
  std::vector<Problem> problems_;
};

}  // namespace muster::daemon
