#pragma once

#include <chrono>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/thread_pool.hpp>
#include <prometheus/registry.h>

#include "base/endpoint.hpp"
#include "base/result.hpp"
#include "base/time.hpp"

namespace muster::metrics {

struct HttpRequest {
  std::string method;  // "GET" or "HEAD"
  /// Percent-decoded and normalised: starts with '/', no empty, "." or ".." segment, and no '/'
  /// at the end unless it is all there is.
  std::string path;
  std::map<std::string, std::string> query;  // of a key given twice, the first value
  std::optional<IpAddress> client = {};      // unset if the connection has been reset
  bool has_turn = false;                     // see Work::queue
};

struct HttpResponse {
  unsigned status = 200;
  std::string content_type = "application/json";
  std::string body = {};
  std::vector<std::pair<std::string, std::string>> headers = {};
  std::string gzipped = {};  // the body, compressed; empty: that is yet to be done
  /// A hash of what counts as a change of this answer; none: all of the body does.
  std::optional<std::uint64_t> content = {};
  /// The CPU time that the control thread has spent on requests of the worker.
  std::chrono::nanoseconds control_time{0};
};

/// Selects the thread that builds a response, so that short responses never wait for long ones.
enum class Cost : std::uint8_t {
  none,     // the control thread; the response is neither compressed nor given an ETag
  little,   // less than a switch of threads: like `none`, unless the client accepts gzip
  some,     // Workers::lookups; a few milliseconds
  listing,  // Workers::lists; up to a second
};

/// The threads that build responses. Each pool has one.
struct Workers {
  boost::asio::thread_pool& lookups;
  boost::asio::thread_pool& lists;

  boost::asio::thread_pool& of(Cost cost) const { return cost == Cost::listing ? lists : lookups; }
};

/// The queues in which expensive requests wait for their turn.
enum class Queue : std::uint8_t {
  lists,    // one request at a time
  queries,  // for requests that then wait for other nodes; see HttpOptions::max_held_items
};

/// The work of making one answer. An empty `make` means 404.
struct Work {
  std::function<HttpResponse()> make;
  Cost cost = Cost::some;
  /// If there is one, it runs once on the control thread before anything is made, and gives the
  /// work in place of this: for what has to be waited for, a change or another node's answer. It
  /// needs a limit of its own, and is cancelled when the client goes. See HttpOptions::max_waiting.
  std::function<boost::asio::awaitable<Work>()> wait;
  /// If set, the request waits in this queue, and the handler is then called again with
  /// HttpRequest::has_turn. A request that is refused, or whose client leaves, thus costs nothing.
  std::optional<Queue> queue;
  std::size_t held_items = 0;  // the tasks or backends that `wait` keeps in memory
  Work() = default;
  Work(Queue wanted) : queue{wanted} {}
  template <std::invocable Make>
  Work(Make work, Cost costs = Cost::some) : make{std::move(work)}, cost{costs} {}
  explicit operator bool() const noexcept { return make || wait || queue; }
};
/// Work that `wait` gives once it has what it waits for.
inline Work work_after(std::function<boost::asio::awaitable<Work>()> wait,
                       std::size_t held_items = 0) {
  Work work;
  work.held_items = held_items;
  work.wait = std::move(wait);
  return work;
}

/// Runs on the control thread and must be quick: it takes what it needs and returns the work of
/// serialising it. Either may throw: the client gets a 500. HEAD is answered like GET, without the
/// body.
using Handler = std::function<Work(const HttpRequest&)>;

struct HttpOptions {
  Endpoint listen;
  /// Host names clients may use besides localhost, 127.0.0.1, [::1], the listen address and the
  /// address a connection came in on; ".mesos" stands for all names below. Anything else is DNS
  /// rebinding, and refused (421).
  std::vector<std::string> allowed_hosts = {};
  /// Also the machine's own name, whatever that is by then: it may be set long after the start.
  bool machine_name = false;
  /// Paths for load balancers' health checks. They accept any or no Host header, and OPTIONS.
  std::vector<std::string> any_host_paths = {};
  /// Take any free port in place of listen.port; see bound().
  bool any_port = false;

  /// The one idle longest makes room for a new one; if none is, whose client has taken nothing of
  /// its answer for longest.
  std::size_t max_connections = 64;
  /// Connections on which something was waited for (Work::wait). They have room of their own, and
  /// take nothing from the others: the one idle longest makes room, and if none is idle, the next
  /// request that would wait gets a 503.
  std::size_t max_waiting = 256;
  std::size_t max_header_bytes = 8192;  // request line and headers together: 431 above
  Duration idle_timeout{75'000};        // between requests; longer than a 60 s scrape interval
  Duration header_timeout{10'000};      // from a request's first byte to the end of its headers
  Duration write_timeout{10'000};       // without any progress of the client
  Duration response_timeout{60'000};    // for a whole response, so that trickling has an end
  /// Requests in Queue::lists, including the one that has its turn; further ones get 503. It is
  /// below max_connections, so that other clients can still connect.
  std::size_t max_listings = 32;
  /// A list keeps its turn for as long as this rate takes to send it. Responses to clients that
  /// read quickly therefore do not accumulate, and a slow client delays others about as much as its
  /// list did.
  std::size_t expected_bytes_per_second = 100'000'000;
  /// Queue::queries stops while its running requests exceed this sum of Work::held_items, which
  /// take about 50 MB. Below it, a request that waits for a silent node delays no other.
  std::size_t max_held_items = 25'000;
  std::size_t max_unsent_bytes = 128U << 20;  // of all responses together: 503 above
};

/// The read-only HTTP server behind /metrics, /v1/* and the status page: GET and HEAD, no request
/// bodies, keep-alive and pipelining (answered in order). A malformed request costs its own
/// connection only. Control thread only; sockets and timers run on the control executor.
///
/// Registers muster_http_*: requests_total{code}, malformed_requests_total, connections,
/// connections_closed_total{reason}, unsent_bytes, waiting. Several servers with one registry share
/// them.
class HttpServer {
 public:
  /// The pools and `registry` must outlive run(); the pools must not be stopped before run() ends.
  HttpServer(boost::asio::any_io_executor control, Workers workers, HttpOptions,
             prometheus::Registry& registry, Handler);
  HttpServer(const HttpServer&) = delete;
  HttpServer& operator=(const HttpServer&) = delete;
  ~HttpServer();

  /// Binds and listens. Errors: what bind(2) says, e.g. address_in_use; nothing is left open.
  Result<void> start();
  /// Where it listens; valid after a successful start().
  Endpoint bound() const;
  /// Serves until cancelled; then closes every connection, waits for work that is still on the
  /// pool, and returns.
  boost::asio::awaitable<void> run();

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace muster::metrics
