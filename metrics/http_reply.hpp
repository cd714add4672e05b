#pragma once

#include <cstddef>
#include <memory>
#include <string>

#include <boost/asio/ip/tcp.hpp>
#include <boost/beast/http/empty_body.hpp>
#include <boost/beast/http/parser.hpp>

#include "metrics/http_encoding.hpp"
#include "metrics/http_server.hpp"
#include "metrics/semaphore.hpp"

// The parts of HttpServer that validate a request and format the head of its response.
namespace muster::metrics {

using Parser = boost::beast::http::request_parser<boost::beast::http::empty_body>;

/// The plan for responding to one request.
struct Reply {
  bool is_accepted = false;  // `request` is valid, and goes to the handler
  HttpRequest request;
  Work work;  // if empty, `ready` is the response
  HttpResponse ready;
  Encoding encoding = {};
  unsigned version = 11;
  bool keep_alive = false;
  bool head = false;
  bool json = false;           // send errors as JSON
  std::size_t sent_early = 0;  // see check_presence()
  /// Shared only with a weak pointer that ends the turn of a slow client.
  std::shared_ptr<Semaphore::Permit> turn;
};

/// Returns a plain-text response of one line.
HttpResponse text_response(unsigned status, std::string text);
/// Returns a reply that sends `response` and closes the connection.
Reply refuse(unsigned version, HttpResponse response);
std::string head_of(const HttpResponse& response, unsigned version, bool keep_alive);
/// Checks the target, the Host header, the method and the absence of a body.
Reply plan_reply(const Parser& parser, const boost::asio::ip::tcp::socket& socket,
                 const HttpOptions& options);

}  // namespace muster::metrics
