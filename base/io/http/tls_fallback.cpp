#include "base/io/http/tls_fallback.hpp"

#include <cstddef>
#include <utility>

#include <boost/asio/this_coro.hpp>
#include <boost/beast/core/error.hpp>

#include "base/io/either.hpp"

// GCC 12 does not see that a coroutine frame's new and delete are a pair.
#pragma GCC diagnostic ignored "-Wmismatched-new-delete"

namespace muster::http {
namespace asio = boost::asio;
namespace {

/// A polled server must not get a failing handshake with each request.
constexpr Duration kTlsRetryInterval{60'000};
/// Far more than the masters of one cluster.
constexpr std::size_t kMaxServers = 64;

}  // namespace

asio::awaitable<Result<Asker::Answer, Failure>> TlsFallback::ask(Server server,
                                                                 HttpRequest request) {
  const auto known = next_tls_attempt_.find(server.plain);
  if (known == next_tls_attempt_.end() || Clock::now() >= known->second) {
    auto asking = ask_with_tls(server, request);
    auto answer = co_await std::move(asking);
    co_await leave_if_cancelled();
    if (answer || answer.error().cause == Failure::Cause::tls_rejected) has_seen_tls_ = true;
    bool falls_back = false;
    if (!answer) {
      auto probing = speaks_only_http(server, answer.error().cause);
      falls_back = co_await std::move(probing);
      co_await leave_if_cancelled();
    }
    if (!falls_back) {
      next_tls_attempt_.erase(server.plain);
      co_return answer;
    }
    if (next_tls_attempt_.size() >= kMaxServers) next_tls_attempt_.clear();
    next_tls_attempt_[server.plain] = Clock::now() + kTlsRetryInterval;
  }
  auto asking = asker_.try_ask(server.plain, std::move(server.addresses), std::move(request));
  auto answer = co_await std::move(asking);
  if (!answer) next_tls_attempt_.erase(server.plain);  // the server may be restarting with TLS
  co_return answer;
}

asio::awaitable<Result<Asker::Answer, Failure>> TlsFallback::ask_with_tls(Server server,
                                                                          HttpRequest request) {
  Url first = server.secure;
  Url second{true, server.alias, first.port};
  const bool has_alias = !server.alias.empty() && second != first;
  if (has_alias && verified_by_alias_.contains(server.plain)) std::swap(first, second);
  auto asking = asker_.try_ask(first, server.addresses, request);
  auto answer = co_await std::move(asking);
  if (answer || !answer.error().is_name_mismatch || !has_alias) co_return answer;
  auto retrying = asker_.try_ask(second, std::move(server.addresses), std::move(request));
  auto retried = co_await std::move(retrying);
  if (!retried && retried.error().is_name_mismatch) co_return answer;
  if (verified_by_alias_.size() >= kMaxServers) verified_by_alias_.clear();
  if (second == server.secure) {
    verified_by_alias_.erase(server.plain);
  } else {
    verified_by_alias_.insert(server.plain);
  }
  co_return retried;
}

/// A TLS server that is frozen or restarting also fails a handshake. A new server must therefore
/// respond to a plain request without credentials, and then fail a second handshake.
asio::awaitable<bool> TlsFallback::speaks_only_http(Server server, Failure::Cause cause) {
  bool ignores_tls = cause == Failure::Cause::no_tls;
  if (cause == Failure::Cause::invalid_files) {
    auto shaking = ignores_client_hello(server);
    ignores_tls = co_await std::move(shaking);
  }
  if (!ignores_tls || is_plain(server.plain)) co_return ignores_tls;
  HttpRequest request;
  request.target = "/version";
  auto asking = asker_.try_ask(server.plain, server.addresses, std::move(request));
  const auto answer = co_await std::move(asking);
  if (!answer) co_return false;
  auto shaking = ignores_client_hello(std::move(server));
  co_return co_await std::move(shaking);
}

/// Uses none of the configured files, because they may be invalid. Where TLS has been seen, silence
/// means an overloaded server, because Mesos without TLS closes the connection.
asio::awaitable<bool> TlsFallback::ignores_client_hello(Server server) {
  const auto executor = co_await asio::this_coro::executor;
  asio::ssl::context without_files{asio::ssl::context::tls_client};
  HttpSession session{executor, server.secure, &without_files};
  auto connecting = session.connect(std::move(server.addresses), asker_.limits().connect);
  const auto connected = co_await std::move(connecting);
  if (connected || (has_seen_tls_ && connected.error() == boost::beast::error::timeout)) {
    co_return false;
  }
  co_return cause_of(session.after(connected.error())) == Failure::Cause::no_tls;
}

}  // namespace muster::http
