#include <algorithm>

#include "dev/apps/app_fields.hpp"

namespace muster::dev {

namespace {

constexpr std::string_view kMesosBridge = "mesos-bridge";  // Marathon's default name

/// Returns the non-empty member `key` of `outer`, if both exist.
std::optional<JsonPlace> member(const std::optional<JsonPlace>& outer, std::string_view key) {
  return outer ? outer->find_filled(key) : std::nullopt;
}

void read_further_network(const JsonPlace& app, const JsonPlace& item, App& into) {
  item.only({"mode", "name", "labels"});
  const auto mode = item.find_filled("mode");
  const auto name = item.find_filled("name");
  if (into.network != NetworkMode::container || (mode && mode->text() != "container") || !name) {
    item.fail("several networks require the mode \"container\" and a name for each");
  }
  const auto type = member(app.find("container"), "type");
  if (type && type->text() == "DOCKER") item.fail("a Docker container can join only one network");
  const std::string text{name->text()};
  if (text == into.network_name || std::ranges::count(into.further_networks, text) > 0) {
    item.fail("the network is listed twice");
  }
  into.further_networks.push_back(text);
}

/// Reads the `networks` field of Marathon 1.5 and later. Returns false if it is absent.
bool read_networks(const JsonPlace& app, App& into) {
  const auto networks = app.find_filled("networks");
  if (!networks) return false;
  const std::vector<JsonPlace> items = networks->items();
  if (items[0].find_filled("name")) {
    items[0].only({"mode", "name", "labels"});
  } else {
    items[0].only({"mode", "name"}, {"labels"});
  }
  const auto mode = items[0].find_filled("mode");
  const std::string_view keyword =
      mode ? mode->one_of({"host", "container/bridge", "container"}) : "container";
  into.network = keyword == "host"        ? NetworkMode::host
                 : keyword == "container" ? NetworkMode::container
                                          : NetworkMode::bridge;
  if (const auto name = items[0].find_filled("name")) into.network_name = name->text();
  for (std::size_t i = 1; i < items.size(); ++i) read_further_network(app, items[i], into);
  for (const JsonPlace& item : items) {
    const auto name = item.find_filled("name");
    const auto labels = item.find_filled("labels");
    if (labels) into.network_labels[std::string{name ? name->text() : ""}] = labels_field(*labels);
  }
  return true;
}

/// Reads the network fields of Marathon 1.4 and earlier: `ipAddress` and
/// `container.docker.network`.
void read_legacy_network(const JsonPlace& app, App& into) {
  const auto address = app.find("ipAddress");
  if (address) {
    address->only({"networkName", "discovery", "labels"}, {"groups"});
    into.network = NetworkMode::container;
    if (const auto name = address->find_filled("networkName")) into.network_name = name->text();
    if (into.network_name == kMesosBridge) into.network = NetworkMode::bridge;
    if (const auto labels = address->find_filled("labels")) {
      into.network_labels[into.network_name] = labels_field(*labels);
    }
  }
  const auto docker = member(member(app.find("container"), "docker"), "network");
  if (!docker) return;
  const std::string_view keyword = docker->one_of({"HOST", "BRIDGE", "USER", "NONE"});
  if (keyword == "NONE") docker->fail("\"NONE\" is not supported by muster-dev");
  into.network = keyword == "HOST"     ? NetworkMode::host
                 : keyword == "BRIDGE" ? NetworkMode::bridge
                                       : NetworkMode::container;
  if (into.network != NetworkMode::container) into.network_name.clear();
}

void read_port(const JsonPlace& place, AppPort& into) {
  if (const auto protocol = place.find_filled("protocol")) {
    const std::string_view keyword = protocol->one_of({"tcp", "udp", "udp,tcp", "tcp,udp"});
    into.protocols = {std::string{keyword.substr(0, 3)}};
    if (keyword.size() > 3) into.protocols.emplace_back(keyword.substr(4));
  }
  if (const auto name = place.find_filled("name")) into.name = name->text();
  if (const auto labels = place.find("labels")) into.labels = labels_field(*labels);
}

AppPort port_definition(const JsonPlace& place, bool require_ports) {
  place.only({"port", "protocol", "name", "labels"});
  AppPort out;
  if (const auto port = place.find("port")) out.service_port = port->port();
  if (require_ports && out.service_port != 0) out.fixed_host_port = out.service_port;
  read_port(place, out);
  return out;
}

/// `port_key` is the name of the field that holds the container port.
AppPort port_mapping(const JsonPlace& place, NetworkMode network, std::string_view port_key) {
  place.only({port_key, "hostPort", "servicePort", "protocol", "name", "labels", "networkNames"});
  AppPort out;
  out.container_port = std::uint16_t{0};
  if (const auto port = place.find(port_key)) out.container_port = port->port();
  // By default, Marathon assigns a host port on a bridge network, but not on a container network.
  out.wants_host_port = network == NetworkMode::bridge;
  if (const auto port = place.find("hostPort")) {
    out.wants_host_port = true;
    if (const std::uint16_t fixed = port->port(); fixed != 0) out.fixed_host_port = fixed;
  }
  if (const auto port = place.find("servicePort")) out.service_port = port->port();
  if (const auto names = place.find_filled("networkNames")) {
    out.network_name = names->items().front().text();
  }
  read_port(place, out);
  return out;
}

/// Reads `portDefinitions` or the older `ports`. Returns nothing if both are absent.
std::optional<std::vector<AppPort>> host_ports(const JsonPlace& app) {
  const auto required = app.find("requirePorts");
  const bool require = required && required->boolean();
  std::vector<AppPort> numbers;
  const auto ports = app.find("ports");
  if (ports) {
    for (const JsonPlace& item : ports->items()) {
      AppPort& port = numbers.emplace_back();
      port.service_port = item.port();
      if (require && port.service_port != 0) port.fixed_host_port = port.service_port;
    }
  }
  const auto definitions = app.find("portDefinitions");
  if (!definitions) return ports ? std::optional{std::move(numbers)} : std::nullopt;
  std::vector<AppPort> out;
  for (const JsonPlace& item : definitions->items()) out.push_back(port_definition(item, require));
  // Marathon's responses contain both fields, with equal values.
  if (!numbers.empty() &&
      !std::ranges::equal(numbers, out, {}, &AppPort::service_port, &AppPort::service_port)) {
    ports->notice("ignored because portDefinitions is set");
  }
  return out;
}

/// Reads the container's port mappings from the first non-empty list among the supported formats.
/// Returns nothing if there is no list. Mappings are ignored with host networking.
std::optional<std::vector<AppPort>> mapped_ports(const JsonPlace& app, NetworkMode network) {
  struct Format {
    std::optional<JsonPlace> parent;
    std::string_view list;
    std::string_view port_key;
  };
  const auto container = app.find("container");
  const Format formats[] = {{container, "portMappings", "containerPort"},
                            {member(container, "docker"), "portMappings", "containerPort"},
                            {member(app.find("ipAddress"), "discovery"), "ports", "number"}};
  std::optional<std::vector<AppPort>> out;
  for (const Format& format : formats) {
    const auto list = format.parent ? format.parent->find(format.list) : std::nullopt;
    if (!list) continue;
    if (!out) out.emplace();
    if (list->items().empty()) continue;
    if (network == NetworkMode::host) {
      list->notice(
          "ignored because the app uses host networking; for bridge networking, set "
          "\"networks\": [{\"mode\": \"container/bridge\"}]");
    } else if (!out->empty()) {
      list->notice("ignored because container/portMappings is set");
    } else {
      for (const JsonPlace& item : list->items()) {
        out->push_back(port_mapping(item, network, format.port_key));
      }
    }
  }
  return out;
}

AppPort default_port(NetworkMode network) {
  AppPort out;
  out.name = "default";
  if (network != NetworkMode::host) out.container_port = std::uint16_t{0};
  out.wants_host_port = network != NetworkMode::container;
  return out;
}

}  // namespace

void read_network(const JsonPlace& app, App& into) {
  if (read_networks(app, into)) {
    if (const auto address = app.find("ipAddress"))
      address->notice("ignored because networks is set");
    if (const auto network = member(member(app.find("container"), "docker"), "network")) {
      network->notice("ignored because networks is set");
    }
  } else {
    read_legacy_network(app, into);
  }
  if (!into.network_name.empty()) return;
  if (into.network == NetworkMode::bridge) into.network_name = kMesosBridge;
  if (into.network == NetworkMode::container) into.network_name = "dcos";  // DC/OS's default
  // The labels of an unnamed network belong to that default.
  if (auto labels = into.network_labels.extract("")) {
    labels.key() = into.network_name;
    into.network_labels.insert(std::move(labels));
  }
}

void read_ports(const JsonPlace& app, App& into) {
  const auto definitions = host_ports(app);
  const auto mappings = mapped_ports(app, into.network);
  const std::vector<AppPort> default_ports{default_port(into.network)};
  if (into.network == NetworkMode::host) {
    into.ports = definitions.value_or(default_ports);
  } else {
    into.ports = mappings.value_or(default_ports);
    for (const std::string_view key : {"portDefinitions", "ports"}) {
      if (const auto field = app.find_filled(key)) {
        field->notice("ignored on a container network; use portMappings");
      }
    }
    // Marathon pads the mappings to the number of port definitions.
    while (app.find("container") && definitions && into.ports.size() < definitions->size()) {
      into.ports.push_back(default_port(into.network));
      into.ports.back().name.reset();
    }
  }
}

}  // namespace muster::dev
