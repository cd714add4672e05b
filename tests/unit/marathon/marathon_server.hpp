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
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/read_until.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>

#include "base/io/task_group.hpp"
#include "base/io/token.hpp"

namespace muster::marathon::testing {

inline std::string answer(std::string_view status, std::string_view body,
                          std::string_view headers = {}) {
  return "HTTP/1.1 " + std::string{status} + "\r\nContent-Length: " + std::to_string(body.size()) +
         "\r\n" + std::string{headers} + "\r\n" + std::string{body};
}

/// A Marathon on loopback that says byte for byte what the test wants.
class MarathonServer {
 public:
  explicit MarathonServer(boost::asio::io_context& context)
      : acceptor_{context, {boost::asio::ip::address_v4::loopback(), 0}},
        group_{context.get_executor()} {
    group_.spawn(accept());
  }

  std::string url() const {
    return "http://127.0.0.1:" + std::to_string(acceptor_.local_endpoint().port());
  }

  std::string info = R"({"frameworkId":"F","version":"1.8.222","elected":true})";
  std::map<std::string, std::string> apps;  // id → the app's JSON
  /// What is said instead to a question for this target; "": nothing, until the client leaves.
  std::function<std::optional<std::string>(const std::string& target)> instead;
  std::string prefix;  // of all paths; other requests get a 404
  std::vector<std::string> requests;
  std::size_t streams = 0;  // that are open

  /// How many questions there were whose target begins so.
  std::size_t asked(std::string_view target) const {
    std::size_t count = 0;
    for (const std::string& request : requests) {
      if (request.starts_with("GET " + std::string{target})) ++count;
    }
    return count;
  }
  /// Sends to all who follow the events.
  void say(const std::string& text) {
    said_ += text;
    more_.cancel();
  }
  void event(const std::string& type, const std::string& app) {
    say("event: " + type + "\r\ndata: {\"appId\":\"" + app + "\"}\r\n\r\n");
  }
  /// Ends all event streams.
  void cut() {
    ++cuts_;
    more_.cancel();
  }

  void stop() {
    acceptor_.close();
    group_.stop();
  }
  boost::asio::awaitable<void> join() { return group_.join(); }

 private:
  using Socket = boost::asio::ip::tcp::socket;

  boost::asio::awaitable<void> accept() {
    for (;;) {
      Socket socket = co_await acceptor_.async_accept(boost::asio::use_awaitable);
      group_.spawn(serve(std::move(socket)));
    }
  }

  boost::asio::awaitable<void> serve(Socket socket) {
    std::string text;
    const auto [error, head] = co_await boost::asio::async_read_until(
        socket, boost::asio::dynamic_buffer(text), "\r\n\r\n", kToken);
    if (error) co_return;
    requests.push_back(text);
    std::string target = text.substr(4, text.find(' ', 4) - 4);
    target = target.starts_with(prefix) ? target.substr(prefix.size()) : "/v2/apps/outside-prefix";
    const std::optional<std::string> other = instead ? instead(target) : std::nullopt;
    if (other && other->empty()) {
      char octet = 0;
      co_await socket.async_read_some(boost::asio::buffer(&octet, 1), kToken);
    } else if (!other && target.starts_with("/v2/events")) {
      co_await stream(socket);
    } else {
      const std::string said = other ? *other : told(target);
      co_await boost::asio::async_write(socket, boost::asio::buffer(said), kToken);
    }
  }

  /// As Jetty has it: neither a length nor chunks, and one's own event at once.
  boost::asio::awaitable<void> stream(Socket& socket) {
    std::string more =
        "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream;charset=UTF-8\r\nConnection: "
        "close\r\n\r\n\r\nevent: event_stream_attached\r\ndata: {}\r\n\r\n";
    const unsigned cuts = cuts_;
    ++streams;
    for (;;) {
      const auto [error, written] =
          co_await boost::asio::async_write(socket, boost::asio::buffer(more), kToken);
      if (error) break;
      if (said_.empty()) co_await more_.async_wait(kToken);
      if (cuts != cuts_) break;
      more = std::exchange(said_, {});
    }
    --streams;
  }

  std::string told(const std::string& target) const {
    const std::string path = target.substr(0, target.find('?'));
    if (path == "/v2/info") return answer("200 OK", info);
    if (path == "/v2/apps") {
      std::string all;
      for (const auto& [id, app] : apps) all += (all.empty() ? "" : ",") + app;
      return answer("200 OK", "{\"apps\":[" + all + "]}");
    }
    const std::string id = path.substr(std::string_view{"/v2/apps"}.size());
    const auto app = apps.find(id);
    if (app != apps.end()) return answer("200 OK", "{\"app\":" + app->second + "}");
    return answer("404 Not Found", "{\"message\":\"App '" + id + "' does not exist\"}");
  }

  boost::asio::ip::tcp::acceptor acceptor_;
  boost::asio::steady_timer more_{acceptor_.get_executor(),
                                  boost::asio::steady_timer::time_point::max()};
  std::string said_;
  unsigned cuts_ = 0;
  TaskGroup group_;
};

}  // namespace muster::marathon::testing
