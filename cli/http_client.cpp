#include "cli/http_client.hpp"

#include <chrono>
#include <memory>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <utility>

#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ssl/context.hpp>
#include <boost/asio/ssl/stream.hpp>
#include <boost/asio/write.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http/read.hpp>
#include <boost/beast/http/string_body.hpp>

#include "base/io/http/authorities.hpp"
#include "base/io/to_asio.hpp"
#include "base/io/token.hpp"
#include "cli/block_on.hpp"
#include "edge/io/certs/fields.hpp"

namespace muster::cli {
namespace {

namespace asio = boost::asio;
namespace http = boost::beast::http;
using asio::ip::tcp;

constexpr std::uint64_t kMaxReply = 1ULL << 30;
/// Beast reads only as much as fits in the buffer, and at most this much.
constexpr std::size_t kReadBufferBytes = 65'536;

struct Request {
  Endpoint server;
  std::string host_header;
  std::string target;
  bool read_body = false;
};

template <class Stream>
Operation exchange(Stream& stream, Request request, HttpReply& reply) {
  const std::string header = "GET " + request.target + " HTTP/1.1\r\nHost: " + request.host_header +
                             "\r\nUser-Agent: muster\r\nConnection: close\r\n\r\n";
  const auto [write_error, written] =
      co_await asio::async_write(stream, asio::buffer(header), kToken);
  if (write_error) co_return write_error;
  reply.is_request_sent = true;
  boost::beast::flat_buffer buffer;
  buffer.reserve(kReadBufferBytes);
  http::response_parser<http::string_body> parser;
  parser.body_limit(kMaxReply);
  parser.header_limit(kReadBufferBytes);  // the default is below HAProxy's limit
  while (!(request.read_body ? parser.is_done() : parser.is_header_done())) {
    const auto [error, size] = co_await http::async_read_some(stream, buffer, parser, kToken);
    if (error) co_return error;
  }
  reply.status = parser.get().result_int();
  reply.body = std::move(parser.get().body());
  reply.location = parser.get()[http::field::location];
  co_return ErrorCode{};
}

Operation request_plain(Request request, HttpReply& reply) {
  tcp::socket socket{co_await asio::this_coro::executor};
  const auto server = to_asio<tcp::endpoint>(request.server);
  const auto [error] = co_await socket.async_connect(server, kToken);
  if (error) co_return error;
  Operation exchanging = exchange(socket, std::move(request), reply);
  co_return co_await std::move(exchanging);
}

PeerCertificate peer_certificate(SSL* connection, const std::string& host) {
  const std::unique_ptr<X509, decltype(&X509_free)> certificate{
      SSL_get1_peer_certificate(connection), X509_free};
  if (certificate == nullptr) return {};
  const std::int64_t not_after = edge::certs::unix_time(X509_get0_notAfter(certificate.get()));
  const std::int64_t not_before = edge::certs::unix_time(X509_get0_notBefore(certificate.get()));
  const std::int64_t now = std::chrono::system_clock::to_time_t(std::chrono::system_clock::now());
  const bool matches =
      X509_check_host(certificate.get(), host.data(), host.size(), 0, nullptr) == 1;
  const long result = SSL_get_verify_result(connection);
  return {.hosts = edge::certs::hosts_of(certificate.get()),
          .expiry_date = edge::certs::format_date(not_after),
          .valid = matches && not_before <= now && now < not_after,
          .verify_error = result == X509_V_OK ? "" : X509_verify_cert_error_string(result)};
}

Operation request_tls(Request request, std::string host, HttpProbe& probe) {
  asio::ssl::context context{asio::ssl::context::tls_client};
  muster::http::trust_system_authorities(context.native_handle());
  asio::ssl::stream<tcp::socket> tls{co_await asio::this_coro::executor, context};
  const auto server = to_asio<tcp::endpoint>(request.server);
  const auto [connect_error] = co_await tls.next_layer().async_connect(server, kToken);
  if (connect_error) co_return connect_error;
  SSL_ctrl(tls.native_handle(), SSL_CTRL_SET_TLSEXT_HOSTNAME, TLSEXT_NAMETYPE_host_name,
           host.data());
  const auto [error] = co_await tls.async_handshake(asio::ssl::stream_base::client, kToken);
  if (error) co_return error;
  probe.certificate = peer_certificate(tls.native_handle(), host);
  Operation exchanging = exchange(tls, std::move(request), probe.reply);
  co_return co_await std::move(exchanging);
}

void record(const Completion& completion, HttpProbe& probe) {
  if (completion.error == std::errc::timed_out && probe.reply.is_request_sent) {
    probe.error = "accepted the connection, but did not respond in time";
  } else if (completion.error) {
    probe.error = completion.error.message();
  }
  probe.is_refused = completion.error == std::errc::connection_refused;
  probe.milliseconds = completion.milliseconds;
}

}  // namespace

Result<HttpReply> http_get(const Endpoint& server, const std::string& path, Duration limit) {
  HttpReply reply;
  const Completion completion =
      block_on(request_plain({server, to_string(server), path, true}, reply), limit);
  if (completion.error) return completion.error;
  return reply;
}

std::vector<HttpProbe> probe_http(const std::vector<Endpoint>& servers, const Url& url,
                                  Duration limit) {
  std::vector<HttpProbe> probes(servers.size());
  std::vector<Operation> requests;
  for (std::size_t i = 0; i < servers.size(); ++i) {
    requests.push_back(request_plain({servers[i], url.host_header(), url.target}, probes[i].reply));
  }
  const std::vector<Completion> completions = block_on(std::move(requests), limit);
  for (std::size_t i = 0; i < servers.size(); ++i) record(completions[i], probes[i]);
  return probes;
}

HttpProbe probe_https(const Endpoint& server, const Url& url, Duration limit) {
  HttpProbe probe;
  Operation request = request_tls({server, url.host_header(), url.target}, url.host, probe);
  record(block_on(std::move(request), limit), probe);
  return probe;
}

}  // namespace muster::cli
