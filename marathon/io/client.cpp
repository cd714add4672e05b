#include "marathon/io/client.hpp"

#include <utility>

#include "base/assert.hpp"
#include "base/io/either.hpp"
#include "base/io/token.hpp"
#include "marathon/io/follower.hpp"

// GCC 12 does not see that a coroutine frame's new and delete are a pair.
#pragma GCC diagnostic ignored "-Wmismatched-new-delete"

namespace muster::marathon {
namespace asio = boost::asio;

Marathon& Shared::marathon_of(const FrameworkId& framework) {
  auto& known_one = marathons[framework];
  if (!known_one) known_one = std::make_unique<Marathon>(control, framework, known(framework));
  return *known_one;
}

void Shared::tell(const MarathonNews& news) const {
  if (active && !is_empty(news)) on_news(news);
}

void Shared::let_in() {
  for (const auto& [framework, marathon] : marathons) {
    const bool away = !marathon->followed && Clock::now() - marathon->read >= options.let_in;
    if (away && !marathon->verdicts.pending().empty()) tell(marathon->verdicts.let_in());
  }
}

void Shared::show() {
  status.reaches = false;
  std::uint64_t apps = 0;
  std::uint64_t checked = 0;
  for (const Client::Server& server : status.servers) {
    status.reaches = status.reaches || server.answers;
    apps += server.apps;
    checked += server.checked;
  }
  metrics.answering.Set(status.reaches ? 1 : 0);
  metrics.apps.Set(static_cast<double>(apps));
  metrics.checked.Set(static_cast<double>(checked));
}

class Client::Impl {
 public:
  Impl(asio::any_io_executor control, asio::thread_pool& workers, ClientOptions options,
       prometheus::Registry& registry, OnNews on_news, Known known)
      : options_{std::move(options)},
        shared_{.control = control,
                .workers = workers,
                .options = options_,
                .metrics = ClientMetrics{registry},
                .resolver = Resolver{control},
                .on_news = std::move(on_news),
                .known = std::move(known)},
        change_{control, asio::steady_timer::time_point::max()} {
    MUSTER_ASSERT(!options_.urls.empty());
    forget();
  }

  asio::awaitable<void> run() {
    for (;;) {
      while (!shared_.active) co_await change_.async_wait(kToken);
      std::vector<std::unique_ptr<Follower>> followers;
      followers.reserve(options_.urls.size());
      for (std::size_t i = 0; i < options_.urls.size(); ++i) {
        followers.push_back(std::make_unique<Follower>(shared_, i));
      }
      co_await either(until_inactive(), run_from(followers, 0));
      forget();
    }
  }

  void set_active(bool active) {
    if (active == shared_.active) return;
    shared_.active = active;
    ++changes_;
    change_.cancel();
  }

  const Status& status() const { return shared_.status; }

 private:
  /// None ends by itself.
  static asio::awaitable<void> run_from(std::vector<std::unique_ptr<Follower>>& followers,
                                        std::size_t first) {
    if (first + 1 == followers.size()) {
      co_await followers[first]->run();
    } else {
      co_await either(followers[first]->run(), run_from(followers, first + 1));
    }
  }

  /// Also where it is active again by now: it begins anew then.
  asio::awaitable<void> until_inactive() {
    for (const unsigned before = changes_; changes_ == before;) {
      co_await change_.async_wait(kToken);
    }
  }

  void forget() {
    shared_.marathons.clear();
    shared_.status.servers.clear();
    for (const http::Url& url : options_.urls) {
      Server& server = shared_.status.servers.emplace_back();
      server.url = to_string(url);
      server.state = "inactive";
    }
    shared_.show();
  }

  const ClientOptions options_;
  Shared shared_;
  unsigned changes_ = 0;
  asio::steady_timer change_;  // cancelled when it has become active, or no longer is
};

Client::Client(asio::any_io_executor control, asio::thread_pool& workers, ClientOptions options,
               prometheus::Registry& registry, OnNews on_news, Known known)
    : impl_{std::make_unique<Impl>(std::move(control), workers, std::move(options), registry,
                                   std::move(on_news), std::move(known))} {}
Client::~Client() = default;

asio::awaitable<void> Client::run() {
  return impl_->run();
}
void Client::set_active(bool active) {
  impl_->set_active(active);
}
const Client::Status& Client::status() const {
  return impl_->status();
}

}  // namespace muster::marathon
