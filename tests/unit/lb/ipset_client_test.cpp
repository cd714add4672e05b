#include <atomic>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstring>
#include <functional>
#include <future>
#include <mutex>
#include <sys/socket.h>
#include <sys/un.h>
#include <thread>
#include <unistd.h>

#include <doctest/doctest.h>

#include "lb/io/ipset/client.hpp"
#include "lb/io/kernel/driver.hpp"
#include "tests/support/test_folder.hpp"

namespace muster::lb::ipset {
namespace {

using namespace testing;

/// Imitates muster-ipset. Closes the connection if the handler returns an empty string.
class FakeHelper {
 public:
  using Handler = std::function<std::string(const std::string&)>;

  explicit FakeHelper(Handler handler) : path_{(directory_.path() / "helper").string()} {
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    std::memcpy(&address.sun_path[0], path_.data(), path_.size());
    listener_ = ::socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
    REQUIRE(::bind(listener_, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0);
    REQUIRE(::listen(listener_, 4) == 0);
    thread_ = std::thread{[this, handler = std::move(handler)] { run(handler); }};
  }
  FakeHelper(const FakeHelper&) = delete;
  FakeHelper& operator=(const FakeHelper&) = delete;
  ~FakeHelper() {
    ::shutdown(listener_, SHUT_RDWR);
    thread_.join();
    ::close(listener_);
  }
  const std::string& path() const { return path_; }
  int connections() const { return connections_; }

 private:
  void run(const Handler& handler) {
    for (;;) {
      const int connection = ::accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC);
      if (connection < 0) return;
      ++connections_;
      std::string request(65536, '\0');
      for (;;) {
        const auto size = ::recv(connection, request.data(), request.size(), 0);
        if (size <= 0) break;
        const std::string response = handler(request.substr(0, static_cast<std::size_t>(size)));
        if (response.empty()) break;
        ::send(connection, response.data(), response.size(), MSG_NOSIGNAL);
      }
      ::close(connection);
    }
  }

  TestFolder directory_;
  std::string path_;
  int listener_ = -1;
  std::atomic<int> connections_ = 0;
  std::thread thread_;
};

TEST_CASE("requests share one connection, and errors carry the helper's message") {
  const FakeHelper helper{[](const std::string& request) {
    return request == "remove" ? "ok\nipset muster-vips" : "no there is no such set";
  }};
  Client client{helper.path()};
  const auto removed = client.request("remove", 5);
  REQUIRE(removed.has_value());
  CHECK(*removed == std::vector<std::string>{"ipset muster-vips"});
  const auto refused = client.request("edit\nadd x 1.2.3.4", 5);
  REQUIRE_FALSE(refused.has_value());
  CHECK(refused.error().value() == EINVAL);
  CHECK(client.detail() == "there is no such set");
  CHECK(helper.connections() == 1);
}

TEST_CASE("a request is repeated once if the helper exits") {
  int requests = 0;
  const FakeHelper helper{[&requests](const std::string&) { return ++requests == 2 ? "" : "ok"; }};
  Client client{helper.path()};
  for (int i = 0; i < 3; ++i) CHECK(client.request("rules", 5).has_value());
  CHECK(requests == 4);
  CHECK(helper.connections() == 2);
}

TEST_CASE("a missing helper, a timeout and a malformed response produce different errors") {
  Client unconnected{"/nowhere/muster-ipset.sock"};
  CHECK(unconnected.request("rules", 5).error() == Errc::no_ipset_helper);
  CHECK(unconnected.detail().contains("/nowhere/muster-ipset.sock: No such file"));

  const FakeHelper malformed{[](const std::string&) { return "220 smtp.example ready"; }};
  Client malformed_client{malformed.path()};
  CHECK(malformed_client.request("rules", 5).error().value() == EINVAL);
  CHECK(malformed_client.detail().contains(malformed.path()));

  std::promise<void> timed_out;
  const FakeHelper slow{[release = timed_out.get_future().share()](const std::string&) {
    release.wait_for(std::chrono::seconds{60});
    return "ok";
  }};
  Client slow_client{slow.path()};
  CHECK(slow_client.request("rules", 1).error().value() == ETIMEDOUT);
  timed_out.set_value();
}

TEST_CASE("a signal does not fail a pending request") {
  const auto previous = std::signal(SIGUSR1, [](int) {});
  {
    const FakeHelper helper{[requester = ::pthread_self()](const std::string&) {
      for (int i = 0; i < 20; ++i) {  // at least one signal arrives while the client is in recv()
        ::pthread_kill(requester, SIGUSR1);
        std::this_thread::sleep_for(std::chrono::milliseconds{5});
      }
      return "ok";
    }};
    Client client{helper.path()};
    CHECK(client.request("rules", 20).has_value());
  }
  (void)std::signal(SIGUSR1, previous);
}

TEST_CASE("cancel() interrupts a pending request") {
  std::promise<void> received;
  std::promise<void> finished;
  std::once_flag first_request;
  const FakeHelper helper{[&, release = finished.get_future().share()](const std::string&) {
    std::call_once(first_request, [&] { received.set_value(); });
    release.wait_for(std::chrono::seconds{60});
    return "ok";
  }};
  Client client{helper.path()};
  std::thread canceller{[&client, request = received.get_future()] {
    request.wait_for(std::chrono::seconds{60});
    client.cancel();
  }};
  const auto response = client.request("rules", 20);
  canceller.join();
  finished.set_value();
  REQUIRE_FALSE(response.has_value());
  CHECK(response.error().value() != ETIMEDOUT);
}

}  // namespace
}  // namespace muster::lb::ipset
