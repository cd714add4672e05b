#include "base/io/http/session.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ssl/stream.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/core/tcp_stream.hpp>
#include <boost/beast/http/buffer_body.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/read.hpp>

#include "base/assert.hpp"
#include "base/io/http/certificates.hpp"
#include "base/io/http/connect.hpp"
#include "base/io/http/gzip_decoder.hpp"
#include "base/io/token.hpp"

namespace muster::http {
namespace asio = boost::asio;
namespace beast = boost::beast;
namespace {

constexpr std::uint32_t kMaxHeader = 32 * 1024;
constexpr std::size_t kMaxHeaderValue = 400;
/// Beast reads no more at once than its buffer has room for, and makes one of 512 octets.
constexpr std::size_t kReadAhead = std::size_t{64} * 1024;
/// Compressed bytes per read. Other work on the executor waits while they are decoded.
constexpr std::size_t kCompressedReadBytes = 4096;

/// Returns `host:port`. Proxies such as nginx reject a Host header with a path (RFC 9110 §7.2).
std::string host_header(const Url& url) {
  const std::string whole = to_string(Url{url.tls, url.host, url.port});
  return whole.substr(whole.find("//") + 2);
}

/// Beast's serializer is not used because it doubles the compile time of this file.
std::string serialize(const HttpRequest& request, const Url& url) {
  std::string text = (request.post ? "POST " : "GET ") + request.target + " HTTP/1.1\r\n";
  const auto add_header = [&text](const std::string& name, const std::string& value) {
    text += name + ": " + value + "\r\n";
  };
  add_header("Host", host_header(url));
  add_header("User-Agent", "muster");
  // Mesos compares media types as text: it rejects a charset parameter with 415, and
  // application/recordio with 406.
  add_header("Accept", request.accept);
  if (request.accept_gzip) add_header("Accept-Encoding", "gzip");
  if (request.post) {
    add_header("Content-Type", "application/json");
    add_header("Content-Length", std::to_string(request.body.size()));
  } else {
    add_header("Connection", "close");
  }
  if (!request.authorization.empty()) add_header("Authorization", request.authorization);
  return text + "\r\n" + (request.post ? request.body : "");
}

std::string value_of(const beast::http::response_header<>& head, beast::http::field field) {
  const auto value = head[field];
  return std::string{value.substr(0, kMaxHeaderValue)};
}

}  // namespace

class HttpSession::Impl {
 public:
  using Tls = asio::ssl::stream<beast::tcp_stream>;

  Impl(const asio::any_io_executor& executor, Url url, asio::ssl::context* tls)
      : url_{std::move(url)} {
    if (url_.tls) {
      MUSTER_ASSERT(tls != nullptr);
      tls_.emplace(beast::tcp_stream{executor}, *tls);
    } else {
      plain_.emplace(executor);
    }
    parser_.header_limit(kMaxHeader);
    parser_.body_limit(boost::none);  // whoever reads the pieces has a limit of its own
    buffer_.reserve(kReadAhead);
  }

  beast::tcp_stream& lowest() { return tls_ ? tls_->next_layer() : *plain_; }

  asio::awaitable<Result<void>> connect(std::vector<IpAddress> addresses, Duration limit) {
    auto connecting = connect_to_first(std::move(addresses), url_.port, limit);
    auto socket = co_await std::move(connecting);
    if (!socket) co_return socket.error();
    lowest().socket() = std::move(*socket);
    is_connected_ = true;
    lowest().expires_after(limit);
    ErrorCode ignored;
    lowest().socket().set_option(asio::ip::tcp::no_delay{true}, ignored);
    lowest().socket().set_option(asio::socket_base::keep_alive{true}, ignored);
    if (!tls_) co_return Result<void>{};
    tls_->set_verify_mode(asio::ssl::verify_peer);
    if (!set_expected_host()) co_return ErrorCode{asio::error::invalid_argument};
    const auto [shaken] = co_await tls_->async_handshake(asio::ssl::stream_base::client, kToken);
    if (shaken) co_return shaken;
    co_return Result<void>{};
  }

  asio::awaitable<Result<HttpHead>> ask(HttpRequest request, Duration limit) {
    if (tls_) co_return co_await ask_on(*tls_, std::move(request), limit);
    co_return co_await ask_on(*plain_, std::move(request), limit);
  }

  asio::awaitable<Result<std::size_t>> read_some(std::span<char> into, Duration limit) {
    lowest().expires_after(limit);
    return gzip_ ? read_gzip(into) : read_raw(into);
  }

  FailedConnection after(const ErrorCode& error) {
    return {error, is_connected_, tls_ ? tls_->native_handle() : nullptr};
  }

  const Url& url() const { return url_; }

  std::optional<Validity> peer_validity() {
    if (!tls_) return std::nullopt;
    return validity_of(SSL_get0_peer_certificate(tls_->native_handle()));
  }

  std::optional<Endpoint> peer() {
    ErrorCode error;
    const auto remote = lowest().socket().remote_endpoint(error);
    const auto port = Port::from(remote.port());
    if (error || !port) return std::nullopt;
    if (remote.address().is_v4()) {
      return Endpoint{IpAddress{remote.address().to_v4().to_bytes()}, *port};
    }
    return Endpoint{IpAddress{remote.address().to_v6().to_bytes()}, *port};
  }

 private:
  /// OpenSSL checks the host itself, so that the verification result names a mismatch.
  bool set_expected_host() {
    SSL* const ssl = tls_->native_handle();
    X509_VERIFY_PARAM* const expected = SSL_get0_param(ssl);
    if (IpAddress::parse(url_.host)) {  // RFC 6066 §3: an address is not sent as the server name
      return X509_VERIFY_PARAM_set1_ip_asc(expected, url_.host.c_str()) == 1;
    }
    return !url_.host.empty() &&
           X509_VERIFY_PARAM_set1_host(expected, url_.host.data(), url_.host.size()) == 1 &&
           SSL_ctrl(ssl, SSL_CTRL_SET_TLSEXT_HOSTNAME, TLSEXT_NAMETYPE_host_name,
                    url_.host.data()) == 1;
  }

  asio::awaitable<Result<std::size_t>> read_raw(std::span<char> into) {
    return tls_ ? read_on(*tls_, into) : read_on(*plain_, into);
  }

  asio::awaitable<Result<std::size_t>> read_gzip(std::span<char> into) {
    std::array<char, kCompressedReadBytes> compressed{};
    while (const auto decoded = gzip_->read(into)) {
      if (*decoded > 0) co_return *decoded;
      const auto size = co_await read_raw(compressed);
      if (!size || (*size == 0 && gzip_->complete())) co_return size;
      if (*size == 0) break;
      gzip_->feed({compressed.data(), *size});
    }
    co_return make_error_code(boost::system::errc::bad_message);
  }

  template <class Stream>
  asio::awaitable<Result<HttpHead>> ask_on(Stream& stream, HttpRequest request, Duration limit) {
    const std::string message = serialize(request, url_);
    lowest().expires_after(limit);
    const auto [write_error, written] =
        co_await asio::async_write(stream, asio::buffer(message), kToken);
    if (write_error) co_return write_error;
    const auto [error, size] =
        co_await beast::http::async_read_header(stream, buffer_, parser_, kToken);
    if (error) co_return error;
    HttpHead head;
    head.status = parser_.get().result_int();
    head.location = value_of(parser_.get(), beast::http::field::location);
    head.www_authenticate = value_of(parser_.get(), beast::http::field::www_authenticate);
    if (beast::iequals(parser_.get()[beast::http::field::content_encoding], "gzip")) {
      gzip_ = std::make_unique<GzipDecoder>();
    } else if (const auto length = parser_.content_length()) {
      head.content_length = *length;
    }
    co_return head;
  }

  template <class Stream>
  asio::awaitable<Result<std::size_t>> read_on(Stream& stream, std::span<char> into) {
    auto& body = parser_.get().body();
    body.data = into.data();
    body.size = into.size();
    while (!parser_.is_done() && body.size == into.size()) {
      const auto [error, size] =
          co_await beast::http::async_read_some(stream, buffer_, parser_, kToken);
      if (error && error != beast::http::error::need_buffer) {
        // What came with the end of the connection is still worth having.
        if (body.size < into.size()) break;
        co_return error;
      }
    }
    co_return into.size() - body.size;
  }

  Url url_;
  bool is_connected_ = false;
  std::optional<beast::tcp_stream> plain_;  // one of the two
  std::optional<Tls> tls_;
  beast::flat_buffer buffer_;
  beast::http::response_parser<beast::http::buffer_body> parser_;
  std::unique_ptr<GzipDecoder> gzip_;  // null unless the body is compressed
};

HttpSession::HttpSession(asio::any_io_executor executor, Url url, asio::ssl::context* tls)
    : impl_{std::make_unique<Impl>(executor, std::move(url), tls)} {}
HttpSession::HttpSession(HttpSession&&) noexcept = default;
HttpSession& HttpSession::operator=(HttpSession&&) noexcept = default;
HttpSession::~HttpSession() = default;

asio::awaitable<Result<void>> HttpSession::connect(std::vector<IpAddress> addresses,
                                                   Duration limit) {
  return impl_->connect(std::move(addresses), limit);
}
asio::awaitable<Result<HttpHead>> HttpSession::ask(HttpRequest request, Duration limit) {
  return impl_->ask(std::move(request), limit);
}
asio::awaitable<Result<std::size_t>> HttpSession::read_some(std::span<char> into, Duration limit) {
  return impl_->read_some(into, limit);
}
FailedConnection HttpSession::after(const ErrorCode& error) const {
  return impl_->after(error);
}
const Url& HttpSession::url() const {
  return impl_->url();
}
std::optional<Endpoint> HttpSession::peer() const {
  return impl_->peer();
}
std::optional<Validity> HttpSession::peer_validity() const {
  return impl_->peer_validity();
}

}  // namespace muster::http
