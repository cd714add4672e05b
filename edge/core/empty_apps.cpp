#include "edge/core/empty_apps.hpp"

#include <cstdint>
#include <utility>

#include "base/text.hpp"
#include "edge/core/label_syntax.hpp"
#include "edge/core/rules.hpp"

namespace muster::edge {
namespace {

std::string line_of(const EmptyApp& app) {
  const Task& task = *app.source;
  std::string line;
  const auto add = [&line](std::string_view key, std::string_view value) {
    line += percent_encode(key) + '=' + percent_encode(value) + ' ';
  };
  add("framework", app.framework.str());
  add("id", app.id);
  add("name", app.name);
  if (task.app) add("marathon", app.suspended ? "suspended" : "active");
  if (app.empty_since) add("since", std::to_string(app.empty_since->time_since_epoch().count()));
  for (const Port port : task.app->service_ports) add("service", std::to_string(port.number()));
  for (const TaskPort* port : indexed_ports(task.ports, task.app->service_ports.size())) {
    add("port", port->protocol);
  }
  for (const auto& [name, value] : labels_of(task)) {
    if (is_edge_label(name)) add(name, value);
  }
  line.back() = '\n';
  return line;
}

/// Returns nothing for a damaged line, because a missing label might restrict access.
std::optional<EmptyApp> read_empty_app(std::string_view line) {
  EmptyApp app;
  MarathonApp definition;
  Task task;
  bool from_marathon = false;
  for (const std::string_view word : split(line)) {
    const std::size_t equals = word.find('=');
    if (equals == std::string_view::npos) return std::nullopt;
    const auto key = percent_decode(word.substr(0, equals));
    const auto value = percent_decode(word.substr(equals + 1));
    if (!key || !value) return std::nullopt;
    if (*key == "framework") app.framework = FrameworkId{*value};
    if (*key == "id") app.id = definition.id = *value;
    if (*key == "name") app.name = *value;
    if (*key == "marathon") {
      from_marathon = true;
      app.suspended = *value == "suspended";
    }
    if (const auto seconds = parse_number<std::uint32_t>(*value); seconds && *key == "since") {
      app.empty_since = std::chrono::sys_seconds{std::chrono::seconds{*seconds}};
    }
    if (const auto port = Port::parse(*value); port && *key == "service") {
      definition.service_ports.push_back(*port);
    }
    // The numbers only keep the ports distinct.
    if (const auto number = Port::from(task.ports.size() + 1); number && *key == "port") {
      task.ports.push_back({{}, *value, *number, true, {}, {}, {}});
    }
    keep_edge_label(*key, *value, definition.labels);
  }
  if (app.id.empty() || app.name.empty()) return std::nullopt;
  if (from_marathon) {
    task.app = Shared{std::move(definition)};
  } else {
    task.edge_labels = Shared{std::move(definition.labels)};
  }
  app.source = std::make_shared<const Task>(std::move(task));
  return app;
}

}  // namespace

const Labels& labels_of(const Task& task) {
  return task.app ? task.app->labels : *task.edge_labels;
}

std::string empty_apps_text(const std::vector<EmptyApp>& apps) {
  std::string text;
  for (const EmptyApp& app : apps) text += line_of(app);
  return text;
}

std::vector<EmptyApp> read_empty_apps(std::string_view text) {
  std::vector<EmptyApp> apps;
  // A crash can truncate the last line.
  for (const std::string_view line : split(text.substr(0, text.rfind('\n') + 1), "\n")) {
    if (auto app = read_empty_app(line)) apps.push_back(std::move(*app));
  }
  return apps;
}

}  // namespace muster::edge
