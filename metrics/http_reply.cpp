#include "metrics/http_reply.hpp"

#include <algorithm>
#include <ctime>
#include <fmt/chrono.h>
#include <sstream>
#include <string_view>
#include <utility>
#include <vector>

#include <boost/asio/ip/host_name.hpp>
#include <boost/beast/http.hpp>

#include "metrics/http_request.hpp"

namespace muster::metrics {

namespace asio = boost::asio;
namespace http = boost::beast::http;

namespace {

IpAddress from_asio(const asio::ip::address& address) {
  if (address.is_v4()) return IpAddress{address.to_v4().to_bytes()};
  const auto v6 = address.to_v6();
  if (v6.is_v4_mapped()) {
    return IpAddress{asio::ip::make_address_v4(asio::ip::v4_mapped, v6).to_bytes()};
  }
  return IpAddress{v6.to_bytes()};
}

/// RFC 9110 §5.6.7
std::string date_now() {
  return fmt::format("{:%a, %d %b %Y %T} GMT", fmt::gmtime(std::time(nullptr)));
}

bool is_header_safe(std::string_view text) {
  return std::none_of(text.begin(), text.end(), [](char c) { return c == '\r' || c == '\n'; });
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

Reply plan_reply(const Parser& parser, const boost::asio::ip::tcp::socket& socket,
                 const HttpOptions& options) {
  const auto& request = parser.get();
  const unsigned version = request.version();
  const auto bad = [&](const char* why) { return refuse(version, text_response(400, why)); };
  auto target = parse_target({request.target().data(), request.target().size()});
  if (!target) return bad("invalid request: the target is not a valid path");
  const auto& exempt = options.any_host_paths;
  const bool any_host =
      std::find(exempt.begin(), exempt.end(), target->request.path) != exempt.end();
  const auto hosts = request.count(http::field::host);
  if (hosts > 1 || (hosts == 0 && version >= 11 && !any_host))
    return bad("invalid request: exactly one Host header is required");
  const auto header = request[http::field::host];
  const std::string_view given = target->authority.empty()
                                     ? std::string_view{header.data(), header.size()}
                                     : std::string_view{target->authority};
  ErrorCode unknown;
  const auto local = socket.local_endpoint(unknown);
  std::vector<IpAddress> own{options.listen.address};
  if (!unknown) own.push_back(from_asio(local.address()));
  // A request without a Host header (HTTP/1.0) is not from a browser, so it cannot be DNS
  // rebinding.
  const bool has_host = hosts > 0 || !target->authority.empty();
  const std::string host = host_of(given);
  if (has_host && !any_host && !is_own_host(host, own, options.allowed_hosts) &&
      !(options.machine_name && is_own_host(host, {}, {asio::ip::host_name(unknown)}))) {
    return refuse(version,
                  text_response(421,
                                "Host header not allowed: use localhost or the listen address, "
                                "or add the host name to metrics.allowed_hosts"));
  }
  const auto method = request.method();
  const bool has_body = parser.chunked() || parser.content_length_remaining().value_or(0) > 0;
  const bool is_health_check = any_host && method == http::verb::options;  // HAProxy's default
  if (method != http::verb::get && method != http::verb::head && !is_health_check) {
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
  const auto client = socket.remote_endpoint(unknown);
  if (!unknown) target->request.client = from_asio(client.address());
  reply.request = std::move(target->request);
  reply.is_accepted = true;
  return reply;
}

}  // namespace muster::metrics
