#include "metrics/http_server.hpp"

#include <algorithm>
#include <utility>

#include <boost/asio/cancellation_state.hpp>
#include <boost/asio/ip/v6_only.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>

#include "base/assert.hpp"
#include "base/io/task_group.hpp"
#include "base/io/to_asio.hpp"
#include "base/io/token.hpp"
#include "metrics/http_server_impl.hpp"
#include "metrics/instruments.hpp"

namespace muster::metrics {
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

}  // namespace

HttpServer::Impl::Impl(asio::any_io_executor executor, asio::thread_pool& pool,
                       HttpOptions http_options, prometheus::Registry& registry,
                       Handler request_handler)
    : control{executor},
      workers{pool},
      options{std::move(http_options)},
      handler{std::move(request_handler)},
      acceptor{executor},
      rendering{executor, std::max<std::size_t>(options.max_rendering, 1)},
      listing{executor, 1},
      waited{executor, 1},
      requests{counter_family(registry, "muster_http_requests_total",
                              "HTTP responses sent, by status code.")},
      closed{counter_family(registry, "muster_http_connections_closed_total",
                            "HTTP connections closed by the server, by reason.")},
      malformed{
          counter(registry, "muster_http_malformed_requests_total", "Malformed HTTP requests.")},
      open{gauge(registry, "muster_http_connections", "Open HTTP connections.")},
      unsent_bytes{gauge(registry, "muster_http_unsent_bytes",
                         "Bytes of HTTP responses waiting to be sent.")},
      waiting{gauge(registry, "muster_http_waiting",
                    "HTTP requests waiting for a change or for other nodes.")} {}

HttpServer::HttpServer(asio::any_io_executor control, asio::thread_pool& workers,
                       HttpOptions options, prometheus::Registry& registry, Handler handler)
    : impl_{std::make_unique<Impl>(std::move(control), workers, std::move(options), registry,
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
    group.spawn(serve(std::make_unique<Connection>(std::move(socket))));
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
      reply.waited = connection.is_blocking;
      if (reply.work.wait && !co_await wait(connection, reply)) co_return;
    }
    const bool keep_alive = reply.keep_alive;
    const bool with_body = !reply.head;
    const unsigned version = reply.version;
    const bool json = reply.json;
    HttpResponse response = co_await make(std::move(reply));
    if (json) response = error_as_json(std::move(response));
    count_answer(response.status);
    std::string head = head_of(response, version, keep_alive);
    const bool sent = co_await write(connection, response, std::move(head), with_body);
    if (!sent) co_return;
    if (!keep_alive) break;
  }
  co_await close_gracefully(connection);
}

}  // namespace muster::metrics
