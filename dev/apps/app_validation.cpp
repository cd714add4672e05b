#include "dev/apps/app_validation.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <string_view>

#include "base/text.hpp"
#include "dev/apps/app_fields.hpp"
#include "dev/json_writer.hpp"

// The error texts are Marathon's, including its spelling.
namespace muster::dev {

namespace json = boost::json;

namespace {

using Violations = std::vector<Rejection::Violation>;

/// A part of a definition, with its path in Marathon's notation. It may be absent. A value of an
/// unexpected type reads as empty.
class Field {
 public:
  explicit Field(const json::value* value, std::string path = {})
      : value_{value != nullptr && !value->is_null() ? value : nullptr}, path_{std::move(path)} {}

  bool exists() const { return value_ != nullptr; }
  bool is_text() const { return exists() && value_->is_string(); }
  std::string text() const { return is_text() ? std::string{value_->get_string()} : std::string{}; }
  /// Marathon ignores the letter case of enumerated values.
  std::string keyword() const { return ascii_lower(text()); }
  double number(double fallback = 0) const {
    return exists() && value_->is_number() ? value_->to_number<double>() : fallback;
  }

  Field operator[](std::string_view key) const {
    const json::object* object = exists() ? value_->if_object() : nullptr;
    return Field{object == nullptr ? nullptr : object->if_contains(key),
                 path_ + '/' + std::string{key}};
  }

  std::vector<Field> items() const {
    std::vector<Field> out;
    if (!exists() || !value_->is_array()) return out;
    for (const json::value& item : value_->get_array()) {
      out.emplace_back(&item, path_ + '(' + std::to_string(out.size()) + ')');
    }
    return out;
  }

  /// Adds a violation at this field unless `holds`.
  void require(bool holds, std::string error, Violations& out) const {
    if (!holds) out.push_back({.path = path_.empty() ? "/" : path_, .error = std::move(error)});
  }

  /// Returns the same value under another path.
  Field with_path(std::string path) const { return Field{value_, std::move(path)}; }

 private:
  const json::value* value_;
  std::string path_;
};

/// Returns the member `key` of each item.
std::vector<Field> members(const std::vector<Field>& items, std::string_view key) {
  std::vector<Field> out;
  out.reserve(items.size());
  for (const Field& item : items) out.push_back(item[key]);
  return out;
}

/// Ignores absent names.
bool are_unique_names(const std::vector<Field>& names) {
  std::set<std::string> seen;
  return std::ranges::all_of(
      names, [&](const Field& name) { return !name.is_text() || seen.insert(name.text()).second; });
}

/// Ignores port 0, which requests any port.
bool are_unique_ports(const std::vector<Field>& ports) {
  std::set<double> seen;
  return std::ranges::all_of(ports, [&](const Field& port) {
    return port.number() == 0 || seen.insert(port.number()).second;
  });
}

bool is_docker(const Field& app) {
  const Field container = app["container"];
  return container["type"].exists() ? container["type"].keyword() == "docker"
                                    : container["docker"].exists();
}

// ---- The schema ---------------------------------------------------------------------------------

/// Names consist of lowercase letters and digits, with `inner` characters between them.
void check_name(const Field& field, std::string_view inner, Violations& out) {
  if (!field.is_text()) return;
  const std::string name = field.text();
  const auto is_word = [](char c) { return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9'); };
  const auto is_allowed = [&](char c) { return is_word(c) || inner.contains(c); };
  field.require(!name.empty() && is_word(name.front()) && is_word(name.back()) &&
                    std::ranges::all_of(name, is_allowed),
                "error.pattern", out);
}

void check_schema(const Field& definition, Violations& out) {
  const Field id = definition["id"];
  id.require(id.exists(), "error.path.missing", out);
  id.require(resolve_path(id.text(), "").has_value(), "error.pattern", out);
  const Field cmd = definition["cmd"];
  cmd.require(!cmd.is_text() || !cmd.text().empty(), "error.minLength", out);
  for (const Field& name : members(definition["networks"].items(), "name")) {
    check_name(name, "-_", out);
  }
  for (const Field& list : {definition["portDefinitions"], definition["container"]["portMappings"],
                            definition["container"]["docker"]["portMappings"],
                            definition["ipAddress"]["discovery"]["ports"]}) {
    for (const Field& port : list.items()) {
      check_name(port["name"], "-", out);
      const std::string protocol = port["protocol"].keyword();
      const bool is_known = protocol == "tcp" || protocol == "udp" || protocol == "udp,tcp";
      port["protocol"].require(is_known || !port["protocol"].exists(), "error.unknown.enum.literal",
                               out);
    }
  }
  for (const Field& container : definition["containers"].items()) {
    check_name(container["name"], "-", out);
    container["resources"].require(container["resources"].exists(), "error.path.missing", out);
    for (const Field& name : members(container["endpoints"].items(), "name")) {
      check_name(name, "-", out);
    }
  }
}

// ---- Apps ---------------------------------------------------------------------------------------

/// The fields of Marathon 1.4 must not conflict with their successors.
void check_legacy_fields(const Field& app, Violations& out) {
  const bool has_networks = !app["networks"].items().empty();
  const Field address = app["ipAddress"];
  const std::vector<Field> ports = app["ports"].items();
  const std::vector<Field> defined = members(app["portDefinitions"].items(), "port");
  const auto number = [](const Field& port) { return port.number(); };
  address.require(!is_docker(app) || !address["discovery"].exists(),
                  "ipAddress/discovery is not allowed for Docker containers", out);
  app.require(!has_networks || !app["container"]["docker"]["network"].exists(),
              "must not specify both container.docker.network and networks", out);
  app.require(!has_networks || !address.exists(), "must not specify both networks and ipAddress",
              out);
  app.require(are_unique_ports(ports), "ports must be unique", out);
  app.require(!address.exists() || (ports.empty() && defined.empty()),
              "cannot specify both an IP address and port", out);
  app.require(!app["ports"].exists() || !app["portDefinitions"].exists() ||
                  std::ranges::equal(ports, defined, {}, number, number),
              "cannot specify both ports and port definitions", out);
}

bool uses_host_network(const Field& definition) {
  const std::vector<Field> networks = definition["networks"].items();
  if (!networks.empty()) return networks.front()["mode"].keyword() == "host";
  const Field legacy = definition["container"]["docker"]["network"];
  return legacy.exists() ? legacy.keyword() == "host" : !definition["ipAddress"].exists();
}

/// Returns the list of ports that Marathon keeps, under the path that it has afterwards.
Field effective_ports(const Field& app) {
  if (uses_host_network(app)) return app["portDefinitions"];
  for (const Field& list :
       {app["container"]["docker"]["portMappings"], app["ipAddress"]["discovery"]["ports"]}) {
    const bool applies = app["container"]["portMappings"].items().empty() && !list.items().empty();
    if (applies) return list.with_path("/container/portMappings");
  }
  return app["container"]["portMappings"];
}

void check_networks(const Field& definition, const std::vector<Field>& ports, Violations& out) {
  const Field networks = definition["networks"];
  for (const Field& network : networks.items()) {
    const std::string mode = network["mode"].keyword();
    const bool has_name = network["name"].exists();
    networks.require(mode != "host" || !has_name, "Host networks may not have names or labels",
                     out);
    networks.require(mode != "container/bridge" || !has_name, "Bridge networks may not have names",
                     out);
  }
  if (networks.items().size() < 2) return;
  for (const Field& port : ports) {
    port.require(!port["hostPort"].exists() || port["networkNames"].items().size() == 1,
                 "networkNames must be a single item list when hostPort is specified and more than "
                 "1 container network is defined",
                 out);
  }
}

void check_readiness(const Field& app, Violations& out) {
  const Field ports = effective_ports(app);
  std::set<std::string> names;
  for (const Field& name : members(ports.items(), "name")) names.insert(name.text());
  if (!ports.exists() && !app["ports"].exists()) names.insert("default");
  for (const Field& check : app["readinessChecks"].items()) {
    const Field port = check["portName"];
    const std::string name = port.exists() ? port.text() : "http-api";
    port.require(names.contains(name), "No port definition reference for portName " + name, out);
  }
}

void check_app(const Field& app, Violations& out) {
  const Field ports = effective_ports(app);
  ports.require(are_unique_names(members(ports.items(), "name")), "Port names must be unique.",
                out);
  ports.require(are_unique_ports(members(ports.items(), "port")), "Ports must be unique.", out);
  check_networks(app, ports.items(), out);
  const bool has_cmd = app["cmd"].exists();
  const bool has_args = !app["args"].items().empty();
  // A recorded app without a command was rejected although it had a container without an image.
  const bool has_image = app["container"]["docker"].exists();
  app.require(has_cmd != has_args || (!has_cmd && has_image),
              "AppDefinition must either contain one of 'cmd' or 'args', and/or a 'container'.",
              out);
  const auto is_mesos_port_check = [](const Field& check) {
    return check["protocol"].keyword().starts_with("mesos_");
  };
  app.require(std::ranges::count_if(app["healthChecks"].items(), is_mesos_port_check) <= 1,
              "AppDefinition can contain at most one Mesos health check", out);
  check_readiness(app, out);
}

// ---- Pods ---------------------------------------------------------------------------------------

void check_pod(const Field& pod, Violations& out) {
  std::vector<Field> endpoints;
  for (const Field& container : pod["containers"].items()) {
    std::ranges::move(container["endpoints"].items(), std::back_inserter(endpoints));
  }
  for (const Field& port : members(endpoints, "containerPort")) {
    port.require(!port.exists() || !uses_host_network(pod),
                 "is not allowed when using host-mode networking", out);
  }
  check_networks(pod, endpoints, out);
  pod["containers"].require(are_unique_names(members(pod["containers"].items(), "name")),
                            "container names must be unique", out);
  pod.require(are_unique_names(members(endpoints, "name")),
              "endpoint names nust be unique across all containers", out);
  pod.require(are_unique_ports(members(endpoints, "containerPort")),
              "container ports must be unique across all containers", out);
  pod.require(are_unique_ports(members(endpoints, "hostPort")),
              "host ports must be unique across all containers", out);
}

// ---- Verdicts -----------------------------------------------------------------------------------

constexpr std::string_view kInvalidSchema = "Invalid JSON";
constexpr std::string_view kInvalidObject = "Object is not valid";

template <class Rules>
std::optional<Rejection> apply(const Rules& rules, const Field& field, std::string_view message) {
  Violations violations;
  rules(field, violations);
  if (violations.empty()) return std::nullopt;
  return Rejection{.message = std::string{message}, .violations = std::move(violations)};
}

/// Marathon validates in stages, and reports only the first one that fails.
std::optional<Rejection> app_or_pod_rejection(const Field& definition) {
  if (auto rejection = apply(check_schema, definition, kInvalidSchema)) return rejection;
  if (definition["containers"].exists()) return apply(check_pod, definition, kInvalidObject);
  if (auto rejection = apply(check_legacy_fields, definition, kInvalidObject)) return rejection;
  if (definition["container"]["docker"]["network"].keyword() == "none") {
    return Rejection{.status = 500, .message = "unsupported docker network type NONE"};
  }
  return apply(check_app, definition, kInvalidObject);
}

std::optional<Rejection> children_rejection(const Field& group, const std::string& path) {
  const auto check_ids = [&path](const Field& apps, Violations& out) {
    for (const Field& id : members(apps.items(), "id")) {
      const std::optional<std::string> child = resolve_path(id.text(), path);
      id.require(!child || child->substr(0, child->rfind('/')) == path,
                 "Identifier is not child of '" + (path.empty() ? "/" : path) + "'", out);
    }
  };
  return apply(check_ids, group["apps"], kInvalidObject);
}

/// The JSON parser's depth limit bounds the recursion.
std::optional<Rejection> tree_rejection(const Field& group, const std::string& parent) {
  const std::string path = resolve_path(group["id"].text(), parent).value_or(parent);
  if (auto rejection = children_rejection(group, path)) return rejection;
  for (const Field& app : group["apps"].items()) {
    if (auto rejection = app_or_pod_rejection(app)) return rejection;
  }
  for (const Field& child : group["groups"].items()) {
    if (auto rejection = tree_rejection(child, path)) return rejection;
  }
  return std::nullopt;
}

}  // namespace

std::optional<Rejection> marathon_rejection(const json::value& definition) {
  const Field root{&definition};
  const bool is_group = root["apps"].exists() || root["groups"].exists();
  return is_group ? tree_rejection(root, "") : app_or_pod_rejection(root);
}

std::optional<Rejection> group_rejection(const json::value& group, const std::string& path) {
  return children_rejection(Field{&group}, path);
}

std::string rejection_json(const Rejection& rejection) {
  std::map<std::string, std::vector<std::string>> errors_by_path;
  for (const auto& [path, error] : rejection.violations) errors_by_path[path].push_back(error);
  JsonWriter out;
  out.begin_object().text("message", rejection.message);
  if (!errors_by_path.empty()) {
    out.begin_array("details");
    for (const auto& [path, errors] : errors_by_path) {
      out.begin_object().text("path", path).begin_array("errors");
      for (const std::string& error : errors) out.text(error);
      out.end_array().end_object();
    }
    out.end_array();
  }
  return std::move(out.end_object()).str();
}

std::string rejection_text(const Rejection& rejection) {
  std::string out = rejection.message;
  std::string_view separator = ": ";
  for (const auto& [path, error] : rejection.violations) {
    out += separator;
    if (path != "/") out += path + ": ";
    out += error;
    separator = "; ";
  }
  return out;
}

}  // namespace muster::dev
