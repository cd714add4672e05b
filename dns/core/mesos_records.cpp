#include "dns/core/mesos_records.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <span>

#include "base/hex.hpp"
#include "base/label.hpp"
#include "base/text.hpp"
#include "dns/core/task_hash.hpp"
#include "dns/core/types.hpp"
#include "dns/core/wire_name.hpp"

namespace muster::dns {
namespace {

constexpr std::size_t kMaxLabel = Name::kMaxLabelSize;

void strip_dashes(std::string& text) {
  while (!text.empty() && text.back() == '-') text.pop_back();
}

// `_name`: the underscore counts, so a name of 63 octets loses its last one.
std::string service_label(std::string_view label) {
  std::string out{label.substr(0, kMaxLabel - 1)};
  strip_dashes(out);
  return '_' + out;
}

using Addresses = std::span<const IpAddress>;

void put_addresses(const RecordSink& sink, std::string_view owner, Addresses addresses) {
  for (const IpAddress& address : addresses) put_address(sink, owner, address);
}

Addresses addresses_by(std::span<const IpSource> sources, const Task& task) {
  for (const IpSource source : sources) {
    const auto& found = source == IpSource::netinfo ? task.addresses : task.agent_addresses;
    if (!found.empty()) return found;
  }
  return {};
}

// The reverse of a host's address is its name; one that is an address, or no name, says nothing.
void put_host_pointer(const RecordSink& sink, const std::string& hostname,
                      const IpAddress& address) {
  const auto name = Name::parse(hostname);
  if (!name || name->wire().size() < 2 || IpAddress::parse(hostname)) return;
  put_name(sink, reverse_name(address), type::kPtr, name->wire());
}

bool contains(Addresses addresses, const IpAddress& address) {
  return std::find(addresses.begin(), addresses.end(), address) != addresses.end();
}

// Every address of the families that `ports` has is among them: whoever asks for the name's
// addresses and takes the SRV record's port arrives.
bool covers(const std::vector<Endpoint>& ports, Addresses addresses) {
  bool any = false;
  for (const IpAddress& address : addresses) {
    bool family = false;
    bool found = false;
    for (const Endpoint& port : ports) {
      family = family || port.address.family() == address.family();
      found = found || port.address == address;
    }
    if (family && !found) return false;
    any = any || found;
  }
  return any;
}

std::string address_label(const IpAddress& address) {
  std::string text = address.is_v4() ? address.to_string() : to_hex(address.octets());
  std::replace(text.begin(), text.end(), '.', '-');
  return "ip-" + text;
}

std::string agent_tail(const AgentId& agent) {
  const std::string_view id = agent.str();
  // A Mesos agent id ends in `-S12`; the limit only keeps a strange one servable.
  constexpr std::size_t kMaxTail = 20;
  std::string tail = dns_label(id.substr(id.rfind('-') + 1)).substr(0, kMaxTail);
  strip_dashes(tail);
  return tail;
}

class TaskNames {
 public:
  TaskNames(const Task& task, const Suffixes& suffixes, std::string_view framework,
            const RecordSink& sink)
      : task_{task},
        suffixes_{suffixes},
        sink_{sink},
        addresses_{addresses_by(suffixes.naming.ip_sources, task)},
        own_addresses_{addresses_by(kOwnFirst, task)},
        under_{join_dotted(framework, suffixes.mesos)},
        slave_{join_dotted(framework, join({"slave"}, suffixes.mesos))} {}

  void put(const std::string& label) {
    const std::string instance = instance_label(label, task_.id, task_.agent_id);
    const WireName name = join({label}, under_);
    target_ = join({instance}, under_);
    slave_target_ = join({instance}, slave_);
    put_addresses(sink_, name, addresses_);
    put_addresses(sink_, target_, addresses_);
    put_addresses(sink_, join({label}, slave_), task_.agent_addresses);
    put_addresses(sink_, slave_target_, task_.agent_addresses);
    const std::string service = service_label(label);
    put_services({&service, 1});
    put_legacy(label);
    put_dcos(label);
    for (const IpAddress& address : own_addresses_) {
      // A host's own reverse name is its agent's, however many tasks share the address.
      if (contains(task_.agent_addresses, address)) continue;
      put_name(sink_, reverse_name(address), type::kPtr, name);
    }
  }

 private:
  using Labels = std::span<const std::string>;

  static WireName above(Labels labels, WireName suffix) {
    for (auto label = labels.rbegin(); label != labels.rend(); ++label) {
      suffix = join({*label}, suffix);
    }
    return suffix;
  }

  // `service` is `_T`, or the labels of an un-mangled name with the '_' on the first.
  void put_services(Labels service) {
    const auto put_host_ports = [&](std::string_view under) {
      for (const char* const protocol : {"_tcp", "_udp"}) {
        const WireName owner = above(service, join({protocol}, under));
        for (const Port port : task_.host_ports) put_target(owner, slave_target_, port);
      }
    };
    put_host_ports(slave_);
    if (task_.discovery_name.empty()) return put_host_ports(under_);
    for (const TaskPort& port : task_.ports) {
      if (port.discovery) put_port(service, port);
    }
  }

  void put_port(Labels service, const TaskPort& port) {
    const std::string named = name_label(port.name, suffixes_.naming);
    for (const std::string& protocol : protocols(port.protocol)) {
      const WireName owner = above(service, join({protocol}, under_));
      put_targets(owner, port);
      if (named.empty()) continue;
      put_targets(join({service_label(named)}, owner), port);
      put_agent_port(join({service_label(named)}, above(service, join({protocol}, slave_))), port);
    }
  }

  // Below `slave` a port has its name only where the agent is who has it.
  void put_agent_port(std::string_view owner, const TaskPort& port) {
    for (const Endpoint& endpoint : port.endpoints) {
      if (contains(task_.agent_addresses, endpoint.address)) {
        put_target(owner, slave_target_, endpoint.port);
      }
    }
  }

  static std::vector<std::string> protocols(std::string_view declared) {
    constexpr std::size_t kMost = 4;  // a framework may write anything, and each makes names
    std::vector<std::string> out;
    for (std::size_t at = 0; at <= declared.size() && out.size() < kMost;) {
      const std::size_t comma = std::min(declared.find(',', at), declared.size());
      const std::string label = dns_label(declared.substr(at, comma - at));
      if (!label.empty()) out.push_back(service_label(label));
      at = comma + 1;
    }
    if (out.empty()) out = {"_tcp", "_udp"};
    return out;
  }

  void put_target(std::string_view owner, std::string_view target, Port port) {
    put_service(sink_, owner, target, port, suffixes_.naming.srv_weight);
  }

  void put_targets(std::string_view owner, const TaskPort& port) {
    if (port.endpoints.empty()) return put_target(owner, target_, port.number);
    const bool by_task = covers(port.endpoints, addresses_);
    const bool by_agent = !by_task && covers(port.endpoints, task_.agent_addresses);
    for (const Endpoint& endpoint : port.endpoints) {
      if (by_task || by_agent) {
        put_target(owner, by_task ? target_ : slave_target_, endpoint.port);
        continue;
      }
      // One network of several: a name that has this address and no other.
      const WireName target = join({address_label(endpoint.address)}, target_);
      put_address(sink_, target, endpoint.address);
      put_target(owner, target, endpoint.port);
    }
  }

  // Mesos-DNS also published everything under DiscoveryInfo.name as it stands, dots and all.
  void put_legacy(const std::string& label) {
    std::string literal = task_.discovery_name;
    for (char& c : literal) c = ascii_lower(c);
    if (literal.empty() || literal == label) return;
    const WireName name = join_dotted(literal, under_);
    if (name.empty()) return;
    const std::string instance =
        literal + '-' + task_hash(task_.id.str()) + '-' + agent_tail(task_.agent_id);
    put_addresses(sink_, name, addresses_);
    put_addresses(sink_, join_dotted(instance, under_), addresses_);
    put_addresses(sink_, join_dotted(literal, slave_), task_.agent_addresses);
    put_addresses(sink_, join_dotted(instance, slave_), task_.agent_addresses);
    std::vector<std::string> service;
    for (std::size_t at = 0; at <= literal.size();) {
      const std::size_t dot = std::min(literal.find('.', at), literal.size());
      service.push_back(literal.substr(at, dot - at));
      at = dot + 1;
    }
    service.front().insert(0, 1, '_');
    put_services(service);
  }

  void put_dcos(std::string_view label) {
    // One label, whatever its dots: only Mesos-DNS's names and those of VIPs keep them.
    const std::string framework = name_label(task_.framework_name, suffixes_.naming);
    const auto owner = [&](std::string_view suffix) { return join({label, framework}, suffix); };
    const bool mapped =
        std::any_of(task_.ports.begin(), task_.ports.end(), [&](const TaskPort& port) {
          return std::any_of(port.endpoints.begin(), port.endpoints.end(), [&](const Endpoint& at) {
            return contains(task_.agent_addresses, at.address);
          });
        });
    put_addresses(sink_, owner(suffixes_.agentip), task_.agent_addresses);
    put_addresses(sink_, owner(suffixes_.containerip), own_addresses_);
    put_addresses(sink_, owner(suffixes_.autoip),
                  mapped ? Addresses{task_.agent_addresses} : own_addresses_);
  }

  static constexpr std::array kOwnFirst{IpSource::netinfo, IpSource::host};

  const Task& task_;
  const Suffixes& suffixes_;
  const RecordSink& sink_;
  Addresses addresses_;      // for Mesos-DNS's names
  Addresses own_addresses_;  // for DC/OS's names and the reverse
  WireName under_;           // F.D
  WireName slave_;           // F.slave.D
  WireName target_;          // T-H-S.F.D
  WireName slave_target_;    // T-H-S.F.slave.D
};

}  // namespace

std::string instance_label(std::string_view name_label, const TaskId& task, const AgentId& agent) {
  const std::string tail = '-' + task_hash(task.str()) + '-' + agent_tail(agent);
  std::string head{name_label.substr(0, kMaxLabel - tail.size())};
  strip_dashes(head);
  return head + tail;
}

std::string name_label(std::string_view text, const Naming& naming) {
  return naming.rfc952 ? dns_label_rfc952(text) : dns_label(text);
}

std::string framework_labels(std::string_view text, const Naming& naming) {
  if (!naming.rfc952) return domain_fragment(text);
  std::string out;
  for (std::size_t at = 0; at <= text.size();) {
    const std::size_t dot = std::min(text.find('.', at), text.size());
    const std::string label = dns_label_rfc952(text.substr(at, dot - at));
    if (!label.empty()) out += (out.empty() ? "" : ".") + label;
    at = dot + 1;
  }
  return out;
}

void task_records(const Task& task, const Suffixes& suffixes, const RecordSink& sink,
                  std::vector<Problem>* problems) {
  // Mesos-DNS knows an agent by its address; without one the task's host is not in the cluster.
  if (!is_serving(task) || task.agent_addresses.empty()) return;
  const std::string framework = framework_labels(task.framework_name, suffixes.naming);
  const std::string label =
      name_label(task.discovery_name.empty() ? task.name : task.discovery_name, suffixes.naming);
  const bool servable =
      !framework.empty() && !label.empty() &&
      !join_dotted(framework, join({label, "_tcp", "slave"}, suffixes.mesos)).empty();
  if (servable) return TaskNames{task, suffixes, framework, sink}.put(label);
  if (problems == nullptr) return;
  problems->push_back({"dns_name",
                       "task " + task.id.str() + " of framework " + task.framework_id.str(),
                       "cannot form a valid DNS name from task name \"" + task.name +
                           "\" and framework name \"" + task.framework_name + '"'});
}

void agent_records(const Agent& agent, const Suffixes& suffixes, const RecordSink& sink) {
  const WireName slave = join({"slave"}, suffixes.mesos);
  put_addresses(sink, slave, agent.addresses);
  if (agent.port && !agent.addresses.empty()) {
    put_service(sink, join({"_slave", "_tcp"}, suffixes.mesos), slave, *agent.port,
                suffixes.naming.srv_weight);
  }
  for (const IpAddress& address : agent.addresses) put_host_pointer(sink, agent.hostname, address);
}

namespace {

/// Names that say where the masters and agents are: whoever may register a framework chooses its.
bool is_taken(std::string_view framework) {
  const bool master = framework.starts_with("master") &&
                      framework.find_first_not_of("0123456789", 6) == std::string_view::npos;
  return master || framework == "leader" || framework == "slave" || framework == "ns1";
}

}  // namespace

void framework_records(const Framework& framework, const Suffixes& suffixes,
                       const RecordSink& sink) {
  const std::string name = framework_labels(framework.name, suffixes.naming);
  if (name.empty() || is_taken(name)) return;
  const WireName owner = join_dotted(name, suffixes.mesos);
  if (framework.endpoint) {
    put_address(sink, owner, framework.endpoint->address);
    put_service(sink, join({"_framework", "_tcp"}, owner), owner, framework.endpoint->port,
                suffixes.naming.srv_weight);
  } else if (const auto address = IpAddress::parse(framework.hostname)) {
    put_address(sink, owner, *address);
  } else {
    put_addresses(sink, owner, framework.addresses);
  }
}

void vip_records(const VipAllocation& vip, const Suffixes& suffixes, const RecordSink& sink,
                 std::vector<Problem>* problems) {
  std::string name = vip.name.str();
  for (char& c : name) c = ascii_lower(c);
  const WireName owner = join_dotted(name, suffixes.l4lb);
  if (owner.empty() && problems != nullptr) {
    problems->push_back(
        {"dns_name", "VIP " + vip.name.str(), "cannot form a valid DNS name from the VIP name"});
  }
  for (const auto& address : {vip.v4, vip.v6}) {
    if (!address) continue;
    put_address(sink, owner, *address);
    put_name(sink, reverse_name(*address), type::kPtr, owner);
  }
}

void master_records(const std::set<Master>& masters, const Suffixes& suffixes,
                    const RecordSink& sink) {
  constexpr std::size_t kZkNames = 5;  // zk-1.zk to zk-5.zk, whatever the number of masters
  std::vector<IpAddress> addresses;
  for (const Master& master : masters) {
    const IpAddress& address = master.endpoint.address;
    const std::string number = std::to_string(addresses.size());
    put_address(sink, join({"master" + number}, suffixes.mesos), address);
    put_address(sink, join({"master"}, suffixes.mesos), address);
    put_address(sink, join({"master"}, suffixes.dcos), address);
    addresses.push_back(address);
    put_host_pointer(sink, master.hostname, address);
    if (!master.leading) continue;
    const WireName leader = join({"leader"}, suffixes.mesos);
    put_address(sink, leader, address);
    put_address(sink, join({"leader"}, suffixes.dcos), address);
    for (const char* const protocol : {"_tcp", "_udp"}) {
      put_service(sink, join({"_leader", protocol}, suffixes.mesos), leader, master.endpoint.port,
                  suffixes.naming.srv_weight);
    }
  }
  if (!addresses.empty() && !suffixes.naming.zookeepers.empty()) {
    addresses = suffixes.naming.zookeepers;
  }
  for (std::size_t i = 0; i < kZkNames && !addresses.empty(); ++i) {
    const std::string label = "zk-" + std::to_string(i + 1);
    put_address(sink, join({label}, suffixes.zk), addresses[i % addresses.size()]);
  }
}

}  // namespace muster::dns
