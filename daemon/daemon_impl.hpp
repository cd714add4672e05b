#pragma once

// Of daemon.cpp and daemon_*.cpp alone.

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/json/object.hpp>
#include <prometheus/counter.h>
#include <prometheus/gauge.h>
#include <prometheus/registry.h>

#include "base/io/large_pages.hpp"
#include "base/io/log_once.hpp"
#include "base/io/task_group.hpp"
#include "base/io/token.hpp"
#include "cluster/core/cluster.hpp"
#include "cluster/core/external.hpp"
#include "daemon/changes.hpp"
#include "daemon/control.hpp"
#include "daemon/daemon.hpp"
#include "daemon/gossip/cluster_query.hpp"
#include "daemon/gossip/mesh.hpp"
#include "daemon/health/health.hpp"
#include "daemon/lb/address_guard.hpp"
#include "daemon/lb/connection_resets.hpp"
#include "daemon/lb/static_vips.hpp"
#include "daemon/marathon/marathons.hpp"
#include "daemon/name_queue.hpp"
#include "daemon/network/networks.hpp"
#include "daemon/queries/node_calls.hpp"
#include "daemon/saver.hpp"
#include "daemon/version.hpp"
#include "dns/io/server.hpp"
#include "edge/core/dns_names.hpp"
#include "edge/io/certificate_watch.hpp"
#include "edge/io/edge.hpp"
#include "host/only_one.hpp"
#include "host/upstreams.hpp"
#include "lb/io/balancer.hpp"
#include "mesos/io/agent_poller.hpp"
#include "mesos/io/observer.hpp"
#include "metrics/exposition.hpp"
#include "metrics/http_server.hpp"

namespace muster::daemon {

namespace asio = boost::asio;

struct ApiSources;

constexpr unsigned kWorkers = 2;  // parsing and serialising; more would only add memory

class Daemon::Impl {
 public:
  Impl(Config config, std::function<Config()> reload);
  int run();
  bool starts_anew() const { return can_balance_ || (mesh_ != nullptr && mesh_->starts_anew()); }

 private:
  // daemon.cpp: starting and ending.
  void make_http();
  bool listen();
  bool take_over_kernel();
  void log_startup() const;
  void log_first_readiness();

  // daemon_watch.cpp: what nobody tells it.
  asio::awaitable<void> look_around();
  void note_age();
  void look_at_resolver();
  void look_for_left_behind();
  void look_beside();
  void look_whether_left();
  void look_for_driver();

  // daemon_problems.cpp: what is wrong, from the parts to those who tell it.
  Parts parts();
  void look_for_problems();
  void name_empty_vips(const std::vector<std::string>& names);

  // daemon_edge.cpp: the way in from outside.
  void make_edge();
  void remove_stale_edge_config() const;
  void prepare_health(const ApiSources& sources);
  bool listen_for_health();
  asio::awaitable<void> serve_health();
  void update_edge_knowledge();
  void update_edge_dns_names();
  std::optional<EdgeState> edge_state() const;

  // daemon_state.cpp: the cluster's state, from who tells it to whom it is for.
  std::optional<ClusterDelta> restore();
  void observe(Observation observation);
  void observe_agent_state(const Observation& observation);
  asio::awaitable<void> watch_agent();
  void work_on();
  void serve_kept_names();
  bool note(const ClusterDelta& delta);
  void deliver(const ClusterDelta& delta);
  asio::awaitable<void> watch_names();
  void report_problems();
  asio::awaitable<void> watch_cluster_timer();
  asio::awaitable<void> end_start();
  asio::awaitable<void> with_large_pages();
  bool has_names() const;
  Saver::Save begin_save();
  void finish_saving(int status);

  // daemon_vips.cpp: static VIPs and reserved addresses.
  StaticVips::Hooks static_vip_hooks();
  AddressGuard::Hooks address_guard_hooks();

  // daemon_drain.cpp: `muster drain` and `muster undrain`.
  boost::json::object control_drain(const boost::json::object& request, bool drain,
                                    Control::Peer peer);

  // daemon_requests.cpp: what a running daemon is told.
  void open_control();
  boost::json::object control(const boost::json::object& request, Control::Peer peer);
  asio::awaitable<void> follow_upstreams();
  void take_upstreams(const host::SystemUpstreams& found);
  void reconfigure_dns();
  void apply_overlay_ranges(lb::forward::OverlayTraffic traffic);
  void reload();
  asio::awaitable<void> wait_for_signal();

  Config config_;
  std::function<Config()> reload_;
  prometheus::Registry registry_;
  metrics::Exposition exposition_{registry_, {kVersion, kRevision}};
  prometheus::Family<prometheus::Counter>& problems_;
  prometheus::Gauge& speaking_;
  prometheus::Gauge& held_own_;
  asio::io_context context_{1};
  asio::thread_pool workers_{kWorkers};
  asio::thread_pool answers_{1};  // of HTTP: they do not wait for a large state to be parsed
  asio::thread_pool counts_{1};   // reads conntrack: no answer waits for a million connections
  asio::thread_pool disk_{1};     // what is written: nothing else waits for a disk that hangs
  TimePoint started_ = Clock::now();
  cluster::Cluster cluster_;
  cluster::External external_{
      {}, started_, config_.gossip.enabled ? cluster::External::kSettle : Duration{0}};
  StaticVips static_vips_{context_.get_executor(), config_, cluster_, external_,
                          static_vip_hooks()};
  AddressGuard address_guard_{context_.get_executor(), config_, external_, address_guard_hooks()};
  bool working_ = false;                    // work_on() is under way
  std::shared_ptr<Observation> in_work_;    // keeps its destruction for us to place
  std::optional<host::OnlyOne> only_;       // before what it is held for
  std::unique_ptr<lb::Balancer> balancer_;  // null: switched off
  bool balances_ = false;                   // it has started
  bool can_balance_ = false;                // it has not, and could by now
  bool trying_driver_ = false;              // it is being found out
  std::string left_behind_;                 // what an earlier run's tables still do
  TimePoint known_at_{};                    // when all that is served was last known to be so
  std::string resolver_undone_;             // why this machine's resolver asks muster no more
  bool looking_at_resolver_ = false;
  std::unique_ptr<dns::Server> dns_;
  NameQueue names_{[this] { return !balances_ || balancer_->is_settled(); },
                   [this](const ClusterDelta& delta) {
                     if (dns_ != nullptr) dns_->apply(delta);
                   }};
  asio::steady_timer names_timer_{context_};
  std::vector<dns::Upstream> upstreams_;  // that it was given
  std::vector<Prefix> overlay_ranges_;    // including previous ranges that are still in use
  bool looking_at_upstreams_ = false;
  std::unique_ptr<mesos::Observer> observer_;  // null: no masters are configured
  std::unique_ptr<mesos::AgentPoller> agent_;  // null: the master says what runs here
  std::unique_ptr<Marathons> marathons_;
  std::unique_ptr<Networks> networks_;
  std::unique_ptr<Mesh> mesh_;  // null: this node is by itself
  Questions questions_{context_.get_executor()};
  std::unique_ptr<edge::Edge> edge_;  // null: without an [edge] section
  edge::DnsNames edge_names_;
  std::unique_ptr<edge::CertificateWatch> edge_certificates_;
  NodeCalls calls_;
  std::function<bool()> is_ready_;  // evaluates the conditions of /readyz
  bool logged_ready_ = false;
  TimePoint serves_since_{};
  TimePoint edge_first_update_{};  // when the first fresh cluster state arrived
  struct Health {
    std::unique_ptr<metrics::HttpServer> server;
    Endpoint at;
    bool open = false;
    ErrorCode error = {};  // why it is not
    std::string why = {};  // the same for people, with the program that has the port
  };
  std::vector<Health> health_;  // edge.health_port's, at each address
  std::string health_error_;    // of one that is not open; empty: all are
  struct Http {
    std::unique_ptr<metrics::HttpServer> server;
    Endpoint at;
    const char* option;  // that says so
  };
  std::vector<Http> http_;            // metrics.listen's first
  std::unique_ptr<Control> control_;  // null: none is wanted, or none could be had
  asio::steady_timer cluster_timer_{context_};
  RecentChanges changes_;
  ConnectionResets resets_{context_.get_executor(), counts_, cluster_.view()};
  std::uint64_t deltas_ = 0;  // that have changed the state
  LostNodes lost_nodes_;
  UnservedVips unserved_;
  ForeignChanges foreign_;
  Problems found_;
  prometheus::Family<prometheus::Gauge>& found_gauges_ =
      prometheus::BuildGauge()
          .Name("muster_problem")
          .Help("1 while this node has a problem of this kind, as listed in /v1/status")
          .Register(registry_);
  prometheus::Family<prometheus::Gauge>& empty_vips_ =
      prometheus::BuildGauge()
          .Name("muster_vip_without_backends")
          .Help("1 for a declared VIP that has no usable backend; the number of series is limited")
          .Register(registry_);
  std::map<std::string, prometheus::Gauge*> empty_vip_gauges_;
  std::optional<LargePages> large_pages_;  // while a start restores: docs/adr/001
  bool complete_ = false;                  // what was last delivered as such
  LogOnce log_once_;
  std::unique_ptr<Saver> saver_;  // null: nothing is kept
  TaskGroup tasks_{context_.get_executor()};
};

}  // namespace muster::daemon
