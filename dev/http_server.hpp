#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>

#include "dev/http_text.hpp"
#include "dev/mesos/master_api.hpp"

namespace muster::dev {

/// Speaks HTTP the way libprocess does: keep-alive, pipelining, gzip when asked for, a body even
/// for HEAD; and event streams. Knows nothing of Mesos or Marathon: what to answer is the
/// handler's business.
///
/// Single-threaded, on its executor. close(), then join(), then destroy.
class HttpServer {
 public:
  struct Options {
    std::function<ApiResponse(const ApiRequest&)> handler;
    /// The records every new event stream starts with.
    std::function<std::vector<std::string>()> stream_head = [] {
      return std::vector<std::string>{};
    };
    /// Told of each stream that began (true) or ended; it may publish.
    std::function<void(bool began, const std::string& peer)> stream_changed =
        [](bool, const std::string&) {};
    StreamFormat form = mesos_stream();
    std::vector<std::string> heartbeat;  // records
    double heartbeat_seconds = 15;
    /// Mesos' --max_operator_event_stream_subscribers: the oldest leaves for a newcomer.
    std::size_t max_streams = 1000;
  };

  HttpServer(boost::asio::any_io_executor executor, Options options);
  ~HttpServer();
  HttpServer(const HttpServer&) = delete;
  HttpServer& operator=(const HttpServer&) = delete;

  /// Takes over a listening TCP socket, made in whatever network namespace it should answer in.
  void listen(int listening_socket);
  /// Sends each record to every event stream.
  void publish(const std::vector<std::string>& records);
  /// Event streams say nothing, not even that they live, until this is called with false.
  void freeze(bool frozen);
  /// Ends every event stream properly, as a master does to one of too many.
  void hang_up();
  /// Closes the listening socket and every connection, streams without their last chunk: what
  /// clients see when a master is killed. listen() may follow.
  void close();
  boost::asio::awaitable<void> join();

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace muster::dev
