#include "base/io/http/tls_alias_client.hpp"

#include <cstddef>
#include <utility>

// GCC does not see that a coroutine frame's new and delete are a pair.
#pragma GCC diagnostic ignored "-Wmismatched-new-delete"

namespace muster::http {
namespace asio = boost::asio;
namespace {

/// Far more than the masters of one cluster.
constexpr std::size_t kMaxServers = 64;

}  // namespace

asio::awaitable<Result<Asker::Answer, Failure>> TlsAliasClient::ask(Server server,
                                                                    HttpRequest request) {
  Url first{true, server.url.host, server.url.port};
  const Url alias{true, server.alias, first.port};
  Url second = alias;
  const bool has_alias = !server.alias.empty() && alias != first;
  if (has_alias && verified_aliases_.contains(alias)) std::swap(first, second);
  auto asking = asker_.try_ask(first, server.addresses, request);
  auto answer = co_await std::move(asking);
  if (answer || !answer.error().is_name_mismatch || !has_alias) co_return answer;
  auto retrying = asker_.try_ask(second, std::move(server.addresses), std::move(request));
  auto retried = co_await std::move(retrying);
  if (!retried && retried.error().is_name_mismatch) co_return answer;
  if (verified_aliases_.size() >= kMaxServers) verified_aliases_.clear();
  if (second == alias) {
    verified_aliases_.insert(alias);
  } else {
    verified_aliases_.erase(alias);
  }
  co_return retried;
}

}  // namespace muster::http
