#include <algorithm>

#include "base/io/http/redirect.hpp"
#include "marathon/io/follower.hpp"

// GCC 12 does not see that a coroutine frame's new and delete are a pair.
#pragma GCC diagnostic ignored "-Wmismatched-new-delete"

// The follower's HTTP requests: redirects, credentials and response bodies.

namespace muster::marathon {

namespace asio = boost::asio;

namespace {

constexpr std::size_t kMaxRedirects = 3;

std::string events_target() {
  std::string out = "/v2/events?plan-format=light";
  for (const std::string_view type : kEventTypes) out.append("&event_type=").append(type);
  return out;
}

/// Resolves a redirect of the event stream. The target has its own path prefix, because a proxy in
/// front of a standby may pass on a redirect to the leader's own address.
Result<http::Url, std::string> redirected_stream(const http::Url& from, std::string_view location) {
  const std::size_t end = location.substr(0, location.find('?')).rfind("/v2/events");
  if (end == std::string_view::npos) return http::redirected(from, location);
  std::string base{location.substr(0, end)};
  if (base.starts_with("//")) {
    base.insert(0, from.tls ? "https:" : "http:");
  } else if (location.starts_with('/')) {
    base.insert(0, to_string(http::Url{from.tls, from.host, from.port}));
  }
  auto url = http::Url::parse_with_path(base);
  if (!url) return "invalid redirect: " + url.error();
  if (from.tls && !url->tls) return std::string{"refused an insecure redirect from https to http"};
  return url;
}

}  // namespace

/// Since Marathon 1.7, a standby redirects this request to the leader and proxies all others.
asio::awaitable<Result<http::Asker::Answer, Follower::Response>> Follower::open_events() {
  http::Url url = url_;
  for (std::size_t hop = 0; hop <= kMaxRedirects; ++hop) {
    http::HttpRequest request;
    request.target = events_target();
    request.accept = "text/event-stream";
    auto asking = send(events_asker_, url, std::move(request));
    auto answer = co_await std::move(asking);
    if (!answer) co_return Response{.error = answer.error()};
    const http::HttpHead head = answer->head;
    if (head.status == 200) {
      if (is_configured(url)) active_url_ = url;
      co_return std::move(*answer);
    }
    if (!http::is_redirect(head.status)) {
      std::string what =
          co_await refusal_text(answer->session, head.status, shared_.options.connect_timeout);
      co_return error_response(url, head.status, std::move(what), "/v2/events");
    }
    auto next = redirected_stream(url, head.location);
    if (!next) co_return Response{.error = sentence(url, next.error())};
    url = std::move(*next);
  }
  co_return Response{
      .error = sentence(
          url_, "more than 3 redirects; check that the Marathon servers agree on the leader")};
}

asio::awaitable<Follower::Response> Follower::get(std::string target) {
  const http::Url url = active_url_;
  http::HttpRequest request;
  const std::string path = target.substr(0, target.find('?'));
  request.target = std::move(target);
  auto asking = send(asker_, url, std::move(request));
  auto answer = co_await std::move(asking);
  if (!answer) {
    shared_.metrics.count_request("failed");
    co_return Response{.error = answer.error()};
  }
  const http::HttpHead head = answer->head;
  Response out{.status = head.status};
  if (head.status == 200 || head.status == 404) {
    const std::string broken = co_await read_answer(
        answer->session, head, out.body,
        {shared_.options.max_response_bytes, shared_.options.response_timeout});
    if (!broken.empty()) {
      out = Response{.error = sentence(url, broken)};
    } else if (head.status == 404) {
      out.error = error_response(url, head.status, "404: " + in_quotes(out.body), path).error;
    }
  } else if (http::is_redirect(head.status)) {
    out.error = sentence(url, "refused a redirect to " + in_quotes(head.location));
  } else {
    const std::string what =
        co_await refusal_text(answer->session, head.status, shared_.options.connect_timeout);
    out = error_response(url, head.status, what, path);
  }
  const bool denied = http::is_auth_failure(out.status);
  shared_.metrics.count_request(denied ? "denied" : out.status == 200 ? "ok" : "failed");
  if (out.status == 200) record_response();
  co_return out;
}

asio::awaitable<Result<http::Asker::Answer, std::string>> Follower::send(
    http::Asker& asker, http::Url url, http::HttpRequest request) {
  std::vector<IpAddress>& addresses = addresses_[url.host];
  if (addresses.empty()) {
    auto found = co_await shared_.resolver.resolve(url.host, shared_.options.connect_timeout);
    if (!found) co_return sentence(url, "cannot resolve the host name: " + found.error().message());
    addresses = std::move(*found);
  }
  if (is_configured(url)) request.authorization = co_await asker.authorization();
  request.target.insert(0, url.path);
  auto asking = asker.ask(url, addresses, std::move(request));
  co_return co_await std::move(asking);
}

/// Describes an error status.
Follower::Response Follower::error_response(const http::Url& url, unsigned status, std::string what,
                                            const std::string& path) const {
  if (status == 401) {
    const bool has = !http::authorization(shared_.options.access).empty() ||
                     !shared_.options.access.token_file.empty();
    what = !has                 ? "401: Marathon requires credentials; set marathon.username and "
                                  "marathon.password_file, or marathon.token_file"
           : is_configured(url) ? "401: Marathon rejected the configured credentials"
                                : "401: Marathon requires credentials, which are sent only to the "
                                  "servers in marathon.urls; add this server there";
  } else if (const auto page = what.find(": \"<"); page != std::string::npos) {
    what.resize(page);  // an HTML page adds nothing to the status
    what += status >= 502 && status <= 504 ? ": the Marathon leader is unavailable"
                                           : ": received an HTML page instead of JSON";
  }
  return {.status = status, .error = sentence(url, what + " (GET " + url.path + path + ')')};
}

bool Follower::is_configured(const http::Url& url) const {
  const auto& urls = shared_.options.urls;
  return std::find(urls.begin(), urls.end(), url) != urls.end();
}

void Follower::record_response() {
  server().answers = true;
  server().last_answer = Clock::now();
  shared_.metrics.record_response_time();
  if (!shared_.status.reachable) shared_.update_status();
}

}  // namespace muster::marathon
