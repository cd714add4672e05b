#pragma once
// The precompiled header of targets that use Asio: core.hpp, the libraries and base/io.

#include <spdlog/spdlog.h>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/experimental/parallel_group.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/udp.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/json.hpp>

#include "base/io/async.hpp"
#include "base/io/bulk.hpp"
#include "base/io/either.hpp"
#include "base/io/http/url.hpp"
#include "base/io/rtnetlink.hpp"
#include "base/io/task_group.hpp"
#include "base/io/token.hpp"
#include "base/io/worker.hpp"
#include "cmake/fast_build/core.hpp"
#include "metrics/instruments.hpp"

#if FMT_VERSION / 10000 == 9
// With fmt 9, every unit that logs would compile the whole formatter. libraries.cpp does it once.
extern template void fmt::detail::vformat_to<char>(fmt::detail::buffer<char>&, fmt::string_view,
                                                   fmt::format_args, fmt::detail::locale_ref);
#endif

namespace muster::fast_build {

template <class T>
boost::asio::awaitable<T> use_awaitable(boost::asio::awaitable<T> operation) {
  (void)co_await boost::asio::this_coro::executor;
  co_return co_await std::move(operation);
}

inline boost::asio::awaitable<void> use_coroutines(boost::asio::ip::tcp::socket* socket) {
  namespace asio = boost::asio;
  asio::steady_timer timer{co_await asio::this_coro::executor};
  timer.expires_after(Duration{});
  timer.expires_at(TimePoint{});
  co_await timer.async_wait(kToken);
  co_await timer.async_wait(asio::use_awaitable);
  co_await asio::post(timer.get_executor(), asio::use_awaitable);
  co_await socket->async_connect({}, kToken);
  (void)co_await asio::this_coro::cancellation_state;
  co_await use_awaitable<void>({});
  (void)co_await use_awaitable<bool>({});
  (void)co_await use_awaitable<std::string>({});
}

inline void use_io_types(const std::string& text, http::Url& url, rtnl::Link& link,
                         rtnl::Address& address, rtnl::Route& route) {
  use_elements(url, link, address, route);
  boost::asio::io_context context;
  boost::asio::ip::tcp::socket socket{context.get_executor()};
  boost::asio::steady_timer timer{context};
  spdlog::info("{}", text);
  spdlog::info("{} {}", text, text);
  spdlog::warn("{}", std::string{text});
}

}  // namespace muster::fast_build
