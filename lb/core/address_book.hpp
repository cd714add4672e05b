#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/endpoint.hpp"
#include "base/task.hpp"

namespace muster::lb {

/// Maps VIPs, local addresses, local ports and task IDs to apps, for the service map. Immutable, so
/// threads can share it.
class AddressBook {
 public:
  using Tasks = std::vector<std::shared_ptr<const Task>>;
  using Allocations = std::vector<std::shared_ptr<const VipAllocation>>;

  struct VipInfo {
    VipLabel label;              // without its policy
    std::set<std::string> apps;  // the apps whose tasks declare the VIP
    bool has_healthy_backend = false;
  };

  AddressBook() = default;
  /// `tasks` are all tasks of the cluster, and `node` holds all addresses of this host.
  AddressBook(const Tasks& tasks, const Allocations& allocations, std::set<IpAddress> node);

  const std::map<Vip, VipInfo>& vips() const noexcept { return vips_; }
  /// Returns the names of all apps, as app_name() formats them.
  const std::set<std::string>& apps() const noexcept { return apps_; }
  /// Returns null if `vip` is not declared.
  const VipInfo* find_vip(const Vip& vip) const;
  bool has_vips(Protocol protocol, Family family) const noexcept;

  bool is_node(const IpAddress& address) const {
    return address.is_loopback() || node_.contains(address);
  }
  /// Returns the app of the local container or external backend with this address, or null.
  const std::string* app_at_address(const IpAddress& address) const;
  /// Returns the app that uses this port on the host network, or null.
  const std::string* app_at_port(Port port) const;
  /// Returns the app of the local task with this ID, or null.
  const std::string* app_of_task(const std::string& id) const;

 private:
  void add_vips(const Task& task, const std::string& app,
                const std::map<std::string, std::shared_ptr<const VipAllocation>>& allocations);
  void add_location(const Task& task, const std::string& app);

  std::set<IpAddress> node_;
  std::map<Vip, VipInfo> vips_;
  std::set<std::string> apps_;
  std::map<IpAddress, std::string> addresses_;
  std::map<Port, std::string> ports_;
  std::map<std::string, std::string> tasks_;
};

/// Returns the task's name, with the suffix `.external` for backends outside Mesos.
std::string app_name(const Task& task);

}  // namespace muster::lb
