#pragma once

#include <string>
#include <vector>

#include "dev/marathon/marathon_state.hpp"

namespace muster::testing {

/// Drives an emulated Marathon through task lifecycles, as the launcher does.
class MarathonDriver {
 public:
  explicit MarathonDriver(dev::WallTime start = 1795296850554000000) : now{start}, marathon{17} {}

  void add(const std::string& definition) {
    std::vector<dev::App> read = dev::parse_apps(definition)->apps;
    dev::assign_service_ports(read);
    for (dev::App& app : read) {
      apps.push_back(app);
      marathon.add_app(std::move(app), now);
    }
  }

  /// Launches the given incarnation of an instance, and returns its task ID.
  std::string run(const std::string& app_id, unsigned incarnation,
                  const std::string& uuid = "4a8baa1c-e5f3-41f1-a6b8-02fc00000001") {
    std::string id = dev::task_id(app_id, uuid, incarnation);
    const dev::App& app = marathon.apps().at(app_id).app;
    at = {.node = 1, .host_ports = *dev::take_ports(app, pool), .container_host = 0};
    if (app.network != dev::NetworkMode::host) at.container_host = 3;
    marathon.launch(app_id, id, "agent-S0", at, now);
    update(id, dev::MesosState::starting);
    update(id, dev::MesosState::running);
    return id;
  }

  void update(const std::string& id, dev::MesosState state, std::optional<bool> healthy = {}) {
    for (const auto& [app_id, record] : marathon.apps()) {
      if (!record.instances.contains(dev::instance_id(id))) continue;
      marathon.update(id, {.state = state,
                           .time = now,
                           .healthy = healthy,
                           .networks = dev::mesos_networks(record.app, at, true)});
      return;
    }
  }

  void advance(int seconds) { now += seconds * dev::WallTime{1'000'000'000}; }

  /// Returns the types of the events since the last call.
  std::vector<std::string> event_types() {
    std::vector<std::string> out;
    for (const std::string& event : marathon.take_events()) {
      const std::size_t from = std::string{"event: "}.size();
      out.push_back(event.substr(from, event.find('\r') - from));
      last_event = event;
    }
    return out;
  }

  dev::WallTime now;
  dev::Marathon marathon;
  dev::PortPool pool;
  dev::Placement at;
  std::vector<dev::App> apps;
  std::string last_event;
};

}  // namespace muster::testing
