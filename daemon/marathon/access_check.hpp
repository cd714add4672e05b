#pragma once

#include <string>

#include <boost/asio/awaitable.hpp>
#include <prometheus/registry.h>

#include "base/io/http/ask_metrics.hpp"
#include "base/io/resolver.hpp"
#include "daemon/runtime.hpp"
#include "marathon/io/client.hpp"

namespace muster::daemon {

/// Tests this node's credentials and CA bundle for Marathon. Only the watcher uses them otherwise,
/// so a mistake would stay hidden until a rollout had reached the last node.
class MarathonAccessCheck {
 public:
  /// Throws ConfigError if a secret is unreadable.
  explicit MarathonAccessCheck(Runtime& runtime);

  /// Sends one request to each server. After a rejection, it repeats itself with backoff.
  asio::awaitable<void> run(CheckRun& run);
  /// Returns the rejection, or an empty string if a server accepts this node or none responds.
  const std::string& error() const noexcept { return error_; }

 private:
  asio::awaitable<bool> is_accepted(http::Url url, std::string& rejection);

  Runtime& runtime_;
  const marathon::ClientOptions options_;
  prometheus::Registry unexported_registry_;  // the client has metrics of the same names
  http::AskMetrics metrics_;
  Resolver resolver_;
  std::string error_;
  TimePoint rejected_at_{};
  Duration retry_pause_{0};
};

}  // namespace muster::daemon
