#pragma once

#include <optional>
#include <vector>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/thread_pool.hpp>

#include "base/io/log_once.hpp"
#include "base/prefix.hpp"
#include "daemon/health/host_checks.hpp"
#include "dns/core/resolv_conf.hpp"

namespace muster::daemon {

/// Keeps musl's queries away from the fallback servers in /etc/resolv.conf; see
/// dns/io/fallback_table.hpp. Control thread only.
class FallbackGuard {
 public:
  /// Reads the file on `disk`, and installs, repairs or removes the rules.
  boost::asio::awaitable<void> refresh(CheckRun& run, boost::asio::thread_pool& disk,
                                       std::vector<Endpoint> listen);
  /// Clients need the fallbacks if muster refuses or fails a whole class of names.
  void set_clients_need_fallbacks(bool need);
  /// Sets the clients that may query external names. The others need the fallbacks.
  void set_recursion_from(std::vector<Prefix> clients);
  /// Removes the rules, unless a service manager may keep the sockets open for the next run.
  void stop();

 private:
  void apply();

  std::optional<dns::FallbackSetup> setup_;  // empty until the file has been read
  std::vector<Prefix> recursion_from_;
  bool clients_need_fallbacks_ = false;
  bool may_have_table_ = true;  // the previous run can have left one
  LogOnce log_once_;
};

}  // namespace muster::daemon
