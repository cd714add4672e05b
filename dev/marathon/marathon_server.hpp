#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>

#include "base/io/task_group.hpp"
#include "dev/http_server.hpp"
#include "dev/marathon/marathon_api.hpp"
#include "dev/marathon/marathon_state.hpp"
#include "dev/mesos/master_faults.hpp"

namespace muster::dev {

/// Runs the emulated Marathon's leader and standby: their HTTP servers, event streams and health
/// check probes. Probes use the network, as they would from a separate host.
/// Use it only on the executor's thread, and destroy it only after the executor has stopped.
class MarathonServer {
 public:
  struct Context {
    boost::asio::any_io_executor executor;
    Marathon& marathon;
    int net;                               // the descriptor of its network namespace
    std::array<std::string, 2> addresses;  // the first one is the initial leader
    std::string framework_id;
    std::string credentials;              // "user:password"; empty disables authentication
    bool stand_ins;                       // stand-in servers replace the commands of deployed apps
    std::function<void()> follow_orders;  // called when Marathon may have new orders
    std::function<void(const std::string&)> register_url;  // receives the URL of each new leader
  };

  explicit MarathonServer(Context context);
  void start();
  /// Sends Marathon's new events.
  void publish();

  // Fault injection.
  /// Makes the standby the leader after `seconds`, in which nothing is scheduled.
  void fail_over(double seconds = kElectionSeconds);
  /// Makes both processes refuse connections for `seconds`.
  void stop_for(double seconds);
  /// Responds to every request with "503" or "401", or not at all ("silent"), until recover().
  void refuse(const std::string& how);
  void recover();
  /// Returns a description such as "leading", "gone" or "answering 503".
  std::string state() const;

 private:
  enum class Mode : std::uint8_t { normal, gone, leaderless, unauthorized, silent };

  ApiResponse respond(std::size_t process, const ApiRequest& request);
  ApiResponse normal_response(std::size_t process, const ApiRequest& request);
  MasterFaults::Acts acts();
  void listen();
  /// Discards the state that a leader keeps only in memory.
  void reset_leader(Mode mode);
  boost::asio::awaitable<void> recover_after(double seconds, std::uint64_t term);
  bool runs_checks() const noexcept { return mode_ == Mode::normal || mode_ == Mode::unauthorized; }
  /// Sends Marathon's events, and passes on its orders.
  void flush();
  void poll();
  boost::asio::awaitable<void> hand_over(double seconds);
  boost::asio::awaitable<void> check(CheckJob job);
  boost::asio::awaitable<void> check_readiness(CheckJob job);

  Context context_;
  MarathonIdentity identity_;
  MasterFaults faults_;
  std::array<std::unique_ptr<HttpServer>, 2> http_;
  std::array<bool, 2> listening_{};
  std::size_t leader_ = 0;
  Mode mode_ = Mode::normal;
  std::uint64_t term_ = 0;  // incremented by each fault; results from earlier terms are discarded
  TaskGroup tasks_;
};

}  // namespace muster::dev
