#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include <boost/asio/awaitable.hpp>

#include "base/io/http/ask.hpp"

namespace muster::http {

/// Sends requests to servers for which the configuration has TLS files, but no scheme. It uses TLS,
/// and plain HTTP only for a server that responds to HTTP and does not speak TLS at all. A rejected
/// certificate never causes a fallback. Use it only on the executor of the Asker.
class TlsFallback {
 public:
  /// The two URLs of one server.
  struct Server {
    Url secure;
    Url plain;
    std::vector<IpAddress> addresses;
    /// Another name or address of the server, for which its certificate may be valid instead.
    std::string alias;
  };

  /// `asker` must outlive this object.
  explicit TlsFallback(Asker& asker) : asker_{asker} {}

  /// Like Asker::ask(). HttpSession::url() returns the URL that has responded.
  boost::asio::awaitable<Result<Asker::Answer, Failure>> ask(Server server, HttpRequest request);
  /// Returns true if the last request to this server used plain HTTP, and succeeded.
  bool is_plain(const Url& plain) const { return next_tls_attempt_.contains(plain); }

 private:
  boost::asio::awaitable<Result<Asker::Answer, Failure>> ask_with_tls(Server server,
                                                                      HttpRequest request);
  boost::asio::awaitable<bool> speaks_only_http(Server server, Failure::Cause cause);
  boost::asio::awaitable<bool> ignores_client_hello(Server server);

  Asker& asker_;
  std::map<Url, TimePoint> next_tls_attempt_;  // by the URL of each server without TLS
  std::set<Url> verified_by_alias_;  // likewise, of the servers whose certificate has the alias
  bool has_seen_tls_ = false;        // from any server
};

}  // namespace muster::http
