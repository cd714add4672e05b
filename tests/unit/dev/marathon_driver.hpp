#pragma once

#include <algorithm>
#include <string>
#include <vector>

#include "dev/marathon/marathon_api.hpp"

namespace muster::testing {

/// Drives an emulated Marathon through task lifecycles, as the launcher does.
class MarathonDriver {
 public:
  explicit MarathonDriver(dev::MarathonOptions options = {}) : marathon{17, now, options} {
    advance(1);
  }

  void add(const std::string& definition) {
    const auto file = dev::parse_apps(definition);
    for (const dev::App& app : file->apps) (void)marathon.put(app, {.now = now});
    marathon.store(now);
  }

  /// Sends a request, and waits until its change is stored.
  dev::ApiResponse send(const std::string& method, const std::string& target,
                        const std::string& body = "") {
    dev::ApiResponse response = dev::marathon_response(
        {.method = method, .target = target, .content_type = {}, .accept = {}, .body = body},
        marathon, {}, now);
    marathon.store(now);
    return response;
  }

  /// Launches the app's first scheduled instance, and reports that its task runs.
  dev::TaskRef run(const std::string& app_id) {
    const std::vector<dev::Instance>& all = instances(app_id);
    const auto index = std::ranges::find_if(all, &dev::Instance::is_scheduled) - all.begin();
    const dev::Instance& instance = all.at(static_cast<std::size_t>(index));
    const dev::App& app = instance.app();
    dev::TaskRef task{app_id, instance.id,
                      dev::task_id(app_id, instance.uuid, instance.incarnation + 1)};
    dev::Placement at{.node = 1, .host_ports = *dev::take_ports(app, pool), .container_host = 0};
    if (app.network != dev::NetworkMode::host) at.container_host = 3;
    marathon.launch(task, "agent-S0", at, now);
    update(task, dev::MesosState::starting);
    update(task, dev::MesosState::running);
    return task;
  }

  void update(const dev::TaskRef& task, dev::MesosState state, std::optional<bool> healthy = {}) {
    dev::MesosStatus status{.state = state, .time = now, .healthy = healthy};
    if (const dev::Instance* instance = marathon.find_instance(task)) {
      status.networks = dev::mesos_networks(instance->app(), instance->task->at, true);
    }
    marathon.update(task, status);
  }

  void advance(int seconds) {
    now += seconds * dev::WallTime{1'000'000'000};
    marathon.advance(now);
  }

  const std::vector<dev::Instance>& instances(const std::string& app_id) const {
    return marathon.apps().at(app_id).instances;
  }

  std::optional<bool> healthy(const dev::TaskRef& task) const {
    return dev::task_health(*marathon.find_instance(task));
  }

  /// Returns the IDs of the tasks that Marathon has ordered killed since the last call.
  std::vector<std::string> kills() {
    std::vector<std::string> out;
    for (const dev::Order& order : marathon.take_orders()) {
      if (order.kind != dev::Order::Kind::launch) out.push_back(order.task.task_id);
    }
    return out;
  }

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

  dev::WallTime now = 1795296850554000000;
  dev::Marathon marathon;
  dev::PortPool pool;
  std::string last_event;
};

}  // namespace muster::testing
