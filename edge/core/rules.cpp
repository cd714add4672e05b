#include "edge/core/rules.hpp"

#include <algorithm>
#include <utility>

#include "base/problems.hpp"
#include "base/text.hpp"
#include "edge/core/domains.hpp"
#include "edge/core/label_names.hpp"
#include "edge/core/label_syntax.hpp"
#include "edge/core/port_rules.hpp"
#include "edge/core/stray_rules.hpp"

namespace muster::edge {
namespace {

constexpr std::string_view kPrefix = "HAPROXY_";

std::string_view value_of(const Labels& labels, const std::string& name) {
  const auto found = labels.find(name);
  return found == labels.end() ? std::string_view{} : trim(found->second);
}

bool is_served(const Scope& scope, std::string_view groups) {
  const auto has = [&scope](std::string_view group) {
    return std::ranges::any_of(scope.groups, [&group](const std::string& served) {
      return ascii_lower(served) == ascii_lower(group);
    });
  };
  return has("*") || std::ranges::any_of(split(groups, ", \t\r\n"), has);
}

bool has_group_label(const Labels& labels) {
  return std::ranges::any_of(labels, [](const auto& label) {
    return label.first.ends_with("_GROUP") && label.first != "HAPROXY_DEPLOYMENT_GROUP";
  });
}

PortLabels labels_of_port(const Labels& labels, std::size_t index) {
  const std::string prefix = std::string{kPrefix} + std::to_string(index) + '_';
  PortLabels out;
  for (auto at = labels.lower_bound(prefix); at != labels.end() && at->first.starts_with(prefix);
       ++at) {
    out.emplace(std::string_view{at->first}.substr(prefix.size()), at->second);
  }
  return out;
}

/// Reports labels that are misspelled or refer to a port that the app does not have.
void report_unknown_labels(const Labels& labels, std::size_t ports,
                           std::vector<LabelProblem>& problems) {
  for (const auto& [label, value] : labels) {
    if (!is_edge_label(label)) continue;  // a network policy label
    if (is_app_label(label)) continue;
    const auto [index, name] = split_label_name(label);
    if (!index) {
      problems.push_back(
          {label,
           "is not a known marathon-lb label; per-port labels have the form HAPROXY_0_VHOST"});
    } else if (*index >= ports) {
      problems.push_back({label, "refers to port index " + std::to_string(*index) +
                                     ", but the app's port count is " + std::to_string(ports) +
                                     " and indexes start at 0"});
    } else if (!is_port_label(name)) {
      problems.push_back({label, "is not a known marathon-lb label"});
    }
  }
}

void read_deployment(const Labels& labels, AppRules& out) {
  const auto group = value_of(labels, "HAPROXY_DEPLOYMENT_GROUP");
  if (group.empty()) {
    for (const auto& [label, value] : labels) {
      if (!label.starts_with("HAPROXY_DEPLOYMENT_") || trim(value).empty()) continue;
      out.problems.push_back({label, "has no effect without HAPROXY_DEPLOYMENT_GROUP"});
    }
    return;
  }
  // As a member, the canary would replace the group's instances regardless of its percentage.
  const auto is_canary = [](const PortRules& port) { return port.canary_percent.has_value(); };
  if (std::ranges::any_of(out.ports, is_canary)) {
    out.problems.push_back({"HAPROXY_DEPLOYMENT_GROUP",
                            "has no effect with CANARY_PERCENT: remove one of the labels"});
    return;
  }
  out.name = (group.starts_with('/') ? "" : "/") + std::string{group};
  out.deployment.emplace().started_at = value_of(labels, "HAPROXY_DEPLOYMENT_STARTED_AT");
  out.deployment->scaled_at = value_of(labels, "HAPROXY_DEPLOYMENT_SCALED_AT");
  out.deployment->permanent = labels.contains("HAPROXY_DEPLOYMENT_NEW_INSTANCES");
  if (!out.deployment->permanent) return;
  const auto target = value_of(labels, "HAPROXY_DEPLOYMENT_TARGET_INSTANCES");
  if (const auto number = parse_label_number<std::uint32_t>(target)) {
    out.deployment->target = *number;
  } else {
    out.problems.push_back({"HAPROXY_DEPLOYMENT_TARGET_INSTANCES",
                            "is " + in_quotes(target) + ": expected a non-negative integer"});
  }
}

/// Ranks how likely two adjacent entries describe one port; 0 means that they do not. Port names
/// are unique, and the usual spelling of two protocols is "udp,tcp".
int repetition_rank(const TaskPort& first, const TaskPort& second) {
  if (first.number != second.number || first.name != second.name) return 0;
  if (!first.name.empty() || first.endpoints != second.endpoints) return 3;
  return first.protocol == "udp" && second.protocol != "udp" ? 2 : 1;
}

/// Disables all ports of an app that has lost labels to the size limits.
void disable_oversized_app(AppRules& app) {
  app.disable_ports_if([](const PortRules&) { return true; });
  LabelProblem problem{"HAPROXY_…", "labels are too many, or exceed " +
                                        std::to_string(kMaxEdgeLabels) +
                                        " bytes in total; the app is not exposed"};
  for (const PortRules& port : app.disabled_ports) problem.hosts.append_range(port.hosts);
  app.problems = {std::move(problem)};
}

}  // namespace

void AppRules::disable_ports_if(const std::function<bool(const PortRules&)>& predicate) {
  for (PortRules& port : std::exchange(ports, {})) {
    port.disabled = predicate(port);
    (port.disabled ? disabled_ports : ports).push_back(std::move(port));
  }
}

bool AppRules::has_routes() const {
  return !ports.empty() || std::ranges::any_of(disabled_ports, [](const PortRules& port) {
    return !port.hosts.empty();
  });
}

AppRules read_rules(std::string_view app, const Labels& labels,
                    const std::vector<Port>& service_ports, const std::vector<TaskPort>& ports,
                    const Scope& scope) {
  AppRules out;
  out.name = app;
  const auto counted = indexed_ports(ports, service_ports.size());
  const std::size_t count = std::max(counted.size(), service_ports.size());
  const std::vector<StrayRule> strays = find_stray_rules(labels, count);
  const auto group_of_app = value_of(labels, "HAPROXY_GROUP");
  bool in_scope = is_served(scope, group_of_app);
  for (std::size_t index = 0; index < count; ++index) {
    const PortLabels own = labels_of_port(labels, index);
    const auto group = own.find("GROUP");
    if (!is_served(scope, group == own.end() ? group_of_app : group->second)) continue;
    in_scope = true;
    if (index < counted.size() && counted[index]->protocol == "udp") {
      if (own.empty()) continue;
      out.problems.push_back({"HAPROXY_" + std::to_string(index) + "_…",
                              "labels refer to a UDP port, which HAProxy cannot proxy"});
      continue;
    }
    const auto service_port =
        index < service_ports.size() ? std::optional{service_ports[index]} : std::nullopt;
    auto rules = read_port(index, own, service_port, scope.strict, strays, out.problems);
    if (rules) (rules->disabled ? out.disabled_ports : out.ports).push_back(std::move(*rules));
  }
  if (!in_scope && !has_group_label(labels) && !labels.empty()) {
    out.problems.push_back(
        {"HAPROXY_GROUP", "is missing, so no label has an effect: set it to one of edge.groups"});
  }
  if (labels.contains(std::string{kTooManyEdgeLabels})) {
    disable_oversized_app(out);
  } else if (in_scope) {
    report_unknown_labels(labels, count, out.problems);
    read_deployment(labels, out);
  }
  enforce_reservations(app, scope.domains, out);
  return out;
}

std::vector<const TaskPort*> indexed_ports(const std::vector<TaskPort>& ports,
                                           std::size_t declared) {
  const bool from_discovery = std::ranges::any_of(ports, &TaskPort::discovery);
  std::vector<const TaskPort*> entries;
  for (const TaskPort& port : ports) {
    if (port.discovery == from_discovery) entries.push_back(&port);
  }
  std::size_t surplus = entries.size() - std::min(declared, entries.size());
  std::vector<bool> repeats(entries.size());
  for (const int rank : {3, 2, 1}) {
    for (std::size_t i = 1; i < entries.size() && surplus > 0; ++i) {
      if (repetition_rank(*entries[i - 1], *entries[i]) != rank) continue;
      repeats[i] = true;
      --surplus;
    }
  }
  std::vector<const TaskPort*> out;
  for (std::size_t i = 0; i < entries.size(); ++i) {
    if (!repeats[i]) {
      out.push_back(entries[i]);
    } else if (out.back()->protocol == "udp") {
      out.back() = entries[i];
    }
  }
  return out;
}

}  // namespace muster::edge
