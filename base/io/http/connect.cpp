#include "base/io/http/connect.hpp"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "base/io/to_asio.hpp"

namespace muster::http {
namespace asio = boost::asio;
using asio::ip::tcp;
namespace {

constexpr Duration kNextAttempt{250};  // RFC 8305, §5

/// The concurrent attempts. Their handlers share ownership, because they can outlive the coroutine.
struct Race {
  Race(const asio::any_io_executor& executor, std::size_t size) : changed{executor} {
    sockets.reserve(size);  // a connecting socket must not move
  }

  void begin(const tcp::endpoint& to, const std::shared_ptr<Race>& self) {
    const std::size_t index = sockets.size();
    sockets.emplace_back(changed.get_executor());
    sockets.back().async_connect(to, [self, index](ErrorCode result) {
      if (!result && !self->winner) self->winner = index;
      if (result) {
        self->error = result;
        ++self->failed;
      }
      self->changed.cancel();
    });
  }

  void close() {
    ErrorCode ignored;
    for (tcp::socket& socket : sockets) socket.close(ignored);
  }

  asio::steady_timer changed;  // cancelled when an attempt has ended
  std::vector<tcp::socket> sockets;
  std::optional<std::size_t> winner;
  std::size_t failed = 0;
  ErrorCode error = asio::error::host_not_found;  // the result if there is no address
};

/// Alternates the address families, starting with the family of the first address.
std::vector<IpAddress> interleave_families(std::vector<IpAddress> addresses) {
  if (addresses.empty()) return addresses;
  const bool first_is_v4 = addresses.front().is_v4();
  const auto others = std::stable_partition(
      addresses.begin(), addresses.end(),
      [first_is_v4](const IpAddress& address) { return address.is_v4() == first_is_v4; });
  std::vector<IpAddress> out;
  out.reserve(addresses.size());
  auto one = addresses.begin();
  auto other = others;
  while (one != others || other != addresses.end()) {
    if (one != others) out.push_back(*one++);
    if (other != addresses.end()) out.push_back(*other++);
  }
  return out;
}

}  // namespace

asio::awaitable<Result<tcp::socket>> connect_to_first(std::vector<IpAddress> addresses, Port port,
                                                      Duration limit) {
  const std::vector<IpAddress> order = interleave_families(std::move(addresses));
  const auto executor = co_await asio::this_coro::executor;
  const auto race = std::make_shared<Race>(executor, order.size());
  struct CloseOnExit {
    Race& race;
    ~CloseOnExit() { race.close(); }
  } close_on_exit{*race};
  const TimePoint end = Clock::now() + limit;
  // With many addresses, shorten the delay so that all attempts start within half of the timeout.
  const Duration step =
      std::min<Duration>(kNextAttempt, limit / static_cast<int>(2 * order.size() + 1));
  TimePoint next{};
  while (!race->winner) {
    const TimePoint now = Clock::now();
    const std::size_t started = race->sockets.size();
    if (now >= end) co_return ErrorCode{asio::error::timed_out};
    if (started < order.size() && (now >= next || race->failed == started)) {
      race->begin(to_asio<tcp::endpoint>({order[started], port}), race);
      next = now + step;
      continue;
    }
    if (race->failed == order.size()) co_return race->error;
    race->changed.expires_at(started < order.size() ? std::min(next, end) : end);
    co_await race->changed.async_wait(asio::as_tuple(asio::use_awaitable));
  }
  co_return std::move(race->sockets[*race->winner]);
}

}  // namespace muster::http
