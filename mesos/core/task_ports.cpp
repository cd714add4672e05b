#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "base/app_name.hpp"
#include "base/canary_label.hpp"
#include "base/external_vip.hpp"
#include "base/task_identity.hpp"
#include "base/text.hpp"
#include "mesos/core/canary_labels.hpp"
#include "mesos/core/task_info.hpp"
#include "mesos/core/vip_label.hpp"

namespace muster::mesos {
namespace {

constexpr std::size_t kMaxVips = 256;  // of one task: all apps share the room for VIPs

/// A TaskPort while it is put together.
struct Draft {
  TaskPort port;
  std::optional<Port> host_port;
  std::vector<Protocol> protocols;
};

/// A framework of that name has always had VIPs: they are served where no [[vip]] has the name.
bool is_outside(const VipLabel& vip) {
  const auto* const name = std::get_if<VipName>(&vip.host);
  return name != nullptr && name->str().ends_with('.' + std::string{kExternal});
}

class PortJoiner {
 public:
  PortJoiner(const TaskInfo& info, const std::vector<IpAddress>& agent,
             const std::string& framework_name, const std::string& task_id, Problems* problems,
             VipReader& vips, Labels* canaries)
      : info_{info},
        agent_{agent},
        framework_name_{framework_name},
        task_id_{task_id},
        problems_{problems},
        vips_{vips},
        canaries_{canaries},
        // A pod's mappings are not in its own container but in its statuses.
        mappings_{info.container_mappings.empty() ? info.status_mappings : info.container_mappings},
        host_network_{uses_host_network()} {}

  std::vector<TaskPort> join() {
    for (const std::string& error : canary_labels_.errors()) complain("vip_policy", {}, error);
    drafts_.reserve(info_.ports.size() + info_.chosen_vips.size());
    for (const DeclaredPort& declared : info_.ports) add_declared(declared);
    if (!info_.chosen_vips.empty()) {
      const std::vector<Port> ports = counted_ports();
      for (const ChosenVip& vip : info_.chosen_vips) add_chosen(vip, ports);
    }
    if (!info_.vips.empty()) add_own_vips();
    // Mapped but declared nowhere: other nodes reach the task at its agent all the same.
    for (const PortMapping& mapping : mappings_) {
      draft_of(mapping.host_port, mapping.protocol.value_or(Protocol::tcp));
    }
    const auto is_for_edge = [](const auto& label) { return is_edge_label(label.first); };
    const bool has_edge_labels = std::ranges::any_of(*info_.edge_labels, is_for_edge);
    if (info_.ports.empty() && has_edge_labels) number_undeclared_ports();
    report_unmapped_host_ports(has_edge_labels);
    std::vector<TaskPort> out;
    out.reserve(drafts_.size());
    std::size_t room = kMaxVips;
    for (Draft& draft : drafts_) {
      auto& vips = draft.port.vips;
      std::sort(vips.begin(), vips.end());
      vips.erase(std::unique(vips.begin(), vips.end()), vips.end());
      if (vips.size() > room) {
        complain("vip_limit", {},
                 "more than " + std::to_string(kMaxVips) + " VIPs; the rest are ignored");
        vips.erase(vips.begin() + static_cast<std::ptrdiff_t>(room), vips.end());
      }
      room -= vips.size();
      out.push_back(std::move(draft.port));
    }
    return out;
  }

 private:
  bool uses_host_network() const {
    if (info_.network != NetworkMode::unknown) return info_.network == NetworkMode::host;
    // Mesos fills in the agent's own address for host networking; very old agents none at all.
    return std::all_of(info_.addresses.begin(), info_.addresses.end(), [this](const auto& from) {
      return std::find(agent_.begin(), agent_.end(), from.address) != agent_.end();
    });
  }

  /// A task without a `container`, such as a pod's, reveals its network only once it is running.
  bool is_network_unknown() const {
    return info_.network == NetworkMode::unknown && info_.addresses.empty() &&
           info_.state != TaskState::running;
  }

  /// Returns true if other nodes can connect to the container's own address.
  bool has_routable_address() const {
    const auto is_routable = [](const ContainerAddress& address) {
      return address.network != kMesosBridgeNetwork;
    };
    return !host_network_ && info_.network != NetworkMode::bridge &&
           (info_.addresses.empty() || std::ranges::any_of(info_.addresses, is_routable));
  }

  /// Returns true if a declared port is a host port of a container that has its own network and no
  /// mapping for it. mesos-compose declares such ports, and the app rarely listens on them.
  bool is_unmapped_host_port(std::size_t index) const {
    const Draft& draft = drafts_[index];
    return info_.ports[index].scope == PortScope::undeclared && !draft.host_port &&
           std::ranges::find(info_.host_ports, draft.port.number) != info_.host_ports.end();
  }

  void report_unmapped_host_ports(bool has_edge_labels) const {
    for (std::size_t i = 0; i < info_.ports.size(); ++i) {
      const TaskPort& port = drafts_[i].port;
      if (!is_unmapped_host_port(i) || (port.vips.empty() && !has_edge_labels)) continue;
      complain("port", {", port ", i},
               "connections may be refused: DiscoveryInfo declares an allocated host port, but the "
               "container has its own network and no mapping for that port; select the container "
               "port with a label such as vip_port_8080: tcp://web:80");
    }
  }

  /// mesos-compose appends the container port to the name of a declared port: `mc_shop_web_8080`.
  /// If a label confirms that number, the declared port moves there, also for DNS and the ingress.
  Draft* move_to_container_port(Port number, Protocol protocol) {
    for (std::size_t i = 0; i < info_.ports.size(); ++i) {
      Draft& draft = drafts_[i];
      const std::string_view name = draft.port.name;
      const std::size_t digits = name.find_last_not_of("0123456789") + 1;  // npos + 1 is 0
      if (!is_unmapped_host_port(i) || Port::parse(name.substr(digits)) != number ||
          std::ranges::find(draft.protocols, protocol) == draft.protocols.end()) {
        continue;
      }
      draft.port.container_port = draft.port.number = number;
      draft.port.endpoints = endpoints(draft, info_.ports[i].network_name);
      return &draft;
    }
    return nullptr;
  }

  /// The ingress selects ports by index. Without DiscoveryInfo, the port mappings come first, and
  /// then the ports in the task's resources, regardless of which ports have VIP labels.
  void number_undeclared_ports() {
    std::map<Port, std::size_t> indexes;
    for (const PortMapping& mapping : mappings_) indexes.emplace(mapping.host_port, indexes.size());
    for (const Port port : info_.host_ports) {
      if (!host_network_ || drafts_.size() >= kMaxPorts) break;
      if (indexes.emplace(port, indexes.size()).second) draft_of(port, Protocol::tcp);
    }
    std::ranges::stable_sort(drafts_, {}, [&indexes](const Draft& draft) {
      const auto found = draft.host_port ? indexes.find(*draft.host_port) : indexes.end();
      return found == indexes.end() ? indexes.size() : found->second;
    });
  }

  static bool serves(const PortMapping& mapping, const std::vector<Protocol>& protocols) {
    return !mapping.protocol ||
           std::find(protocols.begin(), protocols.end(), *mapping.protocol) != protocols.end();
  }

  const PortMapping* find_mapping(Port PortMapping::*side, Port number,
                                  const std::vector<Protocol>& protocols) const {
    const auto found = std::find_if(mappings_.begin(), mappings_.end(), [&](const auto& mapping) {
      return mapping.*side == number && serves(mapping, protocols);
    });
    return found == mappings_.end() ? nullptr : &*found;
  }

  void add_declared(const DeclaredPort& declared) {
    Draft draft{TaskPort{declared.name, declared.protocol, declared.number, true, {}, {}, {}},
                std::nullopt, vip_protocols(declared.protocol)};
    locate(draft, declared.scope);
    draft.port.endpoints = endpoints(draft, declared.network_name);
    const Part part{", port ", drafts_.size()};
    for (const KeyedValue& vip : declared.vips) {
      const auto said = std::find_if(declared.policies.begin(), declared.policies.end(),
                                     [&](const auto& policy) { return policy.key == vip.key; });
      const VipPolicy policy =
          said == declared.policies.end() ? VipPolicy{} : policy_of(said->value, part);
      for (const Protocol protocol : draft.protocols) {
        add_vip(draft, vip.value,
                {protocol, policy, canary_labels_.of_port_label(declared, vip.key)}, part);
      }
    }
    drafts_.push_back(std::move(draft));
  }

  /// Finds out whether the declared number is the agent's or the container's, and the other one.
  /// Undeclared means the container's where a mapping says so, else the agent's where one says so.
  void locate(Draft& draft, PortScope scope) const {
    const Port number = draft.port.number;
    if (scope != PortScope::host) {
      if (const auto* inside =
              find_mapping(&PortMapping::container_port, number, draft.protocols)) {
        draft.host_port = inside->host_port;
        draft.port.container_port = number;
        return;
      }
    }
    if (scope != PortScope::container) {
      if (const auto* outside = find_mapping(&PortMapping::host_port, number, draft.protocols)) {
        draft.host_port = number;
        draft.port.container_port = outside->container_port;
        return;
      }
    }
    // What is not said to be elsewhere and has no address yet reads as being on the host's network.
    if (scope == PortScope::host || (host_network_ && scope != PortScope::container)) {
      draft.host_port = number;
    } else {
      draft.port.container_port = number;
    }
  }

  std::vector<Endpoint> endpoints(const Draft& draft, const std::string& network) const {
    std::vector<Endpoint> out;
    if (draft.host_port) {
      out.reserve(agent_.size());
      for (const IpAddress& address : agent_) out.push_back({address, *draft.host_port});
    } else {
      // A task in several networks serves a port in the one that the port names (Mesos-DNS #554).
      const bool named = std::any_of(info_.addresses.begin(), info_.addresses.end(),
                                     [&](const auto& from) { return from.network == network; });
      for (const ContainerAddress& from : info_.addresses) {
        if (network.empty() || !named || from.network == network) {
          out.push_back({from.address, draft.port.number});
        }
      }
    }
    std::sort(out.begin(), out.end());
    out.erase(std::unique(out.begin(), out.end()), out.end());
    return out;
  }

  /// Where in the task something is: ", port 0".
  struct Part {
    const char* name = "";
    std::optional<std::size_t> index{};
  };
  void complain(std::string_view kind, Part part, std::string what) const {
    if (problems_ == nullptr) return;
    const auto place = [&](const std::string& task) {
      return "task " + in_quotes(task) + " of " + in_quotes(framework_name_) + part.name +
             (part.index ? std::to_string(*part.index) : std::string{});
    };
    problems_->add(kind, place(task_id_), std::move(what),
                   info_.name.empty() ? std::string{} : place(info_.name));
  }

  VipPolicy policy_of(const std::string& value, Part part) const {
    std::vector<std::string> bad;
    const VipPolicy policy = parse_vip_policy(value, bad);
    for (const std::string& word : bad) reject_policy_word(word, part);
    return policy;
  }

  void reject_policy_word(std::string_view word, Part part) const {
    complain("vip_policy", part,
             "invalid VIP policy " + in_quotes(word) + ": " + explain_policy_error(word));
  }

  struct How {
    Protocol protocol;
    VipPolicy policy;
    CanaryLabels::Percent canary_percent;
  };
  void add_vip(Draft& draft, const std::string& value, const How& how, Part part) const {
    const auto& [vip, otherwise] = vips_.read(value, how.protocol, framework_name_);
    if (vip) {
      if (otherwise) {
        complain("vip_name", part,
                 "VIP label " + in_quotes(value) + " is interpreted as " +
                     std::get<VipName>(vip->host).str() + ':' + std::to_string(vip->port.number()) +
                     ": VIP names keep only letters, digits, dots and hyphens, and the framework "
                     "name is appended");
      } else if (is_outside(*vip)) {
        complain("vip_name", part,
                 "VIP label " + in_quotes(value) + " has the name " +
                     std::get<VipName>(vip->host).str() +
                     ", which is reserved for static VIPs; if a [[vip]] entry declares this name, "
                     "the task receives no connections");
      }
      draft.port.vips.push_back(*vip);
      draft.port.vips.back().policy = how.policy;
      const bool has_share = how.canary_percent && *how.canary_percent > 0;
      if (has_share && how.policy.locality == VipPolicy::Locality::direct_return) {
        reject_policy_word(kDirectReturnWord, part);
        draft.port.vips.back().policy.locality = VipPolicy::Locality::none;
      }
      if (how.canary_percent && canaries_ != nullptr) {
        canaries_->emplace(canary_key(*vip), std::to_string(*how.canary_percent));
      }
    } else {
      complain(
          "vip_label", part,
          "invalid VIP label " + in_quotes(value) + ": " + std::string{to_string(vip.error())});
    }
  }

  /// The ports that vip_port<N> counts. A master's /state has them sorted, where its stream keeps
  /// the order of the app, as DiscoveryInfo does: that one is the same in both.
  std::vector<Port> counted_ports() const {
    std::vector<Port> declared;
    for (const Draft& draft : drafts_) {
      if (!draft.host_port) continue;
      if (std::ranges::find(declared, *draft.host_port) == declared.end()) {
        declared.push_back(*draft.host_port);
      }
    }
    const bool same = std::ranges::is_permutation(declared, info_.host_ports);
    // A pod's ports are resources of its executor.
    if (same || (info_.host_ports.empty() && is_pod_task(TaskId{task_id_}))) return declared;
    const auto by_index = std::ranges::find_if(
        info_.chosen_vips, [](const ChosenVip& vip) { return vip.port.name.empty(); });
    if (by_index != info_.chosen_vips.end() && info_.host_ports.size() > 1) {
      complain("vip_port_order", {", label vip_port", by_index->port.index},
               "the index can select a different port when muster polls the master, which sorts "
               "the ports of a task; declare all ports in DiscoveryInfo, or allocate them in "
               "ascending order");
    }
    return info_.host_ports;
  }

  void add_chosen(const ChosenVip& vip, const std::vector<Port>& ports) {
    const auto& [index, name] = vip.port;
    const std::string label = ", label vip_port_" + name;
    const Part part = name.empty() ? Part{", label vip_port", index} : Part{label.c_str()};
    Draft* const draft =
        name.empty() ? at_place(index, ports, vip.protocol) : find_named(name, vip.protocol);
    if (draft == nullptr) {
      // The port mappings may still arrive with a status update.
      if (Port::parse(name) && is_network_unknown()) return;
      const std::string count = std::to_string(ports.size());
      return complain(
          "vip_label", part,
          name.empty()
              ? "port index out of range: the task has " + count + " ports, numbered from 0"
              : "the task has no " + std::string{to_string(vip.protocol)} + " port named " +
                    in_quotes(name) + " and no container port with that number");
    }
    const auto said = std::ranges::find(info_.chosen_policies, vip.port, &ChosenPolicy::port);
    const VipPolicy policy =
        said == info_.chosen_policies.end() ? VipPolicy{} : policy_of(said->value, part);
    add_vip(*draft, vip.value, {vip.protocol, policy, canary_labels_.of_chosen_port(vip.port)},
            part);
  }

  Draft* at_place(std::size_t index, const std::vector<Port>& ports, Protocol protocol) {
    return index < ports.size() ? &draft_of(ports[index], protocol) : nullptr;
  }

  /// `name` is in small letters, as label keys are read.
  Draft* find_named(const std::string& name, Protocol protocol) {
    const auto number = Port::parse(name);
    for (Draft& draft : drafts_) {
      if (std::ranges::find(draft.protocols, protocol) == draft.protocols.end()) continue;
      const Port inside = draft.port.container_port.value_or(draft.port.number);
      if (equals_ignoring_case(draft.port.name, name) || (number && inside == *number))
        return &draft;
    }
    if (!number) return nullptr;
    const auto* mapping = find_mapping(&PortMapping::container_port, *number, {protocol});
    if (mapping != nullptr) return &draft_of(mapping->host_port, protocol);
    if (has_routable_address()) {
      Draft* const declared = move_to_container_port(*number, protocol);
      return declared != nullptr ? declared : &add_container_port(*number, protocol);
    }
    const bool is_allocated =
        std::ranges::find(info_.host_ports, *number) != info_.host_ports.end();
    return host_network_ && is_allocated ? &draft_of(*number, protocol) : nullptr;
  }

  /// Adds a port that is reachable only at the container's own addresses.
  Draft& add_container_port(Port number, Protocol protocol) {
    Draft draft{TaskPort{{}, std::string{to_string(protocol)}, number, false, number, {}, {}},
                std::nullopt,
                {protocol}};
    draft.port.endpoints = endpoints(draft, {});
    return drafts_.emplace_back(std::move(draft));
  }

  /// Labels `VIP_0` that stand on the task itself. Marathon hands each app label on, so there they
  /// are one that was meant for a port.
  void add_own_vips() {
    const bool declared =
        std::ranges::any_of(drafts_, [](const Draft& draft) { return !draft.port.vips.empty(); });
    if (declared) return;
    const std::string label = "label " + info_.vips.front().key + " on the ";
    if (is_marathon_task(TaskId{task_id_}, info_.name)) {
      return complain("vip_label", {},
                      label +
                          "app is ignored; move the label to a port in portDefinitions, "
                          "portMappings or endpoints");
    }
    std::set<Port> ports{info_.host_ports.begin(), info_.host_ports.end()};
    for (const Draft& draft : drafts_) ports.insert(draft.host_port.value_or(draft.port.number));
    if (ports.size() != 1) {
      return complain("vip_label", {},
                      label + "task is ignored because the task has " +
                          std::to_string(ports.size()) + " ports; " +
                          (ports.empty() ? "a VIP needs a port that the scheduler declares"
                                         : "select one with vip_port_<name>"));
    }
    Draft& draft = drafts_.empty() ? undeclared(*ports.begin()) : drafts_.front();
    for (const KeyedValue& vip : info_.vips) {
      const auto said = std::ranges::find(info_.policies, vip.key, &KeyedValue::key);
      const VipPolicy policy =
          said == info_.policies.end() ? VipPolicy{} : policy_of(said->value, {});
      for (const Protocol protocol : draft.protocols) {
        add_vip(draft, vip.value, {protocol, policy, canary_labels_.of_task_label(vip.key)}, {});
      }
    }
  }

  /// Only a mapping says that such a port is udp.
  Draft& undeclared(Port host_port) {
    const auto is_mapped = [&](Protocol protocol) {
      return find_mapping(&PortMapping::host_port, host_port, {protocol}) != nullptr;
    };
    const bool udp = is_mapped(Protocol::udp) && !is_mapped(Protocol::tcp);
    return draft_of(host_port, udp ? Protocol::udp : Protocol::tcp);
  }

  Draft& draft_of(Port host_port, Protocol protocol) {
    const auto found = std::find_if(drafts_.begin(), drafts_.end(), [&](const Draft& draft) {
      return draft.host_port == host_port &&
             std::find(draft.protocols.begin(), draft.protocols.end(), protocol) !=
                 draft.protocols.end();
    });
    if (found != drafts_.end()) return *found;
    Draft draft{TaskPort{{}, std::string{to_string(protocol)}, host_port, false, {}, {}, {}},
                host_port,
                {protocol}};
    if (const auto* mapping = find_mapping(&PortMapping::host_port, host_port, draft.protocols)) {
      draft.port.container_port = mapping->container_port;
    }
    draft.port.endpoints = endpoints(draft, {});
    drafts_.push_back(std::move(draft));
    return drafts_.back();
  }

  const TaskInfo& info_;
  const std::vector<IpAddress>& agent_;
  const std::string& framework_name_;
  const std::string& task_id_;
  Problems* problems_;
  VipReader& vips_;
  Labels* canaries_;
  const CanaryLabels canary_labels_{info_};
  const std::vector<PortMapping>& mappings_;
  const bool host_network_;
  std::vector<Draft> drafts_;
};

}  // namespace

std::vector<TaskPort> make_ports(const TaskInfo& info, const std::vector<IpAddress>& agent,
                                 const std::string& framework_name, const std::string& task_id,
                                 Problems* problems, VipReader& vips, Labels* canaries) {
  return PortJoiner{info, agent, framework_name, task_id, problems, vips, canaries}.join();
}

}  // namespace muster::mesos
