#include <optional>
#include <string>
#include <sys/socket.h>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/read_until.hpp>
#include <boost/asio/ssl/context.hpp>
#include <boost/asio/ssl/stream.hpp>
#include <boost/asio/write.hpp>
#include <doctest/doctest.h>

#include "base/io/token.hpp"
#include "dev/cluster/health.hpp"
#include "tests/support/test_certificates.hpp"

namespace asio = boost::asio;
using asio::ip::tcp;
using namespace muster::dev;

namespace {

/// Responds to one HTTPS request with `status`, using a self-signed certificate.
asio::awaitable<void> serve_https(tcp::acceptor& acceptor, std::string status) {
  const auto certificate = muster::testing::TestCertificate::make("nobody", nullptr, "");
  asio::ssl::context context{asio::ssl::context::tls_server};
  SSL_CTX_use_certificate(context.native_handle(), certificate.certificate.get());
  SSL_CTX_use_PrivateKey(context.native_handle(), certificate.key.get());
  auto [error, socket] = co_await acceptor.async_accept(muster::kToken);
  asio::ssl::stream<tcp::socket> stream{std::move(socket), context};
  const auto [handshake_error] =
      co_await stream.async_handshake(asio::ssl::stream_base::server, muster::kToken);
  if (handshake_error) co_return;
  std::string request;
  co_await asio::async_read_until(stream, asio::dynamic_buffer(request), "\r\n\r\n",
                                  muster::kToken);
  CHECK(request.starts_with("GET /ok HTTP/1.1\r\n"));
  co_await asio::async_write(stream, asio::buffer("HTTP/1.1 " + status + "\r\n\r\n"),
                             muster::kToken);
}

bool passes(Probe probe, const std::string& status) {
  asio::io_context io;
  tcp::acceptor acceptor{io, {asio::ip::address_v4::loopback(), 0}};
  const std::uint16_t port = acceptor.local_endpoint().port();
  asio::co_spawn(io, serve_https(acceptor, status), asio::detached);
  std::optional<bool> passed;
  const int socket = ::socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  asio::co_spawn(io, probe_port(socket, port, probe, "/ok", 10),
                 [&](const std::exception_ptr& failure, bool result) {
                   CHECK(failure == nullptr);
                   passed = result;
                 });
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds{60};
  while (!passed) REQUIRE(io.run_one_until(deadline) > 0);
  return *passed;
}

}  // namespace

TEST_CASE("an HTTPS check accepts any certificate and evaluates the status code") {
  CHECK(passes(Probe::https, "200 OK"));
  CHECK(passes(Probe::https, "302 Found"));
  CHECK_FALSE(passes(Probe::https, "503 Service Unavailable"));
  CHECK_FALSE(passes(Probe::http, "200 OK"));
  CHECK(passes(Probe::connect, "200 OK"));
}
