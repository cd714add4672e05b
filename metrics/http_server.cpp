#include "metrics/http_server.hpp"

#include <algorithm>
#include <array>
#include <ctime>
#include <fmt/chrono.h>
#include <list>
#include <memory>
#include <optional>
#include <sstream>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <boost/asio/cancellation_state.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/experimental/parallel_group.hpp>
#include <boost/asio/ip/host_name.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/v6_only.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/beast/core/buffers_prefix.hpp>
#include <boost/beast/core/buffers_suffix.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/core/tcp_stream.hpp>
#include <boost/beast/http.hpp>

#include "base/assert.hpp"
#include "base/io/bulk.hpp"
#include "base/io/exceptions.hpp"
#include "base/io/free_bind.hpp"
#include "base/io/task_group.hpp"
#include "base/io/to_asio.hpp"
#include "base/io/token.hpp"
#include "base/io/worker.hpp"
#include "metrics/disconnect.hpp"
#include "metrics/http_encoding.hpp"
#include "metrics/http_request.hpp"
#include "metrics/instruments.hpp"
#include "metrics/semaphore.hpp"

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

struct HttpServer::Impl {
  using Request = http::request<http::empty_body>;
  using Parser = http::request_parser<http::empty_body>;

  /// Ends the turn of a query, and counts its items until its response is sent.
  class HeldItems {
   public:
    HeldItems(Impl& server, Reply& reply) : server_{server}, items_{reply.work.held_items} {
      server_.withheld_turn = std::move(*std::exchange(reply.turn, nullptr));
      set_sum(server_.held_items + items_);
    }
    HeldItems(const HeldItems&) = delete;
    HeldItems& operator=(const HeldItems&) = delete;
    ~HeldItems() { set_sum(server_.held_items - items_); }

   private:
    void set_sum(std::size_t items) {
      server_.held_items = items;
      if (items <= server_.options.max_held_items) server_.withheld_turn.reset();
    }

    Impl& server_;
    std::size_t items_;
  };

  Impl(const asio::any_io_executor& executor, Workers pools, HttpOptions http_options,
       prometheus::Registry& registry, Handler request_handler);

  asio::awaitable<void> run();
  asio::awaitable<void> serve(std::unique_ptr<Connection> owned);
  asio::awaitable<bool> read_first_bytes(Connection&, beast::flat_buffer&, Duration limit);
  asio::awaitable<ErrorCode> read_header(Connection&, beast::flat_buffer&, Parser&);
  asio::awaitable<bool> respond(Connection&, Reply);
  asio::awaitable<bool> take_turn(Connection&, Reply&);
  asio::awaitable<bool> wait(Connection&, Reply&);
  asio::awaitable<HttpResponse> make(const Connection&, Reply&);
  asio::awaitable<bool> write(Connection&, const HttpResponse&, std::string head, bool with_body);
  asio::awaitable<void> close_gracefully(Connection&);
  Reply plan_reply(const Parser&, const Connection&);
  void call_handler(Reply&) const;
  bool make_room(bool is_blocking);
  bool mark_as_blocking(Connection&, Reply&);
  void count_closed(const char* reason) { closed.Add({{"reason", reason}}).Increment(); }
  void count_answer(unsigned status) {
    requests.Add({{"code", std::to_string(status)}}).Increment();
  }

  asio::any_io_executor control;
  Workers workers;
  HttpOptions options;
  Handler handler;
  tcp::acceptor acceptor;
  std::optional<Endpoint> bound;
  std::list<Connection*> connections;
  /// Buffered bytes: [0] ordinary requests, [1] blocking queries.
  std::array<std::size_t, 2> unsent{};
  Semaphore list_turns{control, 1};
  Semaphore query_turns{control, 1};
  std::size_t held_items = 0;
  Semaphore::Permit withheld_turn;  // set while `held_items` exceeds its limit
  // Responses to blocking queries become due together. They enter each pool one at a time, so that
  // other responses do not wait for all of them.
  Semaphore blocking_lookups{control, 1};
  Semaphore blocking_lists{control, 1};

  prometheus::Registry& metric_registry;
  CounterFamily& requests = counter_family(metric_registry, "muster_http_requests_total",
                                           "HTTP responses sent, by status code.");
  CounterFamily& closed = counter_family(metric_registry, "muster_http_connections_closed_total",
                                         "HTTP connections closed by the server, by reason.");
  prometheus::Counter& malformed =
      counter(metric_registry, "muster_http_malformed_requests_total", "Malformed HTTP requests.");
  prometheus::Gauge& open =
      gauge(metric_registry, "muster_http_connections", "Open HTTP connections.");
  prometheus::Gauge& unsent_bytes = gauge(metric_registry, "muster_http_unsent_bytes",
                                          "Bytes of HTTP responses waiting to be sent.");
  prometheus::Gauge& waiting = gauge(metric_registry, "muster_http_waiting",
                                     "HTTP requests waiting for a change or for other nodes.");
};

namespace {

constexpr int kBacklog = 128;
constexpr Duration kAcceptPause{100};  // when descriptors ran out: until some are closed

/// Whose client has owed us something for longest; null: nobody's does.
Connection* slowest(const std::list<Connection*>& all, bool is_blocking,
                    std::optional<TimePoint> Connection::*since) {
  Connection* found = nullptr;
  for (Connection* const one : all) {
    if (one->evicted || one->is_blocking != is_blocking || !(one->*since)) continue;
    if (found == nullptr || one->*since < found->*since) found = one;
  }
  return found;
}

constexpr std::size_t kWriteBytes =
    std::size_t{256} * 1024;  // per write; the write timeout restarts after each
// Before closing, discard the client's input for this long. Closing with unread bytes sends a TCP
// reset, which could destroy the response.
constexpr Duration kLingerTime{1000};
constexpr std::size_t kLingerBytes = std::size_t{64} * 1024;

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

HttpResponse internal_error(const std::exception_ptr& failure) {
  log_isolated("an HTTP request", failure);
  return text_response(500, "internal error: cannot generate the response");
}

HttpResponse run_or_500(const std::function<HttpResponse()>& work) {
  try {
    return work();
  } catch (...) {
    return internal_error(std::current_exception());
  }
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

HttpServer::Impl::Impl(const asio::any_io_executor& executor, Workers pools,
                       HttpOptions http_options, prometheus::Registry& registry,
                       Handler request_handler)
    : control{executor},
      workers{pools},
      options{std::move(http_options)},
      handler{std::move(request_handler)},
      acceptor{executor},
      metric_registry{registry} {}

HttpServer::HttpServer(asio::any_io_executor control, Workers workers, HttpOptions options,
                       prometheus::Registry& registry, Handler handler)
    : impl_{std::make_unique<Impl>(control, workers, std::move(options), registry,
                                   std::move(handler))} {}

HttpServer::~HttpServer() = default;

Result<void> HttpServer::start() {
  auto at = to_asio<tcp::endpoint>(impl_->options.listen);
  if (impl_->options.any_port) at.port(0);
  tcp::acceptor acceptor{impl_->control};
  ErrorCode error;
  acceptor.open(at.protocol(), error);
  if (!error) acceptor.set_option(tcp::acceptor::reuse_address{true}, error);
  if (!error && at.protocol() == tcp::v6()) acceptor.set_option(asio::ip::v6_only{true}, error);
  if (!error) error = allow_free_bind(acceptor.native_handle());
  if (!error) acceptor.bind(at, error);
  if (!error) acceptor.listen(kBacklog, error);
  if (error) return error;
  const tcp::endpoint local = acceptor.local_endpoint(error);
  if (error) return error;
  const auto port = Port::from(local.port());
  MUSTER_ASSERT(port.has_value());  // the kernel never binds port 0
  impl_->bound = Endpoint{impl_->options.listen.address, *port};
  impl_->acceptor = std::move(acceptor);
  return {};
}

Endpoint HttpServer::bound() const {
  MUSTER_ASSERT(impl_->bound.has_value());
  return *impl_->bound;
}

asio::awaitable<void> HttpServer::run() {
  return impl_->run();
}

asio::awaitable<void> HttpServer::Impl::run() {
  MUSTER_ASSERT(bound.has_value());
  co_await asio::this_coro::throw_if_cancelled(false);
  TaskGroup group{control};
  asio::steady_timer pause{control};
  for (;;) {
    auto [error, socket] = co_await acceptor.async_accept(kToken);
    const auto state = co_await asio::this_coro::cancellation_state;
    if (state.cancelled() != asio::cancellation_type::none) break;
    if (error) {
      pause.expires_after(kAcceptPause);
      const auto [stopped] = co_await pause.async_wait(kToken);
      if (stopped) break;
      continue;
    }
    if (!make_room(false)) {
      count_closed("full");
      continue;  // the socket goes out of scope
    }
    ErrorCode ignored;  // a connection without it is merely slower
    socket.set_option(tcp::no_delay{true}, ignored);
    group.spawn_isolated(serve(std::make_unique<Connection>(std::move(socket))),
                         "an HTTP connection");
  }
  co_await asio::this_coro::reset_cancellation_state(asio::disable_cancellation());
  ErrorCode ignored;
  acceptor.close(ignored);
  for (Connection* connection : connections) connection->stream.close();
  group.stop();
  co_await group.join();
}

/// Among those that wait, or among the others.
bool HttpServer::Impl::make_room(bool is_blocking) {
  const std::size_t most = is_blocking ? options.max_waiting : options.max_connections;
  std::size_t all = 0;
  std::size_t evicted = 0;
  for (const Connection* one : connections) {
    if (one->is_blocking != is_blocking) continue;
    ++all;
    evicted += one->evicted ? 1U : 0U;
  }
  // Those on their way out are not counted, but they too have a bound.
  if (all - evicted < most) return all < 2 * most;
  Connection* out = slowest(connections, is_blocking, &Connection::waiting_since);
  if (out == nullptr) out = slowest(connections, is_blocking, &Connection::writing_since);
  if (out == nullptr) return false;
  out->evicted = true;
  out->stream.close();
  count_closed("evicted");
  return true;
}

asio::awaitable<void> HttpServer::Impl::serve(std::unique_ptr<Connection> owned) {
  Connection& connection = *owned;
  struct Listed {  // also when cancellation unwinds
    Impl& impl;
    std::list<Connection*>::iterator self;
    ~Listed() {
      impl.connections.erase(self);
      impl.open.Decrement();
    }
  };
  open.Increment();
  const Listed listed{*this, connections.insert(connections.end(), &connection)};
  beast::flat_buffer buffer{2 * options.max_header_bytes + kReadBytes};
  for (bool first = true;; first = false) {
    connection.waiting_since = Clock::now();
    const Duration limit = first ? options.header_timeout : options.idle_timeout;
    const bool something = co_await read_first_bytes(connection, buffer, limit);
    if (!something) co_return;
    Parser parser;
    parser.header_limit(static_cast<std::uint32_t>(options.max_header_bytes));
    parser.body_limit(boost::none);  // a body is never read: plan_reply() refuses it
    const ErrorCode error = co_await read_header(connection, buffer, parser);
    connection.waiting_since.reset();
    Reply reply;
    if (error == http::error::header_limit || error == http::error::buffer_overflow) {
      malformed.Increment();
      reply = refuse(11, text_response(431, "request headers too large"));
    } else if (error.category() == http::make_error_code(http::error::bad_line_ending).category() &&
               error != http::error::end_of_stream && error != http::error::partial_message) {
      malformed.Increment();
      reply = refuse(11, text_response(400, "malformed HTTP request: " + error.message()));
    } else if (error) {
      co_return;
    } else {
      reply = plan_reply(parser, connection);
    }
    const bool keep_alive = reply.keep_alive;
    auto responding = respond(connection, std::move(reply));
    const bool sent = co_await std::move(responding);
    if (!sent) co_return;
    if (!keep_alive) break;
  }
  co_await close_gracefully(connection);
}

// ---- reading requests and writing responses ----------------------------------------------------

asio::awaitable<bool> HttpServer::Impl::read_first_bytes(Connection& connection,
                                                         beast::flat_buffer& buffer,
                                                         Duration limit) {
  connection.stream.expires_after(limit);
  for (;;) {
    // RFC 9112 §2.2: empty lines before a request line are to be ignored.
    while (buffer.size() > 0) {
      const char c = *static_cast<const char*>(buffer.data().data());
      if (c != '\r' && c != '\n') co_return true;
      buffer.consume(1);
    }
    const auto space = buffer.prepare(kReadBytes);
    const auto [error, size] = co_await connection.stream.async_read_some(space, kToken);
    if (error == beast::error::timeout) count_closed("idle");
    if (error) co_return false;
    buffer.commit(size);
  }
}

asio::awaitable<ErrorCode> HttpServer::Impl::read_header(Connection& connection,
                                                         beast::flat_buffer& buffer,
                                                         Parser& parser) {
  connection.stream.expires_after(options.header_timeout);
  const auto [error, size] =
      co_await http::async_read_header(connection.stream, buffer, parser, kToken);
  if (error == beast::error::timeout) count_closed("slow_request");
  co_return error;
}

asio::awaitable<bool> HttpServer::Impl::write(Connection& connection, const HttpResponse& response,
                                              std::string head, bool with_body) {
  struct Unsent {
    Impl& impl;
    std::size_t& sum;
    std::size_t size;
    Unsent(Impl& owner, bool is_blocking, std::size_t bytes)
        : impl{owner}, sum{owner.unsent[is_blocking ? 1 : 0]}, size{bytes} {
      add();
    }
    ~Unsent() {
      sum -= size;
      impl.unsent_bytes.Decrement(static_cast<double>(size));
    }
    void add() {
      sum += size;
      impl.unsent_bytes.Increment(static_cast<double>(size));
    }
  };
  const Unsent unsent_now{*this, connection.is_blocking, response.body.size()};
  const std::array<asio::const_buffer, 2> parts{
      asio::buffer(head), with_body ? asio::buffer(response.body) : asio::const_buffer{}};
  beast::buffers_suffix<std::array<asio::const_buffer, 2>> rest{parts};
  const TimePoint deadline = Clock::now() + options.response_timeout;
  while (asio::buffer_size(rest) > 0) {
    connection.stream.expires_at(std::min(deadline, Clock::now() + options.write_timeout));
    const auto piece = beast::buffers_prefix(kWriteBytes, rest);
    connection.writing_since = Clock::now();
    const auto [error, size] = co_await connection.stream.async_write_some(piece, kToken);
    connection.writing_since.reset();
    if (error == beast::error::timeout) count_closed("slow_reader");
    if (error) co_return false;
    rest.consume(size);
  }
  co_return true;
}

asio::awaitable<void> HttpServer::Impl::close_gracefully(Connection& connection) {
  ErrorCode ignored;
  connection.stream.socket().shutdown(tcp::socket::shutdown_send, ignored);
  connection.stream.expires_after(kLingerTime);
  std::array<char, kReadBytes> discarded{};
  for (std::size_t total = 0; total < kLingerBytes;) {
    const auto space = asio::buffer(discarded);
    const auto [error, size] = co_await connection.stream.async_read_some(space, kToken);
    if (error) co_return;
    total += size;
  }
}

// ---- validating requests and scheduling their work ---------------------------------------------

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
  const auto local = connection.stream.socket().local_endpoint(unknown);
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
  const auto client = connection.stream.socket().remote_endpoint(unknown);
  if (!unknown) target->request.client = from_asio(client.address());
  reply.request = std::move(target->request);
  call_handler(reply);
  return reply;
}

void HttpServer::Impl::call_handler(Reply& reply) const {
  reply.work = {};
  try {
    reply.work = handler(reply.request);
    if (!reply.work) reply.ready = text_response(404, "not found: unknown path");
  } catch (...) {
    reply.ready = internal_error(std::current_exception());
  }
}

/// Returns false if the connection has ended.
asio::awaitable<bool> HttpServer::Impl::respond(Connection& connection, Reply reply) {
  const std::optional<Queue> queue = reply.work.queue;
  if (queue && !co_await take_turn(connection, reply)) co_return false;
  std::optional<HeldItems> held;
  if (queue == Queue::queries && reply.turn) held.emplace(*this, reply);
  if (reply.work.wait && !co_await wait(connection, reply)) co_return false;
  HttpResponse response = co_await make(connection, reply);
  if (reply.json) response = error_as_json(std::move(response));
  count_answer(response.status);
  std::string head = head_of(response, reply.version, reply.keep_alive).erase(0, reply.sent_early);
  asio::steady_timer end_of_turn{control};
  if (reply.turn) {
    end_of_turn.expires_after(
        std::chrono::microseconds{std::chrono::seconds{response.body.size()}} /
        options.expected_bytes_per_second);
    end_of_turn.async_wait([weak = std::weak_ptr{reply.turn}](ErrorCode) {
      if (const auto turn = weak.lock()) turn->reset();
    });
  }
  const bool sent = co_await write(connection, response, std::move(head), !reply.head);
  reply.turn.reset();
  co_return sent;
}

/// Moves the connection to those of HttpOptions::max_waiting. Without room, it refuses the request.
bool HttpServer::Impl::mark_as_blocking(Connection& connection, Reply& reply) {
  connection.is_blocking = connection.is_blocking || make_room(true);
  if (!connection.is_blocking) {
    reply.ready = busy_response("server busy: too many blocking queries; retry later");
  }
  return connection.is_blocking;
}

/// Waits in the request's queue, and calls the handler again. Returns false if the client has gone.
asio::awaitable<bool> HttpServer::Impl::take_turn(Connection& connection, Reply& reply) {
  const bool is_list = std::exchange(reply.work, {}).queue == Queue::lists;
  if (is_list && list_turns.users() >= options.max_listings) {
    reply.ready = busy_response("server busy: too many list requests are queued; retry later");
    co_return true;
  }
  if (!is_list && !mark_as_blocking(connection, reply)) co_return true;
  // This wait needs no limit, because each earlier turn has one.
  Semaphore& turns = is_list ? list_turns : query_turns;
  Semaphore::Permit turn = co_await turns.acquire();
  if (!turn) co_return false;
  co_await yield_to_others(control);  // changes of the cluster go first
  const Presence presence = co_await check_presence(connection.stream.socket());
  if (presence == Presence::gone) co_return false;
  reply.sent_early = presence == Presence::half_closed ? 1 : 0;
  reply.turn = std::make_shared<Semaphore::Permit>(std::move(turn));
  reply.request.has_turn = true;
  call_handler(reply);
  MUSTER_ASSERT(!reply.work.queue);
  co_return true;
}

/// Runs the waiting phase of a blocking query. Returns false if the client disconnects first.
asio::awaitable<bool> HttpServer::Impl::wait(Connection& connection, Reply& reply) {
  const auto work = std::move(std::exchange(reply.work, {}).wait);
  if (!mark_as_blocking(connection, reply)) co_return true;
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
  if (order[0] == 1 && !is_unexpected(failure)) co_return false;
  if (failure) {
    reply.ready = internal_error(failure);
  } else {
    reply.work = std::move(found);
    if (!reply.work.make) reply.ready = text_response(404, "not found: unknown path");
  }
  co_return true;
}

asio::awaitable<HttpResponse> HttpServer::Impl::make(const Connection& connection, Reply& reply) {
  const Cost cost = reply.work.cost;
  if (!reply.work.make) co_return std::move(reply.ready);
  if (cost == Cost::none) co_return run_or_500(reply.work.make);
  std::function<HttpResponse()> work = [make = std::exchange(reply.work.make, {}),
                                        &encoding = reply.encoding] {
    return run_or_500([&] { return encode(make(), encoding); });
  };
  if (cost == Cost::little && !reply.encoding.gzip) co_return work();
  Semaphore::Permit permit;
  if (connection.is_blocking) {
    Semaphore& pool = cost == Cost::listing ? blocking_lists : blocking_lookups;
    permit = co_await pool.acquire();
    if (!permit) co_return text_response(503, "the daemon is shutting down");
  }
  HttpResponse response = co_await on_worker<HttpResponse>(workers.of(cost), std::move(work));
  // A large list that is being sent must not cause the refusal of a small response.
  const std::size_t others = unsent[connection.is_blocking ? 1 : 0];
  const bool is_small = response.body.size() <= kWriteBytes;
  if (!is_small && others > 0 && others + response.body.size() > options.max_unsent_bytes) {
    response = busy_response("server busy: the response buffer is full; retry later");
  }
  co_return response;
}

}  // namespace muster::metrics
