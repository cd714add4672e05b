#include "daemon/watched_lists.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <random>
#include <utility>

#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>

#include "base/io/on_pool.hpp"
#include "base/io/token.hpp"
#include "metrics/http_encoding.hpp"

namespace muster::daemon {
namespace {

namespace asio = boost::asio;
using metrics::HttpRequest;
using metrics::HttpResponse;
using metrics::Work;

constexpr Duration kLook{100};
/// A list is made anew after so long, too: a backend's slow start, say, ends without a word.
constexpr Duration kLookAgain{5'000};
/// After a list was made, the next one has to wait for so many times as long as that took.
constexpr int kPause = 20;
/// Consul's: clients that began to wait together do not all come back together.
constexpr int kJitterPart = 16;
constexpr unsigned kGood = 200;

std::string_view parameter(const HttpRequest& request, const char* name) {
  const auto found = request.query.find(name);
  return found == request.query.end() ? std::string_view{} : std::string_view{found->second};
}

/// The path and all that narrows the list.
std::string name_of(const HttpRequest& request) {
  std::string name = request.path;
  for (const auto& [key, value] : request.query) {
    if (key != "index" && key != "wait") name += '\n' + key + '=' + value;
  }
  return name;
}

Work refuse(std::string text) {
  return {[text = std::move(text)] {
            return HttpResponse{400, "text/plain; charset=utf-8", text + '\n', {}};
          },
          metrics::Cost::none};
}

Duration jitter(Duration wait) {
  static std::minstd_rand random{std::random_device{}()};
  return Duration{
      std::uniform_int_distribution<std::int64_t>{0, wait.count() / kJitterPart}(random)};
}

std::uint64_t unix_milliseconds() {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return static_cast<std::uint64_t>(std::chrono::duration_cast<Duration>(now).count());
}

/// Takes a unit off the front, and says how many milliseconds it has; 0: there is none.
double take_unit(std::string_view& text) {
  constexpr std::array<std::pair<std::string_view, double>, 4> kUnits{
      {{"ms", 1}, {"s", 1e3}, {"m", 60e3}, {"h", 3600e3}}};
  for (const auto& [name, milliseconds] : kUnits) {
    if (!text.starts_with(name)) continue;
    text.remove_prefix(name.size());
    return milliseconds;
  }
  return 0;
}

}  // namespace

std::optional<Duration> parse_wait(std::string_view text) {
  if (text.empty()) return std::nullopt;
  double sum = 0;
  while (!text.empty()) {
    double number = 0;
    const auto [end, error] =
        std::from_chars(text.data(), text.data() + text.size(), number, std::chars_format::fixed);
    if (error != std::errc{} || !std::isfinite(number) || number < 0) return std::nullopt;
    text.remove_prefix(static_cast<std::size_t>(end - text.data()));
    const double unit = text.empty() && sum == 0 ? 1e3 : take_unit(text);
    if (unit == 0) return std::nullopt;
    sum += number * unit;
  }
  const auto most = static_cast<double>(kMaxWait.count());
  return Duration{static_cast<Duration::rep>(std::min(sum, most))};
}

/// Keeps what was made last while somebody waits, and no longer.
struct WatchedLists::Waiter {
  explicit Waiter(WatchedLists& lists) : all{lists} { ++all.waiters_; }
  ~Waiter() {
    if (--all.waiters_ == 0) all.last_.reset();
  }
  Waiter(const Waiter&) = delete;
  Waiter& operator=(const Waiter&) = delete;
  WatchedLists& all;
};

WatchedLists::WatchedLists(asio::thread_pool& pool, std::function<std::uint64_t()> pulse)
    : pool_{pool}, pulse_{std::move(pulse)} {}

std::uint64_t WatchedLists::index_of(const std::string& list) const {
  const std::scoped_lock lock{mutex_};
  const auto found = lists_.find(list);
  return found == lists_.end() ? 0 : found->second.index;
}

/// Any thread. Gives the response its header, and the index.
std::uint64_t WatchedLists::note(const std::string& list, HttpResponse& response) {
  const std::uint64_t content = response.content.value_or(std::hash<std::string>{}(response.body));
  const std::scoped_lock lock{mutex_};
  if (lists_.size() >= kMaxLists && !lists_.contains(list)) {
    lists_.erase(
        std::ranges::min_element(lists_, {}, [](const auto& one) { return one.second.used; }));
  }
  List& known = lists_[list];
  if (known.index == 0 || known.content != content) {
    last_index_ = std::max(last_index_ + 1, unix_milliseconds());
    known.index = last_index_;
    known.content = content;
  }
  known.used = Clock::now();
  response.headers.emplace_back("Muster-Index", std::to_string(known.index));
  return known.index;
}

Work WatchedLists::with_index(std::string list, Work work) {
  if (!work.make) return work;
  work.make = [self = shared_from_this(), list = std::move(list), make = std::move(work.make)] {
    HttpResponse response = make();
    if (response.status == kGood) self->note(list, response);
    return response;
  };
  return work;
}

Work WatchedLists::answer(const HttpRequest& request, Make make) {
  std::string list = name_of(request);
  const std::string_view wanted = parameter(request, "index");
  if (wanted.empty()) return with_index(std::move(list), make());
  std::uint64_t index = 0;
  const char* const end = wanted.data() + wanted.size();
  const auto [at, error] = std::from_chars(wanted.data(), end, index);
  if (error != std::errc{} || at != end) {
    return refuse("index: expected the Muster-Index value of a previous response, or 0");
  }
  const std::string_view limit = parameter(request, "wait");
  const auto patience = limit.empty() ? kDefaultWait : parse_wait(limit);
  if (!patience) return refuse("wait: expected a duration like 60s or 5m");
  if (index == 0 || index != index_of(list)) return with_index(std::move(list), make());
  return metrics::work_after(
      [self = shared_from_this(), list = std::move(list), index,
       until = Clock::now() + *patience + jitter(*patience),
       make = std::move(make)] { return self->wait(list, index, until, make); });
}

asio::awaitable<Work> WatchedLists::wait(std::string list, std::uint64_t index, TimePoint until,
                                         Make make) {
  const auto self = shared_from_this();
  const Waiter waiter{*this};
  asio::steady_timer timer{co_await asio::this_coro::executor};
  for (;;) {
    if (Work found = co_await look(list, index, Clock::now() >= until, make)) co_return found;
    timer.expires_after(kLook);
    co_await timer.async_wait(kToken);
  }
}

/// The answer, if it is another than that of `index`, or if it is `late` for waiting on.
asio::awaitable<Work> WatchedLists::look(const std::string& list, std::uint64_t index, bool late,
                                         const Make& make) {
  const std::uint64_t pulse = pulse_();
  const TimePoint now = Clock::now();
  {
    const std::scoped_lock lock{mutex_};
    const List& known = lists_[list];
    const bool fresh = known.pulse == pulse && now - known.made < kLookAgain;
    if (fresh && known.index == index && !late) co_return Work{};
    if (const auto body = known.body.lock(); body != nullptr && fresh) {
      co_return Work{[body] { return *body; }};
    }
  }
  if (making_ || (now < due_ && !late)) co_return Work{};
  Work work = make();
  if (!work.make) co_return work;
  making_ = true;
  std::uint64_t made = 0;
  const std::function<HttpResponse()> job = [this, &list, &made, index, late, &work] {
    HttpResponse response;
    try {
      response = work.make();
    } catch (const std::exception&) {
      return HttpResponse{
          500, "text/plain; charset=utf-8", "internal error while building the response\n", {}};
    }
    if (response.status == kGood) made = note(list, response);
    if (made != index || late) metrics::compress(response);  // once for all that wait
    return response;
  };
  auto body = std::make_shared<const HttpResponse>(co_await on_pool(pool_, job));
  making_ = false;
  due_ = Clock::now() + std::chrono::ceil<Duration>(Clock::now() - now) * kPause;
  const bool told = made != index || late;
  const std::scoped_lock lock{mutex_};
  List& known = lists_[list];
  known.pulse = pulse;
  known.made = now;
  if (!told) co_return Work{};
  known.body = last_ = body;
  co_return Work{[body] { return *body; }};
}

}  // namespace muster::daemon
