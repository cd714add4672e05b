#pragma once

// Computes this node's part of the service map: which app calls which VIP.
//
// conntrack gives the source address of each connection to a VIP. A container's address identifies
// its task. Processes on the host network share the node's address, so they are identified by the
// owners of their sockets (SocketOwner, identify_caller()).
//
// A closed connection has no socket. Closed connections are divided among the callers that had
// sockets to the same VIP, mainly those that opened new ones (HostCallers).

#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/endpoint.hpp"
#include "lb/core/address_book.hpp"

namespace muster::lb {

struct Caller {
  enum class Kind : std::uint8_t {
    app,      // `name` is the result of app_name()
    process,  // a host process outside any known task; `name` is a program, a unit, or empty
    address,  // an unknown client that routes through this node; `name` is its address
  };
  Kind kind = Kind::process;
  std::string name = {};
  friend auto operator<=>(const Caller&, const Caller&) = default;
};

/// The traffic from one caller to one VIP.
struct Call {
  Caller from;
  Vip to;
  std::uint64_t open = 0;  // currently open connections
  double per_second = 0;   // new connections per second
};

/// Counts the conntrack entries from one address to one VIP.
struct FlowCount {
  static constexpr double kRecentSeconds = 10;
  /// With fewer recent connections than this, the rate is averaged over a longer window.
  static constexpr std::size_t kMinSample = 10;

  std::uint64_t open = 0;
  std::uint64_t closed = 0;           // closed, but still in conntrack
  std::uint64_t recently_closed = 0;  // the subset that closed in the last kRecentSeconds
  std::uint64_t reset = 0;            // reset or refused; conntrack keeps these for kRecentSeconds
  /// The seconds since the latest kMinSample connections closed, in ascending order.
  std::vector<double> latest_ages = {};

  void add_closed(double age_seconds);
  /// Estimates the connection rate from the last kRecentSeconds or, if that sample is small, from
  /// the latest kMinSample connections. conntrack keeps closed connections for `retention_seconds`.
  double per_second(double retention_seconds) const noexcept;
};

/// One conntrack entry.
struct Flow {
  enum class Stage : std::uint8_t {
    open,    // includes connections that are being established
    closed,  // closed normally
    reset,   // reset or refused
  };
  IpAddress source;
  Port port;  // the source port
  Vip vip;
  Stage stage = Stage::open;
  double remaining_seconds = 0;  // until the entry expires
};

/// A summary of the conntrack entries for all VIPs.
struct Flows {
  static constexpr std::size_t kMaxPairs = 10'000;
  static constexpr std::size_t kMaxLocalFlows = 100'000;

  struct LocalFlow {
    Port port;  // the source port on this node
    Vip vip;
    friend auto operator<=>(const LocalFlow&, const LocalFlow&) = default;
  };

  /// `is_local` is true if the flow's source is an address of this node.
  void add(const Flow& flow, bool is_local);
  double retention_seconds(Protocol protocol) const noexcept {
    return protocol == Protocol::tcp ? tcp_retention_seconds : udp_retention_seconds;
  }

  std::map<std::pair<IpAddress, Vip>, FlowCount> counts;
  std::vector<LocalFlow> local;        // open flows from this node's addresses
  std::uint64_t omitted = 0;           // flows that exceeded kMaxPairs or kMaxLocalFlows
  double tcp_retention_seconds = 120;  // how long conntrack keeps closed flows
  double udp_retention_seconds = 120;
};

/// Describes the process that owns a socket on the host network.
struct SocketOwner {
  std::string task = {};                // the Mesos task ID from its environment, if any
  std::string program = {};             // such as "nginx"; empty if unknown
  std::string cgroup = {};              // such as "/system.slice/nginx.service"; empty if unknown
  std::set<Port> listening_ports = {};  // the listening ports of all processes in that cgroup
};
/// Identifies the caller by its task ID, or else by the ports on which its cgroup listens. Shared
/// cgroups do not identify an app: with cgroup v1, all containers can be in Docker's or Mesos's
/// own.
Caller identify_caller(const SocketOwner& owner, const AddressBook& book);

/// Estimates each host process's share of the connections to a VIP by sampling sockets. Not
/// thread-safe.
class HostCallers {
 public:
  /// Starts a series of scans, and halves the weight of all earlier samples.
  void start_round();
  /// Starts a scan. The first scan of a round treats all sockets as old.
  void start_scan();
  void add_sample(const Vip& vip, const Caller& caller, std::uint64_t inode);
  /// Returns fractions that add up to 1, or nothing if no caller was sampled.
  std::vector<std::pair<Caller, double>> shares(const Vip& vip) const;

 private:
  std::map<Vip, std::map<Caller, double>> weights_;
  std::set<std::uint64_t> previous_inodes_;
  std::set<std::uint64_t> current_inodes_;
  int scans_ = 0;
};

/// Combines flows and socket samples into calls. `sockets` holds the known owners of `flows.local`.
std::vector<Call> aggregate_calls(const Flows& flows,
                                  const std::map<Flows::LocalFlow, Caller>& sockets,
                                  const HostCallers& host, const AddressBook& book);

}  // namespace muster::lb
