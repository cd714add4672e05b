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

/// The processes of the emulated Marathon, one leading and one standing by: answers, event streams,
/// and the questions of its own health checks, which it asks over the network as any other machine
/// would.
/// On the executor's thread only, and never destroyed while that runs.
class MarathonServer {
 public:
  struct Context {
    boost::asio::any_io_executor executor;
    Marathon& marathon;
    int net;                               // the network namespace it is in
    std::array<std::string, 2> addresses;  // there; the first leads
    std::string framework_id;
    std::string credentials;  // "user:password"; empty: nobody is asked
    std::function<void(const std::string& task_id)> kill;
  };

  explicit MarathonServer(Context context);
  void start();
  /// Sends Marathon's new events.
  void publish();

  // What happens to it on command, in marathon_faults.cpp.
  /// The other process leads, a moment later.
  void fail_over();
  /// Neither takes connections for `seconds`.
  void go_away(double seconds);
  /// Every request is answered with "503" or "401", or not at all ("silent"), until recover().
  void refuse(const std::string& how);
  void recover();
  /// For people: "leading", "gone", "answering 503".
  std::string state() const;

 private:
  enum class Mood : std::uint8_t { well, gone, leaderless, unauthorized, silent };

  ApiResponse answer(std::size_t process, const ApiRequest& request);
  ApiResponse well_answer(std::size_t process, const ApiRequest& request);
  MasterFaults::Acts acts();
  void listen();
  /// Whoever leads next knows what is stored, and nothing else.
  void lose_leader(Mood mood);
  boost::asio::awaitable<void> recover_after(double seconds, std::uint64_t term);
  bool checks() const noexcept { return mood_ == Mood::well || mood_ == Mood::unauthorized; }
  boost::asio::awaitable<void> check_all();
  boost::asio::awaitable<void> check(Marathon::Job job);
  boost::asio::awaitable<void> check_readiness(Marathon::Job job);

  Context context_;
  MarathonIdentity identity_;
  MasterFaults faults_;
  std::array<std::unique_ptr<HttpServer>, 2> http_;
  std::array<bool, 2> listening_{};
  std::size_t leads_ = 0;
  Mood mood_ = Mood::well;
  std::uint64_t term_ = 0;  // counts leaders: answers to a former one's checks are nobody's
  TaskGroup tasks_;
};

}  // namespace muster::dev
