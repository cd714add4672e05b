#include "daemon/marathon/access_check.hpp"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/io/http/ask.hpp"
#include "base/io/http/redirect.hpp"
#include "daemon/health/first_success.hpp"

namespace muster::daemon {
namespace {

/// A Marathon that is down must delay the gate by less than two seconds.
constexpr Duration kAccessTimeout{1'500};
/// The client needs this route, and the filter keeps the response small.
constexpr const char* kAccessTarget = "/v2/apps?id=muster-access-check";

}  // namespace

MarathonAccessCheck::MarathonAccessCheck(Runtime& runtime)
    : runtime_{runtime},
      options_{config::marathon_options(runtime.config.marathon)},
      metrics_{unexported_registry_,
               {.who = "marathon", .log = "Marathon", .problems = "problems", .expiry = "expiry"}},
      resolver_{runtime.control()} {}

asio::awaitable<void> MarathonAccessCheck::run(CheckRun& run) {
  // Frequent failed logins could lock the account.
  if (error_.empty() || Clock::now() >= rejected_at_ + options_.denied_min) {
    std::string rejection;
    std::vector<asio::awaitable<bool>> requests;
    requests.reserve(options_.urls.size());
    for (const http::Url& url : options_.urls) requests.push_back(is_accepted(url, rejection));
    auto asking = any_succeeds(std::move(requests), kAccessTimeout);
    const bool has_access = co_await std::move(asking);
    retry_pause_ =
        error_.empty() ? options_.denied_min : std::min(retry_pause_ * 2, options_.denied_max);
    error_ = has_access ? std::string{} : rejection;
    rejected_at_ = Clock::now();
  } else {
    retry_pause_ = options_.denied_min;
  }
  if (!error_.empty()) run.repeat_in(retry_pause_);
}

/// Sets `rejection` only if the server is up, but the credentials or certificates do not fit.
asio::awaitable<bool> MarathonAccessCheck::is_accepted(http::Url url, std::string& rejection) {
  auto resolving = resolver_.resolve(url.host, kAccessTimeout);
  const auto addresses = co_await std::move(resolving);
  if (!addresses) co_return false;
  const http::Asker::Limits limits{kAccessTimeout, kAccessTimeout};
  const http::Advice advice{.key_prefix = "marathon.",
                            .match_name = "check the host name in marathon.urls"};
  http::Asker asker{
      runtime_.control(), runtime_.workers, options_.access, limits, metrics_, advice};
  http::HttpRequest request;
  request.target = url.path + kAccessTarget;
  request.authorization = co_await asker.authorization();
  auto asking = asker.try_ask(url, *addresses, std::move(request));
  const auto response = co_await std::move(asking);
  if (!response) {
    if (response.error().cause == http::Failure::Cause::tls_rejected) {
      rejection = response.error().text;
    }
    co_return false;
  }
  const unsigned status = response->head.status;
  if (http::is_auth_failure(status)) {
    rejection = http::sentence(url, std::to_string(status) +
                                        ": Marathon rejects the request; check marathon.username "
                                        "and marathon.password_file, or marathon.token_file");
  }
  co_return status == 200;
}

}  // namespace muster::daemon
