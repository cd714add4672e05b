#include "cli/trace/front_door.hpp"

#include <chrono>
#include <memory>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <utility>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ssl/context.hpp>
#include <boost/asio/ssl/stream.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http.hpp>

#include "base/io/async.hpp"
#include "base/io/to_asio.hpp"
#include "base/io/token.hpp"
#include "edge/io/certs/fields.hpp"

namespace muster::cli {
namespace {

namespace asio = boost::asio;
namespace http = boost::beast::http;
using Socket = asio::ip::tcp::socket;

void read_certificate(SSL* connection, const std::string& host, Reception& out) {
  const std::unique_ptr<X509, decltype(&X509_free)> certificate{
      SSL_get1_peer_certificate(connection), X509_free};
  if (certificate == nullptr) return;
  const std::int64_t ends = edge::certs::unix_time(X509_get0_notAfter(certificate.get()));
  const std::int64_t begins = edge::certs::unix_time(X509_get0_notBefore(certificate.get()));
  const std::int64_t now = std::chrono::system_clock::to_time_t(std::chrono::system_clock::now());
  out.hosts = edge::certs::hosts_of(certificate.get());
  out.ends = edge::certs::format_date(ends);
  out.fits = X509_check_host(certificate.get(), host.data(), host.size(), 0, nullptr) == 1 &&
             begins <= now && now < ends;
}

template <class Stream>
asio::awaitable<ErrorCode> ask(Stream& stream, const WebRequest& request, Reception& out) {
  http::request<http::empty_body> question{http::verb::get, request.target, 11};
  question.set(http::field::host, request.host_header());
  question.set(http::field::user_agent, "muster");
  question.keep_alive(false);
  const auto [write_error, written] = co_await http::async_write(stream, question, kToken);
  if (write_error) co_return write_error;
  boost::beast::flat_buffer buffer;
  http::response_parser<http::empty_body> parser;
  const auto [error, size] = co_await http::async_read_header(stream, buffer, parser, kToken);
  if (error) co_return error;
  out.status = parser.get().result_int();
  out.location = parser.get()[http::field::location];
  co_return ErrorCode{};
}

/// The certificate is there even where no answer follows.
asio::awaitable<Result<Reception>> enter(Endpoint haproxy, WebRequest request) {
  Reception out;
  asio::ssl::context context{asio::ssl::context::tls_client};
  asio::ssl::stream<Socket> tls{co_await asio::this_coro::executor, context};
  Socket& socket = tls.next_layer();
  const auto at = to_asio<asio::ip::tcp::endpoint>(haproxy);
  auto [error] = co_await socket.async_connect(at, kToken);
  if (!error && request.https) {
    SSL_ctrl(tls.native_handle(), SSL_CTRL_SET_TLSEXT_HOSTNAME, TLSEXT_NAMETYPE_host_name,
             request.host.data());
    std::tie(error) = co_await tls.async_handshake(asio::ssl::stream_base::client, kToken);
    if (!error) read_certificate(tls.native_handle(), request.host, out);
  }
  if (!error && request.https) {
    error = co_await ask(tls, request, out);
  } else if (!error) {
    error = co_await ask(socket, request, out);
  }
  if (error) out.error = error.message();
  co_return out;
}

}  // namespace

Reception knock(const Endpoint& haproxy, const WebRequest& request, Duration limit) {
  asio::io_context context;
  Result<Reception> found = asio::error::make_error_code(asio::error::timed_out);
  std::exception_ptr failure;
  const TimePoint began = Clock::now();
  asio::co_spawn(context, with_timeout(enter(haproxy, request), limit),
                 [&](std::exception_ptr error, Result<Reception> value) {
                   failure = error;
                   found = std::move(value);
                 });
  context.run();
  if (failure) std::rethrow_exception(failure);
  Reception out;
  if (found) {
    out = *std::move(found);
  } else {
    out.error = found.error().message();
  }
  out.milliseconds = std::chrono::duration<double, std::milli>{Clock::now() - began}.count();
  return out;
}

}  // namespace muster::cli
