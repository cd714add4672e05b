// Validates requests and schedules the work that builds their responses.

#include <algorithm>
#include <array>
#include <ctime>
#include <sstream>
#include <string_view>
#include <sys/socket.h>
#include <utility>
#include <vector>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/experimental/parallel_group.hpp>
#include <boost/asio/ip/host_name.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "base/io/token.hpp"
#include "base/io/worker.hpp"
#include "metrics/http_request.hpp"
#include "metrics/http_server_impl.hpp"

namespace muster::metrics {
namespace {

IpAddress from_asio(const asio::ip::address& address) {
  if (address.is_v4()) return IpAddress{address.to_v4().to_bytes()};
  const auto v6 = address.to_v6();
  if (v6.is_v4_mapped()) {
    return IpAddress{asio::ip::make_address_v4(asio::ip::v4_mapped, v6).to_bytes()};
  }
  return IpAddress{v6.to_bytes()};
}

HttpResponse busy_response(std::string text) {
  HttpResponse response = text_response(503, std::move(text));
  response.headers.emplace_back("Retry-After", "1");
  return response;
}

HttpResponse run_or_500(const std::function<HttpResponse()>& work) {
  try {
    return work();
  } catch (const std::exception&) {
    return text_response(500, "internal error: cannot generate the response");
  }
}

/// RFC 9110 §5.6.7
std::string date_now() {
  const std::time_t now = std::time(nullptr);
  std::tm parts{};
  ::gmtime_r(&now, &parts);
  std::array<char, 40> text{};
  return {text.data(),
          std::strftime(text.data(), text.size(), "%a, %d %b %Y %H:%M:%S GMT", &parts)};
}

bool is_header_safe(std::string_view text) {
  return std::none_of(text.begin(), text.end(), [](char c) { return c == '\r' || c == '\n'; });
}

/// Completes when the client disconnects. If the client sends more data instead, that data stays
/// unread and this function waits until it is cancelled.
asio::awaitable<void> wait_for_disconnect(tcp::socket& socket) {
  const auto [error] = co_await socket.async_wait(tcp::socket::wait_read, kToken);
  if (error) co_return;
  char byte = 0;
  if (::recv(socket.native_handle(), &byte, 1, MSG_PEEK | MSG_DONTWAIT) <= 0) co_return;
  asio::steady_timer never{socket.get_executor(), asio::steady_timer::time_point::max()};
  co_await never.async_wait(kToken);
}

Encoding encoding_of(const http::request<http::empty_body>& request) {
  const auto accepted = request[http::field::accept_encoding];
  const auto if_none_match = request[http::field::if_none_match];
  return {.gzip = accepts_gzip({accepted.data(), accepted.size()}),
          .if_none_match = {if_none_match.data(), if_none_match.size()}};
}

}  // namespace

HttpResponse text_response(unsigned status, std::string text) {
  HttpResponse response;
  response.status = status;
  response.content_type = "text/plain; charset=utf-8";
  response.body = std::move(text) + "\n";
  return response;
}

Reply refuse(unsigned version, HttpResponse response) {
  Reply reply;
  reply.ready = std::move(response);
  reply.version = version;
  return reply;
}

std::string head_of(const HttpResponse& response, unsigned version, bool keep_alive) {
  http::response<http::empty_body> head{static_cast<http::status>(response.status), version};
  head.set(http::field::server, "muster");
  head.set(http::field::date, date_now());
  head.set(http::field::content_type, response.content_type);
  head.set(http::field::cache_control, "no-store");
  head.set("X-Content-Type-Options", "nosniff");
  for (const auto& [name, value] : response.headers) {
    if (is_header_safe(name) && is_header_safe(value)) head.set(name, value);
  }
  // In a 304, Content-Length would have to be the length of the cached body.
  if (response.status != 304) head.content_length(response.body.size());
  head.keep_alive(keep_alive);
  std::ostringstream text;
  text << head.base();
  return std::move(text).str();
}

Reply HttpServer::Impl::plan_reply(const Parser& parser, const Connection& connection) {
  const auto& request = parser.get();
  const unsigned version = request.version();
  const auto bad = [&](const char* why) {
    malformed.Increment();
    return refuse(version, text_response(400, why));
  };
  auto target = parse_target({request.target().data(), request.target().size()});
  if (!target) return bad("invalid request: the target is not a valid path");
  const auto hosts = request.count(http::field::host);
  if (hosts > 1 || (hosts == 0 && version >= 11))
    return bad("invalid request: exactly one Host header is required");
  const auto header = request[http::field::host];
  const std::string_view given = target->authority.empty()
                                     ? std::string_view{header.data(), header.size()}
                                     : std::string_view{target->authority};
  ErrorCode unknown;
  const auto local = connection.stream.socket().local_endpoint(unknown);
  std::vector<IpAddress> own{options.listen.address};
  if (!unknown) own.push_back(from_asio(local.address()));
  // A request without a Host header (HTTP/1.0) is not from a browser, so it cannot be DNS
  // rebinding.
  const bool has_host = hosts > 0 || !target->authority.empty();
  const std::string host = host_of(given);
  const auto& exempt = options.any_host_paths;
  const bool any_host =
      std::find(exempt.begin(), exempt.end(), target->request.path) != exempt.end();
  if (has_host && !any_host && !is_own_host(host, own, options.allowed_hosts) &&
      !(options.machine_name && is_own_host(host, {}, {asio::ip::host_name(unknown)}))) {
    return refuse(version,
                  text_response(421,
                                "Host header not allowed: use localhost or the listen address, "
                                "or add the host name to metrics.allowed_hosts"));
  }
  const auto method = request.method();
  const bool has_body = parser.chunked() || parser.content_length_remaining().value_or(0) > 0;
  if (method != http::verb::get && method != http::verb::head) {
    Reply reply = refuse(
        version, text_response(405, "method not allowed: the API is read-only; use GET or HEAD"));
    reply.ready.headers.emplace_back("Allow", "GET, HEAD");
    reply.keep_alive = request.keep_alive() && !has_body;
    return reply;
  }
  if (has_body) return refuse(version, text_response(413, "request bodies are not supported"));
  Reply reply;
  reply.version = version;
  reply.keep_alive = request.keep_alive();
  reply.head = method == http::verb::head;
  reply.encoding = encoding_of(request);
  const auto accept = request[http::field::accept];
  reply.json = accepts_json({accept.data(), accept.size()});
  target->request.method = reply.head ? "HEAD" : "GET";
  try {
    reply.work = handler(target->request);
    if (!reply.work) reply.ready = text_response(404, "not found: unknown path");
  } catch (const std::exception&) {
    reply.ready = text_response(500, "internal error: cannot generate the response");
  }
  return reply;
}

/// Runs the waiting phase of a blocking query. Returns false if the client disconnects first.
asio::awaitable<bool> HttpServer::Impl::wait(Connection& connection, Reply& reply) {
  const auto work = std::exchange(reply.work, {}).wait;
  if (!connection.is_blocking && !make_room(true)) {
    reply.ready = busy_response("server busy: too many blocking queries; retry later");
    co_return true;
  }
  connection.is_blocking = reply.waited = true;
  connection.stream.expires_never();
  struct Counted {
    prometheus::Gauge& gauge;
    explicit Counted(prometheus::Gauge& waiting) : gauge{waiting} { gauge.Increment(); }
    ~Counted() { gauge.Decrement(); }
  };
  const Counted counted{waiting};
  auto [order, failure, found, gone] =
      co_await asio::experimental::make_parallel_group(
          asio::co_spawn(control, work(), asio::deferred),
          asio::co_spawn(control, wait_for_disconnect(connection.stream.socket()), asio::deferred))
          .async_wait(asio::experimental::wait_for_one{}, asio::use_awaitable);
  if (order[0] == 1) co_return false;
  if (failure) {
    reply.ready = text_response(500, "internal error: cannot generate the response");
  } else {
    reply.work = std::move(found);
    if (!reply.work.make) reply.ready = text_response(404, "not found: unknown path");
  }
  co_return true;
}

asio::awaitable<HttpResponse> HttpServer::Impl::make(Reply reply) {
  if (!reply.work.make) co_return std::move(reply.ready);
  if (reply.work.cost == Cost::none) co_return run_or_500(reply.work.make);
  if (reply.waited || reply.work.cost == Cost::some) co_return co_await render(std::move(reply));
  if (listings >= options.max_listings)
    co_return busy_response("server busy: too many list requests are queued; retry later");
  struct Counted {
    std::size_t& count;
    explicit Counted(std::size_t& all) : count{all} { ++count; }
    ~Counted() { --count; }
  };
  const Counted counted{listings};
  const auto [stopped] = co_await listing.async_send(ErrorCode{}, kToken);
  if (stopped) co_return text_response(503, "the daemon is shutting down");
  const Slot slot{listing};
  co_return co_await render(std::move(reply));
}

asio::awaitable<HttpResponse> HttpServer::Impl::render(Reply reply) {
  // No limit on this wait: it ends with the work of those in front, which is computing only.
  Slots& slots = reply.waited ? waited : rendering;
  const auto [stopped] = co_await slots.async_send(ErrorCode{}, kToken);
  if (stopped) co_return text_response(503, "the daemon is shutting down");
  const Slot slot{slots};
  const std::size_t& sent = unsent[reply.waited ? 1 : 0];
  std::function<HttpResponse()> work = [make = std::move(reply.work.make),
                                        encoding = std::move(reply.encoding)] {
    return run_or_500([&] { return encode(make(), encoding); });
  };
  HttpResponse response = co_await on_worker<HttpResponse>(workers, std::move(work));
  if (sent > 0 && sent + response.body.size() > options.max_unsent_bytes) {
    response = busy_response("server busy: the response buffer is full; retry later");
  }
  co_return response;
}

}  // namespace muster::metrics
