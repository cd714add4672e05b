// Reads request headers from a connection and writes responses to it.

#include <algorithm>
#include <array>
#include <utility>

#include <boost/beast/core/buffers_prefix.hpp>
#include <boost/beast/core/buffers_suffix.hpp>

#include "base/io/token.hpp"
#include "metrics/http_server_impl.hpp"

namespace muster::metrics {
namespace {

constexpr std::size_t kWriteBytes =
    std::size_t{256} * 1024;  // per write; the write timeout restarts after each
// Before closing, discard the client's input for this long. Closing with unread bytes sends a TCP
// reset, which could destroy the response.
constexpr Duration kLingerTime{1000};
constexpr std::size_t kLingerBytes = std::size_t{64} * 1024;

}  // namespace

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

}  // namespace muster::metrics
