#include "edge/core/port_matching.hpp"

#include <algorithm>
#include <functional>

#include "edge/core/access_rules.hpp"
#include "edge/core/label_syntax.hpp"

namespace muster::edge {
namespace {

using Ports = std::vector<const PortRules*>;

template <class List>
bool overlap(const List& a, const List& b) {
  return std::ranges::find_first_of(a, b) != a.end();
}

bool share_route(const PortRules& a, const PortRules& b) {
  if (a.hosts.empty() && b.hosts.empty()) return a.port && a.port == b.port;
  return overlap(a.hosts, b.hosts) && (a.paths == b.paths || overlap(a.paths, b.paths));
}

/// Returns the ports that have hosts if `like` has, and otherwise those without hosts.
Ports of_same_kind(Ports ports, const PortRules& like) {
  std::erase_if(
      ports, [&like](const PortRules* port) { return port->hosts.empty() != like.hosts.empty(); });
  return ports;
}

class PortMatcher {
 public:
  PortMatcher(const VersionPorts& wanted, const VersionPorts& own) : wanted_{wanted}, own_{own} {
    for (const PortRules& port : wanted.exposed) unmatched_.push_back(&port);
    for (const PortRules& port : own.exposed) candidates_.push_back(&port);
  }

  PortMap match() && {
    match_if([](const auto& a, const auto& b) { return share_route(a, b) && a.index == b.index; });
    match_if(share_route);
    match_if([this](const PortRules& a, const PortRules& b) {
      return !wanted_.names[a.index].empty() && wanted_.names[a.index] == own_.names[b.index];
    });
    // A port that both versions have under one name is not any other port.
    drop_named(unmatched_, wanted_, own_);
    drop_named(candidates_, own_, wanted_);
    match_if([this](const PortRules& a, const PortRules& b) {
      return a.hosts.empty() && b.index < own_.service_ports.size() &&
             a.port == own_.service_ports[b.index] && may_be_same(a, b);
    });
    match_if([this, all = unmatched_, own = candidates_](const PortRules& a, const PortRules& b) {
      const Ports left = of_same_kind(all, a);
      const Ports right = of_same_kind(own, a);
      const auto position = std::ranges::find(left, &a) - left.begin();
      return left.size() == right.size() && *(right.begin() + position) == &b && may_be_same(a, b);
    });
    match_if([this](const PortRules& a, const PortRules& b) {
      const bool keeps_indexes = wanted_.names.size() == own_.names.size() &&
                                 (is_only_port() || own_.names[b.index].empty());
      return a.index == b.index && (a.hosts.empty() || keeps_indexes) && may_be_same(a, b);
    });
    match_if([this](const PortRules& a, const PortRules& b) {
      return a.index == b.index && a.hosts.empty() && own_.stable_indexes.contains(b.index) &&
             is_edit(a, b);
    });
    return std::move(matches_);
  }

 private:
  void match_if(const std::function<bool(const PortRules&, const PortRules&)>& matches) {
    for (auto port = unmatched_.begin(); port != unmatched_.end();) {
      const auto found = std::ranges::find_if(
          candidates_, [&](const PortRules* own) { return matches(**port, *own); });
      if (found == candidates_.end()) {
        ++port;
        continue;
      }
      matches_.emplace((*port)->index, (*found)->index);
      candidates_.erase(found);
      port = unmatched_.erase(port);
    }
  }

  static void drop_named(Ports& ports, const VersionPorts& version, const VersionPorts& other) {
    std::erase_if(ports, [&](const PortRules* port) {
      const std::string& name = version.names[port->index];
      return !name.empty() && is_one_of(other.names, name);
    });
  }

  bool is_only_port() const { return wanted_.names.size() == 1 && own_.names.size() == 1; }

  /// A position is weak evidence. It does not suffice to lift a port's access rules, or to give a
  /// new route to a port with another name.
  bool may_be_same(const PortRules& wanted, const PortRules& own) const {
    const bool has_other_name =
        !wanted_.names[wanted.index].empty() && !own_.names[own.index].empty();
    return is_only_port() ||
           (is_at_least_as_strict(wanted, own) && (wanted.hosts.empty() || !has_other_name));
  }

  /// Returns true if the allowlists are related, and the access rules have not moved from or to
  /// another port, which would indicate a swap.
  bool is_edit(const PortRules& wanted, const PortRules& own) const {
    const AccessRules now = access_rules_of(wanted);
    const AccessRules before = access_rules_of(own);
    const auto is_swapped = [&](const PortRules& other) {
      const auto old = std::ranges::find(own_.exposed, other.index, &PortRules::index);
      const AccessRules other_before =
          old == own_.exposed.end() ? AccessRules{} : access_rules_of(*old);
      const AccessRules other_now = access_rules_of(other);
      return other_now != other_before && (other_now == before || other_before == now);
    };
    return (before.allowed.empty() || overlap(before.allowed, now.allowed) ||
            is_at_least_as_strict(own, wanted)) &&
           std::ranges::none_of(wanted_.exposed, is_swapped);
  }

  const VersionPorts& wanted_;
  const VersionPorts& own_;
  Ports unmatched_;   // of wanted_
  Ports candidates_;  // of own_
  PortMap matches_;
};

}  // namespace

PortMap match_ports(const VersionPorts& wanted, const VersionPorts& own) {
  return PortMatcher{wanted, own}.match();
}

}  // namespace muster::edge
