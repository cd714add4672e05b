#pragma once

#include <string>
#include <utility>
#include <vector>

#include "edge/core/rules.hpp"

namespace muster::edge::testing {

inline Port port(std::uint16_t number) {
  return *Port::from(number);
}

inline TaskPort task_port(std::uint16_t number, std::string name = {},
                          std::string protocol = "tcp") {
  return {std::move(name), std::move(protocol), port(number), true, {}, {}, {}};
}

/// Uses an app in the group "external", whose service ports start at 10000.
inline AppRules rules_of(std::string app, Labels labels, std::size_t ports = 1) {
  labels.emplace("HAPROXY_GROUP", "external");
  std::vector<Port> service_ports;
  std::vector<TaskPort> task_ports;
  for (std::size_t i = 0; i < ports; ++i) {
    service_ports.push_back(port(static_cast<std::uint16_t>(10000 + i)));
    task_ports.push_back(task_port(static_cast<std::uint16_t>(31000 + i)));
  }
  return read_rules(app, labels, service_ports, task_ports, {{"external"}});
}

/// Returns all problems, one per line.
inline std::string problems(const AppRules& rules) {
  std::string out;
  for (const LabelProblem& one : rules.problems) out += one.label + ' ' + one.what + '\n';
  return out;
}

}  // namespace muster::edge::testing
