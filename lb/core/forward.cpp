#include "lb/core/forward.hpp"

#include <algorithm>
#include <iterator>

#include "lb/core/direct_return.hpp"

namespace muster::lb::forward {
namespace {

constexpr std::string_view kToContainers = ": containers ";
constexpr std::string_view kFromContainers = ": from containers ";
constexpr std::string_view kDockerNftablesTable = "docker-bridges";

/// Whether `says` holds for a chain that packets get to from `from`, over `ways`.
bool anywhere(const Table& table, const std::string& from, bool Chain::*says,
              std::set<std::string> Chain::*ways) {
  std::set<std::string> seen{from};
  std::vector<std::string> next{from};
  while (!next.empty()) {
    const auto chain = table.chains.find(next.back());
    next.pop_back();
    if (chain == table.chains.end()) continue;
    if (chain->second.*says) return true;
    for (const std::string& to : chain->second.*ways) {
      if (seen.insert(to).second) next.push_back(to);
    }
  }
  return false;
}

bool fits(const Accepted& accepted, Kind kind) {
  return kind == Kind::inet || (accepted.to.address.is_v4() ? kind == Kind::ip : kind == Kind::ip6);
}

/// What is missing in one chain, and what is too much. Empty `wanted`: all of ours is.
std::optional<Edit> edit(const Chain& chain, const std::vector<Accepted>& wanted,
                         std::string_view tag) {
  Edit edit;
  std::set<std::string> notes;
  for (const Accepted& accepted : wanted) notes.insert(note_of(tag, accepted));
  std::set<std::string_view> kept;
  for (const auto& [note, handle] : chain.ours) {
    const bool stays =
        notes.contains(note) && !chain.misplaced.contains(handle) && kept.insert(note).second;
    if (!stays) edit.remove.push_back(handle);
  }
  for (const Accepted& accepted : wanted) {
    if (!kept.contains(note_of(tag, accepted))) edit.add.push_back(accepted);
  }
  if (edit.add.empty() && edit.remove.empty()) return std::nullopt;
  return edit;
}

/// Every note starts with one of the two prefixes that 0.9.0 recognizes, so that it
/// removes the rule after a rollback.
std::string container_note(const Accepted& accepted) {
  const std::string range = accepted.to.to_string();
  switch (accepted.way) {
    case Way::to_containers:
      return std::string{kToContainers} + range + " and their host ports";
    case Way::to_published_ports:
      return std::string{kFromContainers} + "to published ports";
    case Way::to_other_bridges:
      return std::string{kFromContainers} + range + " to other bridges";
    case Way::containers_to_node:
      return std::string{kFromContainers} + range + " to this node";
    case Way::docker_to_node:
      return std::string{kFromContainers} + range + " on Docker bridges to this node";
    case Way::direct_to_node:
      return std::string{kFromContainers} + range + " over direct routes to this node";
    case Way::tunnel:
      return std::string{kFromContainers} + "through the tunnel at " +
             to_string(Endpoint{accepted.to.address, accepted.service->second});
    case Way::from_containers:
    case Way::to_vips:
      break;
  }
  return std::string{kFromContainers} + range;
}

std::vector<Accepted> rules_for(const Acceptance& acceptance, Kind kind, bool input) {
  std::vector<Accepted> rules;
  std::copy_if(acceptance.all.begin(), acceptance.all.end(), std::back_inserter(rules),
               [&](const Accepted& one) { return fits(one, kind) && is_input(one.way) == input; });
  return rules;
}

/// Returns the VIP rules of `wanted`, and a rule of each of `ways` for each overlay range.
std::vector<Accepted> docker_rules(const std::vector<Accepted>& wanted,
                                   const std::vector<Way>& ways) {
  std::vector<Accepted> rules;
  for (const Accepted& rule : wanted) {
    if (rule.way == Way::to_vips) rules.push_back(rule);
    if (rule.way != Way::from_containers) continue;
    for (const Way way : ways) rules.push_back({.to = rule.to, .way = way});
  }
  return rules;
}

/// Other nodes reach a published port, so other bridges do too, as they do through Docker's proxy.
/// A port on loopback stays closed.
Accepted published_ports_rule(Kind kind) {
  return {.to = *Prefix::parse(kind == Kind::ip6 ? "::1/128" : "127.0.0.0/8"),
          .way = Way::to_published_ports};
}

bool drops_by_default(const Table& table, const std::string& name, const Chain& chain) {
  return chain.policy_drops || anywhere(table, name, &Chain::drops_rest, &Chain::jumps_always);
}

}  // namespace

std::string_view to_string(Kind kind) noexcept {
  return kind == Kind::ip ? "ip" : kind == Kind::ip6 ? "ip6" : "inet";
}

Acceptance accept(const std::optional<Prefix>& range_v4, const std::optional<Prefix>& range_v6,
                  const AppliedTable& served) {
  Acceptance acceptance;
  for (const auto* range : {&range_v4, &range_v6}) {
    if (!*range) continue;
    acceptance.all.push_back({.to = **range});
    acceptance.outside.restricted_ranges.push_back(**range);
  }
  // Most are in a range, side by side.
  for (auto next = served.begin(); next != served.end();) {
    const auto& [vip, applied] = *next;
    const auto& range = vip.endpoint.address.is_v4() ? range_v4 : range_v6;
    if (range && range->contains(vip.endpoint.address)) {
      next = served.upper_bound({vip.protocol, {range->last(), *Port::from(65535)}});
      continue;
    }
    ++next;
    if (!applied.selector) continue;
    acceptance.outside.restricted_vips.push_back(vip);
    if (acceptance.outside.restricted_vips.size() > kMaxServices) {
      ++acceptance.beyond;
      continue;
    }
    acceptance.all.push_back({.to = Prefix::whole(vip.endpoint.address),
                              .service = std::pair{vip.protocol, vip.endpoint.port}});
  }
  return acceptance;
}

void accept_containers(const OverlayTraffic& overlay, Acceptance& acceptance) {
  for (const Prefix& range : overlay.ranges) {
    for (const Way way : {Way::to_containers, Way::from_containers, Way::containers_to_node}) {
      acceptance.all.push_back({.to = range, .service = {}, .way = way});
    }
    if (overlay.docker_bridges)
      acceptance.all.push_back({.to = range, .service = {}, .way = Way::docker_to_node});
    if (overlay.direct_routes)
      acceptance.all.push_back({.to = range, .service = {}, .way = Way::direct_to_node});
  }
  if (overlay.tunnel) {
    acceptance.all.push_back({.to = Prefix::whole(overlay.tunnel->address),
                              .service = std::pair{Protocol::udp, overlay.tunnel->port},
                              .way = Way::tunnel});
  }
  // None of it has to have been translated.
  if (!overlay.ranges.empty()) acceptance.translated = false;
}

void accept_return_tunnel(Acceptance& acceptance) {
  acceptance.all.push_back({.to = Prefix{IpAddress{IpAddress::V4{}}, 0},
                            .service = std::pair{Protocol::udp, *Port::from(kReturnPort)},
                            .way = Way::tunnel});
}

std::string note_of(std::string_view tag, const Accepted& accepted) {
  std::string note{tag};
  if (accepted.way != Way::to_vips) return note + container_note(accepted);
  if (!accepted.service) return note + ": VIPs " + accepted.to.to_string();
  const auto& [protocol, port] = *accepted.service;
  return note + ": VIP " + to_string(Vip{protocol, {accepted.to.address, port}});
}

bool is_note(std::string_view tag, std::string_view text) {
  if (!text.starts_with(tag)) return false;
  const std::string_view rest = text.substr(tag.size());
  return rest.starts_with(": VIP") || rest.starts_with(kToContainers) ||
         rest.starts_with(kFromContainers);
}

Plan plan(const std::vector<Table>& tables, const Acceptance& acceptance, std::string_view tag) {
  Plan plan;
  for (std::size_t i = 0; i < tables.size(); ++i) {
    const Table& table = tables[i];
    std::map<std::string, std::vector<Accepted>> rules;  // by chain
    std::vector<Accepted> wanted = rules_for(acceptance, table.kind, false);
    // This table drops only the packets of Docker's own bridges. The overlay's rules would precede
    // its verdict maps, and so open the internal networks.
    if (table.name == kDockerNftablesTable) wanted = docker_rules(wanted, {});
    const std::vector<Accepted> input = rules_for(acceptance, table.kind, true);
    for (const auto& [name, chain] : table.chains) {
      if (chain.on_input && !input.empty() && drops_by_default(table, name, chain))
        rules[name] = input;
      if (!chain.on_forward) continue;
      if (acceptance.translated && chain.accepts_translated) continue;
      const bool can_drop =
          chain.policy_drops || anywhere(table, name, &Chain::drops, &Chain::jumps);

      if (can_drop && !wanted.empty()) {
        rules[name] = wanted;
        if (!chain.last_docker_jump) continue;
        rules[kDockerIsolationChain] = docker_rules(wanted, {Way::to_containers});
        rules[kDockerIsolationChain].push_back(published_ports_rule(table.kind));
        // Docker before 28 jumps there directly, and leaves unpublished ports to the chain's
        // default. muster's accept rule for outgoing connections would open them.
        const bool relies_on_default =
            chain.jumps.contains(kDockerPortsChain) && drops_by_default(table, name, chain);
        rules[kDockerPortsChain] = docker_rules(
            wanted, relies_on_default ? std::vector{Way::to_other_bridges} : std::vector<Way>{});
      } else if (drops_by_default(table, name, chain)) {
        plan.dropping.emplace_back(i, name);
      }
    }
    for (const auto& [name, chain] : table.chains) {
      bool stands = !rules[name].empty();
      if (stands && plan.standing.size() == kMaxChains) {
        ++plan.beyond;
        stands = false;
        if (chain.on_forward) plan.dropping.emplace_back(i, name);
      }
      if (stands) plan.standing.emplace_back(i, name);
      auto change = edit(chain, stands ? rules[name] : std::vector<Accepted>{}, tag);
      if (!change) continue;
      change->table = i;
      change->chain = name;
      plan.edits.push_back(*std::move(change));
    }
  }
  return plan;
}

}  // namespace muster::lb::forward
