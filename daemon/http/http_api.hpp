#pragma once

#include <memory>
#include <string>
#include <vector>

#include "daemon/http/router.hpp"
#include "daemon/runtime.hpp"

namespace muster::daemon {

class BlockingQueries;
class ClusterState;
class HealthModule;

/// The HTTP servers of `metrics.listen` and `dns.http_listen`. They serve the status page,
/// /metrics and the routes of all modules.
class HttpApi final : public Module {
 public:
  HttpApi(Runtime& runtime, const ClusterState& state, HealthModule& health, const Router& router);

  /// Binds all servers. Returns false after logging an error.
  bool listen();
  void log_startup() const;
  void add_routes(Router& router) override;
  void start(TaskGroup& tasks) override;
  void reload() override { reloaded_at_ = Clock::now(); }
  /// Call it after each delta of the cluster.
  void wake_blocking_queries() const;

 private:
  struct Listener {
    std::unique_ptr<metrics::HttpServer> server;
    Endpoint endpoint;
    const char* key;  // in the configuration
    std::shared_ptr<BlockingQueries> blocking;
  };

  void add_listener(const char* key, const Endpoint& endpoint, std::vector<std::string> hosts,
                    bool mesos_dns_only);
  Reply dispatch(const Request& request, bool mesos_dns_only, BlockingQueries& blocking) const;
  Reply with_headers(Reply reply) const;
  asio::awaitable<Reply> with_headers_later(std::function<asio::awaitable<Reply>()> wait) const;
  Reply serve_status(const Request& request);
  api::Status current_status() const;

  Runtime& runtime_;
  const ClusterState& state_;
  HealthModule& health_;
  const Router& router_;
  std::string start_id_;
  TimePoint reloaded_at_ = TimePoint::min();  // earlier checks have tested other settings
  std::vector<Listener> listeners_;
};

}  // namespace muster::daemon
