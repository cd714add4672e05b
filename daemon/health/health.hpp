#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "base/time.hpp"
#include "cluster/core/cluster.hpp"
#include "daemon/health/lost_nodes.hpp"
#include "daemon/health/unserved_vips.hpp"
#include "dns/io/server.hpp"
#include "lb/io/balancer.hpp"
#include "mesos/io/agent_poller.hpp"
#include "mesos/io/observer.hpp"

/// What is wrong with this node, decided here and nowhere else. The status page, `muster status`,
/// `muster check`, the log and the metrics show it, so that none of them can be greener than
/// another.
namespace muster::daemon {

/// warn: the node serves, but somebody should look. bad: it does not serve as it should.
enum class Level : std::uint8_t { warn, bad };
std::string_view to_string(Level) noexcept;

/// One kind of trouble, with all that there is of it in one sentence. No number in it counts on
/// while nothing happens: people hear a changed sentence as news.
struct Finding {
  std::string_view kind;  // one of kKinds
  Level level = Level::warn;
  std::string text;
};

struct Kind {
  std::string_view name;
  /// What is over sooner belongs to a start, a deploy, an upgrade or the election of a master.
  Duration patience;
};
/// In the order in which they are told.
inline constexpr std::array kKinds{
    Kind{"no_state", Duration{20'000}},        // the node does not know yet what there is
    Kind{"kernel", Duration{5'000}},           // the kernel does not balance what it should
    Kind{"left_behind", Duration{0}},          // an earlier run's tables still balance
    Kind{"rules_changed", Duration{0}},        // again and again, by another program
    Kind{"dns", Duration{10'000}},             // the cluster's names are not answered
    Kind{"cut_off", Duration{10'000}},         // the others cannot be heard
    Kind{"gossip", Duration{10'000}},          // they are heard, and their state does not come
    Kind{"state_old", Duration{20'000}},       // Mesos does not say what there is
    Kind{"agent_silent", Duration{30'000}},    // the Mesos agent beside this node does not
    Kind{"marathon", Duration{30'000}},        // its own health checks are not known
    Kind{"tasks_held", Duration{30'000}},      // Mesos has suddenly forgotten many
    Kind{"hosts_held", Duration{0}},           // too many hosts died at once
    Kind{"nodes_down", Duration{10'000}},      // others' hosts or daemons
    Kind{"agents_unseen", Duration{30'000}},   // Mesos has lost sight of them on living hosts
    Kind{"agents_untold", Duration{120'000}},  // their muster has stopped, and they have not
    Kind{"vips_declared", Duration{10'000}},   // `[[vip]]` of nodes that do not agree
    Kind{"vips_empty", Duration{0}},           // no instance can serve them; see UnservedVips
    Kind{"edge", Duration{10'000}},            // the way in from outside
    Kind{"networks", Duration{10'000}},        // in which containers have addresses of their own
    Kind{"ports", Duration{0}},                // source ports towards one endpoint
    Kind{"limits", Duration{0}},               // another bound of the kernel
    Kind{"descriptors", Duration{5'000}},      // of this process
    Kind{"upstreams", Duration{10'000}},       // name servers for names of others
    Kind{"resolver", Duration{10'000}},        // this machine asks muster no more
    Kind{"not_saved", Duration{0}},            // a restart would begin with an old state
    Kind{"certificates", Duration{0}},         // they run out
    Kind{"namespaces", Duration{30'000}},      // containers' that are not served
};

/// The other nodes, as gossip sees them.
struct Others {
  std::size_t alive = 1;  // this node included
  std::uint16_t port = 0;
  LostNodes::Found lost;
  bool isolated = false;  // none of several can be heard
  bool yielded = false;   // another has this node's id
  std::size_t held = 0;   // deaths of hosts that are not acted on
  std::string trouble;    // Mesh::trouble()
  std::chrono::nanoseconds state_age{0};
  bool publishes = false;  // this node does
  std::string publisher;   // the address of another that does; empty: none is known
  bool deaf = false;       // no master answers that one
};

/// What is known of Marathon's own health checks, where some node is to ask for them.
struct MarathonChecks {
  bool answered = false;                 // by a Marathon, to some node
  std::string error = {};                // of this node, if it is one that asks
  std::vector<std::string> unable = {};  // nodes whose muster knows nothing of them
};

/// The way in from outside through this node.
struct EdgeState {
  bool answers = false;  // its HAProxy does
  std::string error = {};
  std::string disk_error = {};          // why HAProxy's files are old
  std::set<std::string> left_out = {};  // apps whose labels HAProxy refuses
  std::vector<Port> lost_ports = {};    // for hosts, that another program has
  std::string health_error = {};        // why edge.health_port is not open
  std::string unlabelled = {};          // who tells what runs, if its muster leaves out the labels
  std::set<std::string> closed_apps = {};    // apps whose service port cannot be opened
  std::set<std::string> refused_files = {};  // in edge.d
};

/// How the state gets to the disk.
struct Saving {
  std::string path;
  std::string error;  // of the last try; empty: there was none
  bool hangs = false;
};

/// A certificate that is used now, in Unix time.
struct Certificate {
  std::string what;  // "the Mesos master's certificate"
  std::int64_t begins = 0;
  std::int64_t ends = 0;
};

/// How the daemon's parts are. What is not there is switched off.
struct Parts {
  cluster::Cluster::Status cluster = {};
  std::size_t unseen_agents = 0;
  std::vector<std::string> untold_agents = {};  // addresses of nodes that have stopped
  std::optional<mesos::Observer::Status> master = {};
  std::optional<mesos::AgentPoller::Status> agent = {};
  std::optional<Others> others = {};
  std::optional<MarathonChecks> marathon = {};
  std::optional<lb::Balancer::Status> lb = {};
  std::string left_behind = {};   // what an earlier run's tables still do
  std::size_t rules_changed = 0;  // times another program did that lately: ForeignChanges
  std::optional<dns::Server::Status> dns = {};
  std::string resolver_undone = {};  // why this machine's resolver asks muster no more
  Saving saving = {};
  double descriptors_used = 0;  // 0 to 1
  UnservedVips::Found unserved = {};
  std::vector<std::string> vip_troubles = {};      // Mesh::vip_troubles()
  std::vector<std::string> network_troubles = {};  // Networks::problems()
  std::vector<Certificate> certificates = {};
  std::vector<std::string> refused_certificates = {};  // "www.pem: there is no key for it"
  std::optional<EdgeState> edge = {};
  TimePoint now{};
  std::int64_t unix_time = 0;
};

/// How often another program has changed muster's rules of late.
class ForeignChanges {
 public:
  static constexpr std::chrono::minutes kLately{30};
  /// What follows sooner is of the same restart of a firewall.
  static constexpr std::chrono::seconds kTogether{10};
  static constexpr std::size_t kMany = 3;

  /// `total` of all times; to be called once a second.
  std::size_t note(double total, TimePoint now);

 private:
  double total_ = 0;
  std::deque<TimePoint> seen_;  // kMany at most
};

/// Whether this node asks a master, and not another one for it.
bool asks(const mesos::Observer::Status&);

/// Returns true if the master is waiting for its agents. The cluster also holds its state while
/// credentials hide all tasks, but that does not end by itself. `master` may be null.
bool is_recovering(const cluster::Cluster::Status& cluster, const mesos::Observer::Status* master);

/// Follows "publisher ADDRESS". A follower cannot distinguish the two causes.
inline constexpr std::string_view kPublisherHasNoTasks =
    " receives no tasks from Mesos, because the master is unreachable or the credentials lack "
    "permissions; run `muster status` on that node";

/// Everything that is wrong at this moment, at most one of a kind, in the order of kKinds.
std::vector<Finding> judge(const Parts&);

/// What judge() finds, over time.
class Problems {
 public:
  struct Problem : Finding {
    TimePoint since;
  };
  struct News {
    std::vector<Problem> begun;
    std::vector<Problem> over;
  };
  /// What has lasted for its kind's patience is a problem, from the first time it was found.
  News take(std::vector<Finding> found, TimePoint now);
  /// The bad ones first.
  const std::vector<Problem>& now() const noexcept { return now_; }

 private:
  std::map<std::string_view, TimePoint> since_;
  std::vector<Problem> now_;
};

}  // namespace muster::daemon
