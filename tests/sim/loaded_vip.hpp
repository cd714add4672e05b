#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/rng.hpp"
#include "lb/core/load_tracker.hpp"
#include "lb/core/slots.hpp"
#include "lb/core/vip_table.hpp"

namespace muster::testing {

/// The clients and backends of one VIP. Each request uses a new connection.
struct Workload {
  std::size_t backends = 2;
  std::size_t nodes = 1;  // with clients
  double load = 0.5;      // the fraction of the backends' capacity, including bursts
  double request_seconds = 0.02;
  std::size_t workers = 1;    // the concurrent requests of a backend
  std::size_t backlog = 128;  // a backend drops SYNs while this many connections wait
  double timeout_seconds = 10;
  std::size_t burst = 0;  // the simultaneous requests of one node, every kBurstSeconds
  std::size_t pool = 0;   // the idle, long-lived connections of each node

  static constexpr double kBurstSeconds = 15;
  double requests_per_second() const {
    return load * static_cast<double>(backends * workers) / request_seconds;
  }
};

std::string to_string(const Workload& workload);

enum class Balancing : std::uint8_t {
  control,  // random choice without ejection
  random,
  least_connections,
};

/// Simulates a Workload in virtual time. Each client node runs the daemon's selection, ejection and
/// weights. Like the driver `nft`, it balances a retransmitted SYN again.
///
/// The requests depend only on the seed, so different kinds of Balancing get the same ones.
class LoadedVip {
 public:
  /// Counts the requests by the time at which they end.
  struct Totals {
    double requests = 0;
    double failures = 0;
    double retransmissions = 0;
    double ejections = 0;
    double ticks = 0;
    double largest_shares = 0;  // summed over the ticks

    double failure_rate() const { return failures / requests; }
    /// Returns the mean of a node's largest share, as a multiple of an equal share.
    double largest_share() const { return largest_shares / ticks; }
  };

  LoadedVip(const Workload& workload, Balancing balancing, std::uint64_t seed);
  LoadedVip(const LoadedVip&) = delete;
  LoadedVip& operator=(const LoadedVip&) = delete;

  Totals run(double seconds);

  /// The backend does no work for that time. Its kernel still fills the backlog.
  void pause(std::size_t backend, double seconds);
  /// Kills the task. The nodes learn that after a second, and get its successor after `seconds`.
  void replace(std::size_t backend, double seconds);
  /// The backend responds to each request immediately, with an error.
  void return_errors(std::size_t backend) { servers_.at(backend).returns_errors = true; }
  /// The network loses this fraction of the SYNs to the backend.
  void lose_syns(std::size_t backend, double fraction) { servers_.at(backend).loss = fraction; }

 private:
  struct Connection {
    double started = 0;
    double work_seconds = 0;  // 0 for a pooled connection
    unsigned syns = 0;
    unsigned refusals = 0;
    std::optional<std::size_t> server = {};  // set once it is established
    double established = 0;
  };
  using Connections = std::map<std::uint64_t, Connection>;  // in the order of their start

  struct Node {
    lb::VipTable table;
    lb::LoadTracker load;
    lb::Slots slots;
    double largest_share = 1;
    Connections requests;
    Connections pool;
    std::uint64_t attempts = 0;
    std::uint64_t ticks = 0;
  };

  /// A request stays in the queue after its client has timed out.
  struct Job {
    Node* node;
    std::uint64_t id;
    double seconds;
  };
  struct Server {
    std::deque<Job> queue;
    std::size_t busy_workers = 0;
    double paused_until = 0;
    double loss = 0;
    bool is_killed = false;
    bool returns_errors = false;
  };

  TimePoint now() const;
  void schedule(double delay, std::function<void()> action);
  void declare(std::size_t server, bool is_running);

  // The clients.
  void send_steady_request();
  void send_burst();
  void send_request(Node& node);
  void renew_pooled(Node& node, std::uint64_t former_id);
  void send_syn(Node& node, Connections& connections, std::uint64_t id);
  void finish(Node& node, std::uint64_t id, bool has_succeeded);

  // The backends.
  bool drops_syn(std::size_t server);
  void start_jobs(std::size_t server);
  void complete(std::size_t server, const Job& job);

  // The daemon.
  void tick(Node& node);
  void report_failure(Node& node, const Endpoint& backend);
  void start_probes(Node& node);
  void probe(Node& node, const Endpoint& backend, unsigned syns);
  void sample(Node& node);
  void program(Node& node);

  Workload workload_;
  Balancing balancing_;
  Rng request_rng_;
  Rng network_rng_;
  std::vector<Server> servers_;  // a successor is appended
  std::deque<Node> nodes_;
  std::multimap<double, std::function<void()>> events_;
  double seconds_ = 0;
  std::uint64_t last_id_ = 0;
  Totals totals_;
};

/// Returns a number in [low, high).
double uniform(Rng& rng, double low = 0, double high = 1);

}  // namespace muster::testing
