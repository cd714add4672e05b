#include "mesos/core/master_info.hpp"
#include "mesos/io/observer_impl.hpp"

// One question and its answer: redirects, certificates, credentials, the body.

namespace muster::mesos {
namespace {

constexpr std::size_t kMaxRedirects = 5;

}  // namespace

/// Asks, and follows redirects to the leader; a POST is sent again as it was.
asio::awaitable<Result<Observer::Impl::Opened, std::string>> Observer::Impl::open(
    Target target, HttpRequest request) {
  for (std::size_t hop = 0; hop <= kMaxRedirects; ++hop) {
    auto opened = co_await open_once(target, request);
    if (!opened || !is_redirect(opened->head.status)) co_return opened;
    auto next = targets_.redirect(target, opened->head.location);
    if (!next) co_return sentence(target.url, next.error());
    target = std::move(*next);
  }
  targets_.forget_leader();
  co_return sentence(target.url,
                     "more than 5 redirects; check that the masters agree on the leader");
}

asio::awaitable<Result<Observer::Impl::Opened, std::string>> Observer::Impl::open_once(
    Target target, HttpRequest request) {
  const MasterUrl& url = target.url;
  if (!request.aside && status_.state != "polling") show("connecting", to_string(url));
  auto addresses = co_await resolver_.resolve(url.host, options_.connect_timeout);
  if (!addresses) {
    co_return sentence(url, "cannot resolve the host name: " + addresses.error().message());
  }
  if (!IpAddress::parse(url.host) && target.configured) {
    master_addresses_.insert_or_assign(url.host, *addresses);
  }
  if (target.trusted) request.authorization = co_await asker_.authorization();
  auto asking = asker_.ask(url, std::move(*addresses), std::move(request));
  auto answer = co_await std::move(asking);
  if (!answer) co_return answer.error();
  co_return Opened{std::move(answer->session), answer->head, std::move(target)};
}

/// One sentence about an answer that is of no use.
asio::awaitable<std::string> Observer::Impl::refusal(Opened opened) {
  const unsigned status = opened.head.status;
  std::string what;
  if (status == 401) {
    const bool has = !authorization(options_.access).empty();
    const bool sent = has && opened.target.trusted;
    what = sent  ? "401: the master rejected the configured credentials"
           : has ? "401: the master requires credentials, which are sent only to the masters in "
                   "mesos.masters; add this master there"
                 : "401: the master requires credentials; set mesos.username and "
                   "mesos.password_file, or mesos.token_file";
    if (!opened.head.www_authenticate.empty()) {
      what += " (" + in_quotes(opened.head.www_authenticate) + ")";
    }
  } else {
    what = co_await refusal_text(opened.session, status, options_.connect_timeout);
  }
  co_return sentence(opened.target.url, what);
}

/// Sets `streams_less` as version_that_streams_less() has it.
asio::awaitable<void> Observer::Impl::ask_version(Target target,
                                                  std::optional<std::string>& streams_less) {
  HttpRequest request;
  request.target = "/version";
  request.aside = true;
  auto opened = co_await open_once(std::move(target), std::move(request));
  if (!opened || opened->head.status != 200) co_return;
  std::string body;
  const std::string broken = co_await read_body(*opened, body);
  if (broken.empty()) streams_less = version_that_streams_less(body);
}

/// Reads all of the answer; returns what went wrong, or nothing.
asio::awaitable<std::string> Observer::Impl::read_body(Opened& opened, std::string& body) {
  return read_answer(opened.session, opened.head, body,
                     {options_.max_response_bytes, options_.response_timeout, options_.slow_grace});
}

}  // namespace muster::mesos
