#include "marathon/io/discovered_clients.hpp"

#include <utility>

#include <boost/asio/steady_timer.hpp>
#include <prometheus/registry.h>

#include "base/io/either.hpp"
#include "base/io/token.hpp"
#include "marathon/core/discovery.hpp"

namespace muster::marathon {
namespace asio = boost::asio;

/// Shared with its coroutine, which can outlast reset() while a worker parses a response.
struct DiscoveredClients::Session {
  Session(const DiscoveredClients& owner, ClientOptions options)
      : client{owner.control_, owner.workers_,   std::move(options),
               registry,       owner.on_update_, owner.cluster_},
        stop_timer{owner.control_, asio::steady_timer::time_point::max()} {}

  asio::awaitable<void> wait_until_stopped() { co_await stop_timer.async_wait(kToken); }

  prometheus::Registry registry;
  Client client;
  asio::steady_timer stop_timer;
};

DiscoveredClients::DiscoveredClients(asio::any_io_executor control, asio::thread_pool& workers,
                                     ClientOptions options, Client::OnUpdate on_update,
                                     Client::Cluster cluster)
    : control_{std::move(control)},
      workers_{workers},
      options_{std::move(options)},
      cluster_{std::move(cluster)} {
  options_.access = {};
  on_update_ = [publish = std::move(on_update)](MarathonUpdate update) {
    for (CheckedTask& task : update.tasks) task = to_last_resort(std::move(task));
    // The operator has not opted in, so labels and instance counts must not change routes.
    update.apps.clear();
    for (MarathonAppStatus& status : update.app_statuses) status.instances.reset();
    if (update.connection && !update.connection->polling_reason.empty()) {
      // The client's reason contains the URL, which must not be replicated.
      update.connection->polling_reason = "the event stream is unusable";
    }
    publish(update);
  };
  cluster_.known_results = [known = std::move(cluster_.known_results)](const FrameworkId& id) {
    std::vector<CheckedTask> tasks = known(id);
    for (CheckedTask& task : tasks) task = from_last_resort(std::move(task));
    return tasks;
  };
}

void DiscoveredClients::follow(Urls urls, TaskGroup& tasks) {
  for (const auto& [framework, text] : urls_) {
    const auto next = urls.find(framework);
    if (next == urls.end() || next->second != text) reset(framework);
  }
  urls_ = std::move(urls);
  for (const auto& [framework, text] : urls_) {
    if (sessions_.contains(framework)) continue;
    if (auto url = http::Url::parse_with_path(text)) start(framework, std::move(*url), tasks);
  }
}

void DiscoveredClients::start(const FrameworkId& framework, http::Url url, TaskGroup& tasks) {
  ClientOptions options = options_;
  options.urls = {std::move(url)};
  options.discovered_framework = framework;
  auto session = std::make_shared<Session>(*this, std::move(options));
  session->client.set_active(true);
  sessions_.emplace(framework, session);
  tasks.spawn(run(std::move(session)));
}

asio::awaitable<void> DiscoveredClients::run(std::shared_ptr<Session> session) {
  auto running = either(session->client.run(), session->wait_until_stopped());
  co_await std::move(running);
}

void DiscoveredClients::reset(const FrameworkId& framework) {
  const auto session = sessions_.extract(framework);
  if (!session) return;
  session.mapped()->client.set_active(false);
  session.mapped()->stop_timer.expires_after(Duration{0});  // also ends a wait that starts later
}

std::optional<TimePoint> DiscoveredClients::last_contact(const FrameworkId& framework) const {
  const auto session = sessions_.find(framework);
  if (session == sessions_.end()) return std::nullopt;
  return session->second->client.status().servers.front().last_contact;
}

std::vector<Client::Server> DiscoveredClients::servers() const {
  std::vector<Client::Server> servers;
  for (const auto& [framework, text] : urls_) {
    if (const auto session = sessions_.find(framework); session != sessions_.end()) {
      servers.push_back(session->second->client.status().servers.front());
    } else if (!http::Url::parse_with_path(text)) {
      Client::Server& server = servers.emplace_back();
      server.framework = framework;
      server.state = "inactive";
      // An invalid URL can contain a secret, so the error does not quote it.
      server.last_error = "the webui_url of framework " + framework.str() +
                          " is not a plain HTTP(S) URL" + std::string{kDiscoveryAdvice};
    }
  }
  return servers;
}

std::map<std::string, std::string> DiscoveredClients::explain_launches(
    const std::set<std::string>& apps) {
  std::map<std::string, std::string> texts;
  for (const auto& [framework, session] : sessions_) {
    for (auto& [app, text] : session->client.explain_launches(apps)) {
      if (std::string& known = texts[app]; known.empty()) known = std::move(text);
    }
  }
  return texts;
}

std::set<std::string> DiscoveredClients::unqueued_apps() const {
  std::set<std::string> apps;
  for (const auto& [framework, session] : sessions_) {
    const std::set<std::string>& unqueued = session->client.unqueued_apps();
    apps.insert(unqueued.begin(), unqueued.end());
  }
  return apps;
}

}  // namespace muster::marathon
