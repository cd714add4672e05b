#include "base/io/http/connect.hpp"

#include <chrono>
#include <optional>
#include <utility>
#include <vector>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <doctest/doctest.h>

#include "tests/support/skip.hpp"

using namespace muster;
using namespace muster::http;
using namespace std::chrono_literals;
namespace asio = boost::asio;
using asio::ip::tcp;

namespace {

IpAddress ip(const char* text) {
  return *IpAddress::parse(text);
}

/// A listener. If `mute`, its backlog is full, so the kernel drops further SYNs like a firewall.
class Listener {
 public:
  Listener(asio::io_context& context, const char* address, std::uint16_t port, bool mute = false)
      : acceptor_{context}, filler_{context} {
    const tcp::endpoint at{asio::ip::make_address(address), port};
    acceptor_.open(at.protocol());
    acceptor_.bind(at);
    acceptor_.listen(mute ? 0 : 16);
    if (mute) filler_.connect(acceptor_.local_endpoint());
  }
  Port port() const { return *Port::from(acceptor_.local_endpoint().port()); }

 private:
  tcp::acceptor acceptor_;
  tcp::socket filler_;
};

struct Connected {
  std::optional<IpAddress> to;
  ErrorCode error;
  std::chrono::steady_clock::duration took{};
};

asio::awaitable<void> attempt(std::vector<IpAddress> addresses, Port port, Duration limit,
                              Connected& out) {
  const auto begun = std::chrono::steady_clock::now();
  auto connecting = connect_to_first(std::move(addresses), port, limit);
  const auto socket = co_await std::move(connecting);
  out.took = std::chrono::steady_clock::now() - begun;
  if (socket) {
    out.to = IpAddress::parse(socket->remote_endpoint().address().to_string());
  } else {
    out.error = socket.error();
  }
}

Connected connect(asio::io_context& context, std::vector<IpAddress> addresses, Port port,
                  Duration limit) {
  Connected out;
  asio::co_spawn(context, attempt(std::move(addresses), port, limit, out),
                 [](const std::exception_ptr& failure) { CHECK_FALSE(failure); });
  context.run();
  context.restart();
  return out;
}

}  // namespace

TEST_SUITE_BEGIN("mesos/io/connect");

TEST_CASE("an unresponsive address does not block the next one") {
  asio::io_context context;
  const Listener mute{context, "127.0.0.1", 0, true};
  const Listener also_mute{context, "127.0.0.2", mute.port().number(), true};
  const Listener good{context, "127.0.0.3", mute.port().number()};
  const Connected found =
      connect(context, {ip("127.0.0.1"), ip("127.0.0.2"), ip("127.0.0.3")}, mute.port(), 10s);
  CHECK(found.to == ip("127.0.0.3"));
  CHECK(found.took >= 500ms);  // 250 ms per address, so that earlier addresses are preferred
}

TEST_CASE("all addresses are tried within the timeout, however many there are") {
  asio::io_context context;
  const Listener mute{context, "127.0.0.1", 0, true};
  const Listener good{context, "127.0.0.3", mute.port().number()};
  std::vector<IpAddress> addresses(40, ip("127.0.0.1"));
  addresses.push_back(ip("127.0.0.3"));
  CHECK(connect(context, addresses, mute.port(), 2s).to == ip("127.0.0.3"));
}

TEST_CASE("connection attempts alternate between IPv4 and IPv6") {
  asio::io_context context;
  const Listener mute{context, "127.0.0.1", 0, true};
  std::optional<Listener> good;
  try {
    good.emplace(context, "::1", mute.port().number());
  } catch (const boost::system::system_error&) {
    muster::testing::skip("the loopback interface has no IPv6 address");
    return;
  }
  std::vector<IpAddress> addresses(30, ip("127.0.0.1"));
  addresses.push_back(ip("::1"));
  const Connected found = connect(context, addresses, mute.port(), 20s);
  CHECK(found.to == ip("::1"));
  CHECK(found.took < 3s);  // tried second, not thirty-first
}

TEST_CASE("connecting fails with the last error, or with a timeout") {
  asio::io_context context;
  std::optional<Listener> gone{std::in_place, context, "127.0.0.1", std::uint16_t{0}};
  const Port port = gone->port();
  gone.reset();
  const Connected refused = connect(context, {ip("127.0.0.1"), ip("127.0.0.2")}, port, 10s);
  CHECK(refused.error == asio::error::connection_refused);
  const Listener mute{context, "127.0.0.1", 0, true};
  CHECK(connect(context, {ip("127.0.0.1")}, mute.port(), 50ms).error == asio::error::timed_out);
  CHECK(connect(context, {}, port, 1s).error == asio::error::host_not_found);
}

TEST_CASE("an unresponsive or refusing address does not use up the connect timeout") {
  asio::io_context context;
  const Listener mute{context, "127.0.0.1", 0, true};
  const Listener also_mute{context, "127.0.0.2", mute.port().number(), true};
  const Listener good{context, "127.0.0.3", mute.port().number()};
  const Connected found =
      connect(context, {ip("127.0.0.1"), ip("127.0.0.2"), ip("127.0.0.3")}, mute.port(), 10s);
  CHECK(found.to == ip("127.0.0.3"));
  CHECK(found.took < 5s);
  const Connected refused = connect(context, {ip("127.0.0.4"), ip("127.0.0.5")}, mute.port(), 10s);
  CHECK(refused.error == asio::error::connection_refused);
  CHECK(refused.took < 5s);
}

TEST_SUITE_END();
