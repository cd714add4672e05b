#pragma once

#include <set>
#include <string>
#include <vector>

#include <boost/asio/awaitable.hpp>

#include "base/io/http/ask.hpp"

namespace muster::http {

/// Sends HTTPS requests to servers whose URL muster has derived, so that their certificates may
/// have either of two names. It never uses plain HTTP. Use it only on the executor of the Asker.
class TlsAliasClient {
 public:
  struct Server {
    Url url;  // its scheme is ignored
    std::vector<IpAddress> addresses;
    /// Another name or address of the server, for which its certificate may be valid instead.
    std::string alias;
  };

  /// `asker` must outlive this object.
  explicit TlsAliasClient(Asker& asker) : asker_{asker} {}

  /// Like Asker::try_ask(). HttpSession::url() returns the URL that has responded.
  boost::asio::awaitable<Result<Asker::Answer, Failure>> ask(Server server, HttpRequest request);

 private:
  Asker& asker_;
  std::set<Url> verified_aliases_;  // tried first, to avoid a failing handshake with each request
};

}  // namespace muster::http
