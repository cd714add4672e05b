#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/ssl/context.hpp>

#include "base/endpoint.hpp"
#include "base/io/http/certificates.hpp"
#include "base/io/http/failure.hpp"
#include "base/io/http/url.hpp"
#include "base/result.hpp"
#include "base/time.hpp"

namespace muster::http {

struct HttpRequest {
  bool post = false;
  std::string target;                       // "/state"
  std::string body;                         // JSON, where post
  std::string authorization;                // whole value of the header; empty: none
  std::string accept = "application/json";  // Mesos and Marathon compare it as text
  bool aside = false;                       // a question beside what a status tells of
  bool accept_gzip = false;                 // not for streams, which compression would delay
};

/// The head of an answer; header values are cut to what a log line bears.
struct HttpHead {
  unsigned status = 0;
  std::string location;
  std::string www_authenticate;
  std::optional<std::uint64_t> content_length;  // of the decoded body, so unknown with gzip
};

/// One connection, one request, one answer read piece by piece. Any wait that takes longer than
/// its limit closes the connection and gives beast::error::timeout.
class HttpSession {
 public:
  /// `tls` must outlive the session; it is needed where url.tls.
  HttpSession(boost::asio::any_io_executor executor, Url url, boost::asio::ssl::context* tls);
  HttpSession(HttpSession&&) noexcept;
  HttpSession& operator=(HttpSession&&) noexcept;
  ~HttpSession();

  /// Takes the first address that answers; with TLS, shakes hands, for which it has `limit` once
  /// more, and verifies the certificate against the URL's host.
  boost::asio::awaitable<Result<void>> connect(std::vector<IpAddress> addresses, Duration limit);
  boost::asio::awaitable<Result<HttpHead>> ask(HttpRequest request, Duration limit);
  /// The next octets of the body, its chunks already joined; 0 at its proper end. A connection
  /// that ends before that is an error. A gzip body is decoded, and is errc::bad_message if
  /// invalid.
  boost::asio::awaitable<Result<std::size_t>> read_some(std::span<char> into, Duration limit);
  /// Returns the state after an error of connect() or ask(). It is valid while the session exists.
  FailedConnection after(const ErrorCode& error) const;
  const Url& url() const;
  /// The server's end of the connection.
  std::optional<Endpoint> peer() const;
  /// Of the server's certificate; nothing without TLS.
  std::optional<Validity> peer_validity() const;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace muster::http
