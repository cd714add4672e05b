#include "metrics/http_server.hpp"

#include <algorithm>
#include <array>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <boost/asio/cancellation_state.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/experimental/parallel_group.hpp>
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
#include "metrics/http_reply.hpp"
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

struct HttpServer::Impl {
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
      reply = plan_reply(parser, connection.stream.socket(), options);
      if (reply.ready.status == 400) malformed.Increment();
      if (reply.is_accepted) call_handler(reply);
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

// ---- scheduling the work of a request ----------------------------------------------------------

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
