#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/io/task_group.hpp"
#include "marathon/io/client.hpp"

namespace muster::marathon {

/// Runs one Client for each discovered Marathon, so that no framework can disturb the client of
/// another. The updates list failing tasks as last resorts, and have no app definitions or instance
/// counts. Control thread only.
///
/// The clients export no metrics, because an unusable Marathon must not fire alerts.
class DiscoveredClients {
 public:
  /// The `webui_url` of each framework.
  using Urls = std::map<FrameworkId, std::string>;

  /// The URLs and credentials in `options` are ignored.
  DiscoveredClients(boost::asio::any_io_executor control, boost::asio::thread_pool& workers,
                    ClientOptions options, Client::OnUpdate on_update, Client::Cluster cluster);

  /// Follows exactly these Marathons from now on. New clients run in `tasks`.
  void follow(Urls urls, TaskGroup& tasks);
  const Urls& urls() const noexcept { return urls_; }
  /// Stops the framework's client. The next follow() starts a new one, which sends a snapshot.
  void reset(const FrameworkId& framework);

  /// Returns Client::Server::last_contact, or nothing if the Marathon is not followed.
  std::optional<TimePoint> last_contact(const FrameworkId& framework) const;
  /// Returns one entry for each URL.
  std::vector<Client::Server> servers() const;
  /// See Client::explain_launches().
  std::map<std::string, std::string> explain_launches(const std::set<std::string>& apps);
  /// See Client::unqueued_apps().
  std::set<std::string> unqueued_apps() const;

 private:
  struct Session;

  void start(const FrameworkId& framework, http::Url url, TaskGroup& tasks);
  static boost::asio::awaitable<void> run(std::shared_ptr<Session> session);

  boost::asio::any_io_executor control_;
  boost::asio::thread_pool& workers_;
  ClientOptions options_;
  Client::OnUpdate on_update_;
  Client::Cluster cluster_;
  Urls urls_;
  std::map<FrameworkId, std::shared_ptr<Session>> sessions_;  // only for valid URLs
};

}  // namespace muster::marathon
