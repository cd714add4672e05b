#include "marathon/io/client.hpp"

#include <utility>

#include "base/assert.hpp"
#include "base/io/either.hpp"
#include "base/io/token.hpp"
#include "marathon/io/follower.hpp"

// GCC does not see that a coroutine frame's new and delete are a pair.
#pragma GCC diagnostic ignored "-Wmismatched-new-delete"

namespace muster::marathon {
namespace asio = boost::asio;

Marathon& Shared::marathon_of(const FrameworkId& framework) {
  auto& marathon = marathons[framework];
  if (!marathon)
    marathon = std::make_unique<Marathon>(control, framework, cluster.known_results(framework));
  return *marathon;
}

void Shared::publish(const MarathonUpdate& update) const {
  if (active && !is_empty(update)) on_update(update);
}

void Shared::publish_connection(const FrameworkId& framework, MarathonConnection connection) {
  Marathon& marathon = marathon_of(framework);
  if (marathon.connection == connection) return;
  marathon.connection = connection;
  MarathonUpdate update;
  update.framework = framework;
  update.connection = std::move(connection);
  publish(update);
}

void Shared::handle_outages() {
  for (const auto& [framework, marathon] : marathons) {
    if (marathon->followed) continue;
    if (Clock::now() - marathon->last_contact >= options.outage_after) {
      publish_connection(framework, {});
    }
  }
}

void Shared::update_status() {
  status.reachable = false;
  std::uint64_t apps = 0;
  std::uint64_t checked = 0;
  bool polling = false;
  for (const Client::Server& server : status.servers) {
    status.reachable = status.reachable || server.answers;
    apps += server.apps;
    polling = polling || server.state == "polling";
    checked += server.checked;
  }
  metrics.answering.Set(status.reachable ? 1 : 0);
  metrics.polling.Set(polling ? 1 : 0);
  metrics.apps.Set(static_cast<double>(apps));
  metrics.checked.Set(static_cast<double>(checked));
}

class Client::Impl {
 public:
  Impl(asio::any_io_executor control, asio::thread_pool& workers, ClientOptions options,
       prometheus::Registry& registry, OnUpdate on_update, Cluster cluster)
      : options_{std::move(options)},
        shared_{.control = control,
                .workers = workers,
                .options = options_,
                .metrics = ClientMetrics{registry},
                .resolver = Resolver{control},
                .on_update = std::move(on_update),
                .cluster = std::move(cluster)},
        change_{control, asio::steady_timer::time_point::max()} {
    MUSTER_ASSERT(!options_.urls.empty());
    reset();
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
      reset();
    }
  }

  void set_active(bool active) {
    if (active == shared_.active) return;
    shared_.active = active;
    ++changes_;
    change_.cancel();
  }

  const Shared& shared() const { return shared_; }
  Shared& shared() { return shared_; }

 private:
  /// Runs the followers from index `first` on until they are canceled.
  static asio::awaitable<void> run_from(std::vector<std::unique_ptr<Follower>>& followers,
                                        std::size_t first) {
    if (first + 1 == followers.size()) {
      co_await followers[first]->run();
    } else {
      co_await either(followers[first]->run(), run_from(followers, first + 1));
    }
  }

  /// Returns after a deactivation, even if the client has been reactivated since.
  asio::awaitable<void> until_inactive() {
    for (const unsigned before = changes_; changes_ == before;) {
      co_await change_.async_wait(kToken);
    }
  }

  void reset() {
    shared_.marathons.clear();
    shared_.status.servers.clear();
    for (const http::Url& url : options_.urls) {
      Server& server = shared_.status.servers.emplace_back();
      server.url = to_string(url);
      server.state = "inactive";
    }
    shared_.update_status();
  }

  const ClientOptions options_;
  Shared shared_;
  unsigned changes_ = 0;
  asio::steady_timer change_;  // canceled by set_active()
};

Client::Client(asio::any_io_executor control, asio::thread_pool& workers, ClientOptions options,
               prometheus::Registry& registry, OnUpdate on_update, Cluster cluster)
    : impl_{std::make_unique<Impl>(std::move(control), workers, std::move(options), registry,
                                   std::move(on_update), std::move(cluster))} {}
Client::~Client() = default;

asio::awaitable<void> Client::run() {
  return impl_->run();
}
std::map<std::string, std::string> Client::explain_launches(const std::set<std::string>& apps) {
  auto& launches = impl_->shared().launches;
  std::erase_if(launches,
                [&](const auto& one) { return !is_active() || !apps.contains(one.first); });
  if (apps.empty() || !is_active()) impl_->shared().unqueued_apps.clear();
  std::map<std::string, std::string> texts;
  for (const std::string& app : apps) {
    const auto& [failure, wait] = launches[app];
    texts[app] = failure + (failure.empty() || wait.empty() ? "" : "; ") + wait;
  }
  return texts;
}

const std::set<std::string>& Client::unqueued_apps() const {
  return impl_->shared().unqueued_apps;
}

void Client::set_active(bool active) {
  impl_->set_active(active);
}
const Client::Status& Client::status() const {
  return impl_->shared().status;
}
bool Client::is_active() const {
  return impl_->shared().active;
}
const std::map<std::string, http::Validity>& Client::certificates() const {
  return impl_->shared().metrics.certificates();
}

}  // namespace muster::marathon
