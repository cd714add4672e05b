#include "lb/core/address_book.hpp"

#include <algorithm>
#include <utility>
#include <variant>

#include "base/external_vip.hpp"
#include "base/task_origin.hpp"

namespace muster::lb {
namespace {

template <class Map, class Key>
const typename Map::mapped_type* value_at(const Map& map, const Key& key) {
  const auto found = map.find(key);
  return found == map.end() ? nullptr : &found->second;
}

}  // namespace

std::string app_name(const Task& task) {
  return origin_of(task) == Origin::static_vip ? task.name + '.' + std::string{kExternal}
                                               : task.name;
}

AddressBook::AddressBook(const Tasks& tasks, const Allocations& allocations,
                         std::set<IpAddress> node)
    : node_{std::move(node)} {
  std::map<std::string, std::shared_ptr<const VipAllocation>> by_name;
  for (const auto& entry : allocations) by_name.emplace(entry->name.str(), entry);
  for (const auto& task : tasks) {
    const std::string app = app_name(*task);
    apps_.insert(app);
    add_vips(*task, app, by_name);
    if (!is_terminal(task->state)) add_location(*task, app);
  }
}

void AddressBook::add_vips(
    const Task& task, const std::string& app,
    const std::map<std::string, std::shared_ptr<const VipAllocation>>& allocations) {
  const bool is_healthy = backend_weight(task).value_or(0) > 0 && !task.host_down;
  const auto add = [&](const VipLabel& label, const IpAddress& address) {
    VipInfo& info = vips_
                        .try_emplace({label.protocol, {address, label.port}},
                                     VipInfo{.label = {label.host, label.port, label.protocol},
                                             .apps = {},
                                             .has_healthy_backend = {}})
                        .first->second;
    info.apps.insert(app);
    info.has_healthy_backend = info.has_healthy_backend || is_healthy;
  };
  for (const TaskPort& port : task.ports) {
    for (const VipLabel& label : port.vips) {
      if (const auto* address = std::get_if<IpAddress>(&label.host)) {
        add(label, *address);
      } else if (const auto* found = value_at(allocations, std::get<VipName>(label.host).str())) {
        if ((*found)->v4) add(label, *(*found)->v4);
        if ((*found)->v6) add(label, *(*found)->v6);
      }
    }
  }
}

/// Only local containers are indexed, because addresses such as Docker's 172.17.0.2 repeat on every
/// node.
void AddressBook::add_location(const Task& task, const std::string& app) {
  const auto is_node_address = [this](const IpAddress& address) { return node_.contains(address); };
  const bool uses_host_network = std::ranges::any_of(task.addresses, is_node_address);
  const bool is_local =
      uses_host_network || std::ranges::any_of(task.agent_addresses, is_node_address);
  if (is_local) tasks_.emplace(task.id.str(), app);
  if (is_local && (uses_host_network || task.addresses.empty())) {
    for (const Port port : task.host_ports) ports_.emplace(port, app);
    for (const TaskPort& port : task.ports) {
      for (const Endpoint& endpoint : port.endpoints) {
        if (is_node_address(endpoint.address)) ports_.emplace(endpoint.port, app);
      }
    }
  } else if (is_local || !has_agent(task)) {
    for (const IpAddress& address : task.addresses) addresses_.emplace(address, app);
  }
}

const AddressBook::VipInfo* AddressBook::find_vip(const Vip& vip) const {
  return value_at(vips_, vip);
}

bool AddressBook::has_vips(Protocol protocol, Family family) const noexcept {
  const auto lowest =
      family == Family::v4 ? IpAddress{IpAddress::V4{}} : IpAddress{IpAddress::V6{}};
  const auto next = vips_.lower_bound({protocol, {lowest, *Port::from(1)}});
  return next != vips_.end() && next->first.protocol == protocol &&
         next->first.endpoint.address.family() == family;
}

const std::string* AddressBook::app_at_address(const IpAddress& address) const {
  return value_at(addresses_, address);
}

const std::string* AddressBook::app_at_port(Port port) const {
  return value_at(ports_, port);
}

const std::string* AddressBook::app_of_task(const std::string& id) const {
  return value_at(tasks_, id);
}

}  // namespace muster::lb
