#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/read_until.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>

#include "base/io/token.hpp"
#include "tests/support/loopback_server.hpp"

namespace muster::marathon::testing {

inline std::string http_response(std::string_view status, std::string_view body,
                                 std::string_view headers = {}) {
  return "HTTP/1.1 " + std::string{status} + "\r\nContent-Length: " + std::to_string(body.size()) +
         "\r\n" + std::string{headers} + "\r\n" + std::string{body};
}

/// A fake Marathon on loopback, whose responses a test can override byte for byte.
class MarathonServer : public muster::testing::LoopbackServer {
 public:
  explicit MarathonServer(boost::asio::io_context& context)
      : LoopbackServer{context}, wakeup_{context, boost::asio::steady_timer::time_point::max()} {}

  std::string url() const { return "http://127.0.0.1:" + std::to_string(port()); }

  std::string info = R"({"frameworkId":"F","version":"1.8.222","elected":true})";
  std::map<std::string, std::string> apps;  // id → the app's JSON
  /// Returns the raw response for a request target, or nullopt for the default response. An empty
  /// string makes the server hang until the client disconnects.
  std::function<std::optional<std::string>(const std::string& target)> override_response;
  std::string prefix;  // of all paths; other requests get a 404
  std::vector<std::string> requests;
  std::size_t streams = 0;  // number of open event streams

  /// Counts the GET requests whose target starts with `target`.
  std::size_t request_count(std::string_view target) const {
    std::size_t count = 0;
    for (const std::string& request : requests) {
      if (request.starts_with("GET " + std::string{target})) ++count;
    }
    return count;
  }
  /// Sends raw text on the event stream. With several open streams, only one receives it.
  void send_to_stream(const std::string& text) {
    unsent_ += text;
    wakeup_.cancel();
  }
  void event(const std::string& type, const std::string& app) {
    send_to_stream("event: " + type + "\r\ndata: {\"appId\":\"" + app + "\"}\r\n\r\n");
  }
  /// Ends all event streams.
  void close_streams() {
    ++generation_;
    wakeup_.cancel();
  }

 private:
  boost::asio::awaitable<void> serve(Socket socket) override {
    std::string text;
    const auto [error, head] = co_await boost::asio::async_read_until(
        socket, boost::asio::dynamic_buffer(text), "\r\n\r\n", kToken);
    if (error) co_return;
    requests.push_back(text);
    std::string target = text.substr(4, text.find(' ', 4) - 4);
    target = target.starts_with(prefix) ? target.substr(prefix.size()) : "/v2/apps/outside-prefix";
    const std::optional<std::string> custom =
        override_response ? override_response(target) : std::nullopt;
    if (custom && custom->empty()) {
      char byte = 0;
      co_await socket.async_read_some(boost::asio::buffer(&byte, 1), kToken);
    } else if (!custom && target.starts_with("/v2/events")) {
      co_await stream(socket);
    } else {
      const std::string response = custom ? *custom : default_response(target);
      co_await boost::asio::async_write(socket, boost::asio::buffer(response), kToken);
    }
  }

  /// Streams as Jetty does, without Content-Length or chunks. Starts with event_stream_attached.
  boost::asio::awaitable<void> stream(Socket& socket) {
    std::string text =
        "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream;charset=UTF-8\r\nConnection: "
        "close\r\n\r\n\r\nevent: event_stream_attached\r\ndata: {}\r\n\r\n";
    const unsigned generation = generation_;
    ++streams;
    for (;;) {
      const auto [error, written] =
          co_await boost::asio::async_write(socket, boost::asio::buffer(text), kToken);
      if (error) break;
      if (unsent_.empty()) co_await wakeup_.async_wait(kToken);
      if (generation != generation_) break;
      text = std::exchange(unsent_, {});
    }
    --streams;
  }

  std::string default_response(const std::string& target) const {
    const std::string path = target.substr(0, target.find('?'));
    if (path == "/v2/info") return http_response("200 OK", info);
    if (path == "/v2/apps") {
      std::string all;
      for (const auto& [id, app] : apps) all += (all.empty() ? "" : ",") + app;
      return http_response("200 OK", "{\"apps\":[" + all + "]}");
    }
    const std::string id = path.substr(std::string_view{"/v2/apps"}.size());
    const auto app = apps.find(id);
    if (app != apps.end()) return http_response("200 OK", "{\"app\":" + app->second + "}");
    return http_response("404 Not Found", "{\"message\":\"App '" + id + "' does not exist\"}");
  }

  boost::asio::steady_timer wakeup_;
  std::string unsent_;
  unsigned generation_ = 0;
};

}  // namespace muster::marathon::testing
