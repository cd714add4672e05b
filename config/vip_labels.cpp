#include "config/vip_labels.hpp"

#include <algorithm>
#include <map>
#include <utility>

#include "base/text.hpp"
#include "edge/core/rules.hpp"

namespace muster::config {
namespace {

constexpr std::string_view kLabelsKey = "labels";
constexpr const char* kRoutePercentLabel = "HAPROXY_0_CANARY_PERCENT";

edge::AppRules rules_of(const Labels& labels, const std::string& protocol) {
  const TaskPort port{{}, protocol, *Port::from(1), true, {}, {}, {}};
  return edge::read_rules("/", labels, {}, {port}, {.groups = {"*"}});
}

/// `keys` has the key in the file for each label.
void refuse_first_problem(Section& vip, const std::map<std::string, std::string>& keys,
                          const edge::AppRules& rules) {
  if (rules.problems.empty()) return;
  const edge::LabelProblem& problem = rules.problems.front();
  const auto key = keys.find(problem.label);
  if (key != keys.end()) vip.table(kLabelsKey).refuse(key->second, problem.what);
  const bool is_implied = problem.label == kRoutePercentLabel;
  vip.refuse(kLabelsKey, (is_implied ? "canary_percent" : problem.label) + ' ' + problem.what);
}

}  // namespace

Labels read_vip_labels(Section& vip, const std::string& protocol,
                       std::optional<int> canary_percent) {
  Labels labels;
  std::map<std::string, std::string> keys;
  vip.map(kLabelsKey, {""}, [&](Section& table, const std::string& key) {
    std::string value;
    table.text(key, value, {});
    Labels one;
    if (ascii_lower(key).starts_with("haproxy_")) keep_edge_label(key, "", one);
    if (one.empty()) table.refuse(key, "expected a label that starts with HAPROXY_");
    if (!keys.emplace(one.begin()->first, key).second) table.refuse(key, "the label is set twice");
    keep_edge_label(key, value, labels);
  });
  if (labels.empty()) return labels;
  edge::AppRules rules = rules_of(labels, protocol);
  // Without a percentage, the entry could take the whole route from the app that it joins.
  const auto needs_percent = [](const edge::PortRules& port) {
    return !port.hosts.empty() && !port.canary_percent;
  };
  if (canary_percent && std::ranges::any_of(rules.ports, needs_percent)) {
    labels.insert_or_assign(kRoutePercentLabel, std::to_string(*canary_percent));
    rules = rules_of(labels, protocol);
  }
  refuse_first_problem(vip, keys, rules);
  if (!labels.contains("HAPROXY_GROUP") && !labels.contains("HAPROXY_0_GROUP")) {
    vip.refuse(kLabelsKey, "HAPROXY_GROUP is missing; set it to one of edge.groups");
  }
  return labels;
}

}  // namespace muster::config
