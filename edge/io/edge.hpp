#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/thread_pool.hpp>
#include <prometheus/registry.h>

#include "base/cluster_delta.hpp"
#include "base/time.hpp"
#include "edge/core/additions.hpp"
#include "edge/core/apps.hpp"
#include "edge/core/haproxy_status.hpp"
#include "edge/core/permissions.hpp"
#include "edge/core/proxy.hpp"
#include "edge/io/stats_collector.hpp"

namespace muster::edge {

struct EdgeOptions {
  Scope scope;
  MainSettings settings;
  std::string master_socket;
  std::string crt_list;            // lists the valid certificates; may not exist yet
  std::string additions;           // the edge.d directory
  HaproxyPermissions permissions;  // HAProxy's permissions
  /// Called on the control thread, like the other functions.
  Apps::AppLookup find_app = [](const FrameworkId&, const std::string&) { return ScheduledApp{}; };
  /// Returns the apps that Marathon has scaled to zero.
  std::function<std::vector<std::pair<FrameworkId, const MarathonApp*>>()> suspended_apps = {};
  std::function<void(const RouteMoves&)> on_route_moves = [](const RouteMoves&) {};
  Duration settings_check_interval{5'000};
  /// The interval for retrying rejected files in edge.d, whose cause may have disappeared.
  Duration rejected_retry_interval{60'000};
};

/// Controls one HAProxy, which runs independently of the daemon. It updates the running process
/// through the runtime API, and maintains the files for the next one. Use it on the control thread
/// only; socket I/O and long computations run on a dedicated thread, and file I/O on `disk`.
class Edge {
 public:
  Edge(boost::asio::any_io_executor control, boost::asio::thread_pool& disk, EdgeOptions options,
       prometheus::Registry& registry);
  ~Edge();
  Edge(const Edge&) = delete;
  Edge& operator=(const Edge&) = delete;

  /// Queues the delta for run().
  void apply(const ClusterDelta& delta);
  /// Queues the check for run(); see Apps::set_policy_check().
  void set_policy_check(PolicyCheck check);
  void set_knowledge(ClusterKnowledge knowledge);
  /// Sets the files that an SSL_CERT label can refer to.
  void set_certificate_files(std::set<std::string> files);
  /// Replaces ClientTrust::internal_networks. A change reloads HAProxy.
  void set_internal_networks(std::vector<Prefix> networks);
  /// Runs until canceled, and leaves HAProxy running.
  boost::asio::awaitable<void> run();

  using Status = HaproxyStatus;
  const Status& status() const noexcept;
  /// Returns the HTTP and HTTPS ports that HAProxy cannot open.
  std::vector<Port> unavailable_http_ports() const;
  /// Returns true if this node can serve clients.
  bool is_ready() const {
    return status().responsive && unavailable_http_ports().empty() && closed_rule_files().empty();
  }
  /// Returns the rule files whose ports are closed, because their access rules cannot be loaded.
  std::set<std::string> closed_rule_files() const;
  /// Returns Proxy::open_ports() without the ports of closed_rule_files().
  std::set<Port> open_ports() const;
  /// Returns true if the app's port, or any app on `service_port`, has had a session since the
  /// daemon started. The port may be closed by now.
  bool has_served_clients(const AppPort& port, Port service_port) const;
  const Apps& apps() const noexcept;
  const Proxy& proxy() const noexcept;
  /// Returns HAProxy's statistics by app. The counter is thread-safe.
  const std::shared_ptr<StatsCollector>& stats_collector() const noexcept;

 private:
  class Controller;
  std::unique_ptr<Controller> controller_;
};

}  // namespace muster::edge
