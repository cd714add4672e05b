#include <algorithm>
#include <cstdlib>

#include "base/text.hpp"
#include "dev/apps/task_plan.hpp"
#include "dev/cluster/network_plan.hpp"
#include "dev/json_writer.hpp"

/// The variables match those of Marathon's TaskBuilder and EnvironmentHelper.
namespace muster::dev {

namespace {

// Marathon omits labels whose variable name or value has this many bytes or more.
constexpr std::size_t kMaxValue = 512;
constexpr std::string_view kLabelPrefix = "MARATHON_APP_LABEL_";

/// An environment without duplicates, because programs use the first of two definitions.
class Variables {
 public:
  void set(const std::string& name, const std::string& value) {
    const std::string prefix = name + "=";
    const auto existing = std::ranges::find_if(
        all_, [&](const std::string& variable) { return variable.starts_with(prefix); });
    if (existing != all_.end()) {
      *existing = prefix + value;
    } else {
      all_.push_back(prefix + value);
    }
  }
  std::vector<std::string> take() && { return std::move(all_); }

 private:
  std::vector<std::string> all_;
};

std::string upper(std::string text) {
  std::ranges::transform(text, text.begin(), [](char c) {
    return c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
  });
  return text;
}

/// Converts a label key to a variable name. Each run of invalid characters becomes one underscore.
std::string variable_name(std::string_view key) {
  std::string out;
  bool after_invalid = false;
  for (const char c : key) {
    const bool is_valid =
        (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_';
    if (is_valid || !after_invalid) out += is_valid ? c : '_';
    after_invalid = !is_valid;
  }
  return upper(out);
}

void set_ports(Variables& out, const App& app, const Placement& at) {
  if (app.ports.empty()) return;
  const std::vector<std::uint16_t> inner = inner_ports(app, at);
  std::vector<std::string> ports;
  std::string host_list;  // $PORTS lists the host ports first, then the dynamic container ports
  std::string container_list;
  for (std::size_t i = 0; i < app.ports.size(); ++i) {
    const AppPort& port = app.ports[i];
    const std::uint16_t requested = port.container_port.value_or(port.service_port);
    ports.push_back(std::to_string(at.host_ports[i].value_or(inner[i])));
    if (at.host_ports[i]) {
      host_list += "," + ports[i];
    } else if (requested == 0) {
      container_list += "," + ports[i];
    }
    out.set("PORT" + std::to_string(i), ports[i]);
    out.set("PORT_" + (requested == 0 ? ports[i] : std::to_string(requested)), ports[i]);
  }
  for (std::size_t i = 0; i < app.ports.size(); ++i) {
    if (app.ports[i].name) out.set("PORT_" + upper(*app.ports[i].name), ports[i]);
  }
  const std::string all = host_list + container_list;
  if (!all.empty()) out.set("PORT", all.substr(1, all.find(',', 1) - 1));
  out.set("PORTS", all.substr(all.empty() ? 0 : 1));
}

/// Marathon names the variables of a pod's ports after its endpoints.
void set_endpoints(Variables& out, const App& pod, const Placement& at) {
  const std::vector<std::uint16_t> inner = inner_ports(pod, at);
  for (std::size_t i = 0; i < pod.ports.size(); ++i) {
    const std::string name = variable_name(pod.ports[i].name.value_or(""));
    out.set("ENDPOINT_" + name, std::to_string(inner[i]));
    if (at.host_ports[i]) out.set("EP_HOST_" + name, std::to_string(*at.host_ports[i]));
    if (pod.ports[i].container_port) out.set("EP_CONTAINER_" + name, std::to_string(inner[i]));
  }
}

void set_app(Variables& out, const App& app) {
  out.set("MARATHON_APP_ID", app.id);
  out.set("MARATHON_APP_VERSION", app.version);
  if (app.container && app.container->docker) {
    out.set("MARATHON_APP_DOCKER_IMAGE", app.container->image);
  }
  out.set("MARATHON_APP_RESOURCE_CPUS", json_number(app.cpus));
  out.set("MARATHON_APP_RESOURCE_MEM", json_number(app.mem));
  out.set("MARATHON_APP_RESOURCE_DISK", json_number(app.disk));
  out.set("MARATHON_APP_RESOURCE_GPUS", std::to_string(app.gpus));
  out.set("MARATHON_APP_ENFORCE_GROUP_ROLE", "FALSE");
  std::vector<std::string> names;
  for (const Label& label : app.labels) {
    if (label.key.size() >= kMaxValue - kLabelPrefix.size() || label.value.size() >= kMaxValue) {
      continue;
    }
    const std::string name = variable_name(label.key);
    names.push_back(name);
    out.set(std::string{kLabelPrefix} + name, label.value);
  }
  out.set("MARATHON_APP_LABELS", join(names, " "));
}

}  // namespace

std::vector<std::string> task_environment(const App& app, const Placement& at,
                                          const std::string& id, const std::string& sandbox,
                                          const std::string& path) {
  const std::string node = node_address(at.node);
  Variables out;
  out.set("PATH", path);
  out.set("HOME", sandbox);
  out.set("TASK_ID", id);
  out.set("MESOS_TASK_ID", id);
  out.set("MESOS_SANDBOX", sandbox);
  out.set("MESOS_CONTAINER_IP", app.network == NetworkMode::host ? node : own_address(at));
  out.set("LIBPROCESS_IP", node);
  set_app(out, app);
  set_ports(out, app, at);
  if (!app.containers.empty()) set_endpoints(out, app, at);
  out.set("HOST", node);
  // A stand-in server ignores the app's variables, because PATH or LD_PRELOAD could break it.
  if (!app.stand_in) {
    for (const Label& variable : app.env) out.set(variable.key, variable.value);
  }
  return std::move(out).take();
}

}  // namespace muster::dev
