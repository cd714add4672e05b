#pragma once

// Private to http_server.cpp, http_exchange.cpp and http_reply.cpp.

#include <array>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include <boost/asio/experimental/channel.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/core/tcp_stream.hpp>
#include <boost/beast/http.hpp>
#include <prometheus/counter.h>
#include <prometheus/gauge.h>

#include "metrics/http_encoding.hpp"
#include "metrics/http_server.hpp"

namespace muster::metrics {
namespace asio = boost::asio;
namespace beast = boost::beast;
namespace http = boost::beast::http;
using asio::ip::tcp;

inline constexpr std::size_t kReadBytes = 4096;

struct Connection {
  explicit Connection(tcp::socket socket)
      : stream{std::move(socket)}, waiting_since{Clock::now()} {}
  beast::tcp_stream stream;
  std::optional<TimePoint> waiting_since;  // set while waiting for the client's request
  std::optional<TimePoint> writing_since;  // set while waiting for the client to read
  bool evicted = false;
  bool is_blocking = false;  // has served a blocking query; see HttpOptions::max_waiting
};

/// The plan for responding to one request.
struct Reply {
  Work work;  // if empty, `ready` is the response
  HttpResponse ready;
  Encoding encoding = {};
  unsigned version = 11;
  bool keep_alive = false;
  bool head = false;
  bool json = false;    // send errors as JSON
  bool waited = false;  // uses the separate worker slot for blocking queries
};

/// Returns a plain-text response of one line.
HttpResponse text_response(unsigned status, std::string text);
/// Returns a reply that sends `response` and closes the connection.
Reply refuse(unsigned version, HttpResponse response);
std::string head_of(const HttpResponse& response, unsigned version, bool keep_alive);

// http_server.cpp accepts and evicts connections, http_exchange.cpp reads and writes them, and
// http_reply.cpp validates requests and schedules the work.
struct HttpServer::Impl {
  using Request = http::request<http::empty_body>;
  using Parser = http::request_parser<http::empty_body>;
  using Slots = asio::experimental::channel<void(ErrorCode)>;
  struct Slot {
    Slots& slots;
    ~Slot() {
      slots.try_receive([](ErrorCode) {});
    }
  };

  Impl(asio::any_io_executor executor, asio::thread_pool& pool, HttpOptions http_options,
       prometheus::Registry& registry, Handler request_handler);

  asio::awaitable<void> run();
  asio::awaitable<void> serve(std::unique_ptr<Connection> owned);
  asio::awaitable<bool> read_first_bytes(Connection&, beast::flat_buffer&, Duration limit);
  asio::awaitable<ErrorCode> read_header(Connection&, beast::flat_buffer&, Parser&);
  asio::awaitable<bool> wait(Connection&, Reply&);
  asio::awaitable<HttpResponse> make(Reply);
  asio::awaitable<HttpResponse> render(Reply);
  asio::awaitable<bool> write(Connection&, const HttpResponse&, std::string head, bool with_body);
  asio::awaitable<void> close_gracefully(Connection&);
  Reply plan_reply(const Parser&, const Connection&);
  bool make_room(bool is_blocking);
  void count_closed(const char* reason) { closed.Add({{"reason", reason}}).Increment(); }
  void count_answer(unsigned status) {
    requests.Add({{"code", std::to_string(status)}}).Increment();
  }

  asio::any_io_executor control;
  asio::thread_pool& workers;
  HttpOptions options;
  Handler handler;
  tcp::acceptor acceptor;
  std::optional<Endpoint> bound;
  std::list<Connection*> connections;
  /// Buffered bytes: [0] ordinary requests, [1] blocking queries.
  std::array<std::size_t, 2> unsent{};
  // Semaphores that limit concurrent work: for ordinary responses, for list responses among them,
  // and for responses to blocking queries.
  Slots rendering;
  Slots listing;
  Slots waited;
  std::size_t listings = 0;  // list responses that are running or queued

  prometheus::Family<prometheus::Counter>& requests;
  prometheus::Family<prometheus::Counter>& closed;
  prometheus::Counter& malformed;
  prometheus::Gauge& open;
  prometheus::Gauge& unsent_bytes;
  prometheus::Gauge& waiting;
};

}  // namespace muster::metrics
