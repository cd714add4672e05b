#include "network/core/container_file.hpp"

#include <boost/json/serialize.hpp>

#include "network/core/addresses.hpp"
#include "network/core/json_fields.hpp"
#include "network/core/node_file.hpp"

namespace muster::network {
namespace {

constexpr std::int64_t kContainerFileVersion = 1;
constexpr std::size_t kMaxInterface = 15;                      // IFNAMSIZ
constexpr std::int64_t kMaxTimestamp = std::int64_t{1} << 40;  // fits every std::chrono clock

json::object encode_port(const HostPort& port) {
  json::object out{{"protocol", to_string(port.protocol)},
                   {"port", port.port.number()},
                   {"container_port", port.container_port.number()}};
  if (port.address) out["address"] = port.address->to_string();
  // A separate key, because `address` always holds a literal address.
  if (port.family) out["family"] = *port.family == Family::v4 ? "ipv4" : "ipv6";
  return out;
}

HostPort decode_port(const json::value& value, const std::string& where, std::string& problem) {
  static const json::object none;
  JsonFields fields{value.is_object() ? value.get_object() : none, where, problem};
  const std::string protocol = fields.text("protocol", 3);
  if (protocol != "tcp" && protocol != "udp") fields.fail("protocol", "tcp or udp");
  const std::string family = fields.optional_text("family", 4);
  if (!family.empty() && family != "ipv4" && family != "ipv6") {
    fields.fail("family", "ipv4 or ipv6");
  }
  HostPort port{.protocol = protocol == "udp" ? Protocol::udp : Protocol::tcp,
                .address = fields.optional_address("address"),
                .port = fields.port("port"),
                .container_port = fields.port("container_port")};
  if (!family.empty()) port.family = family == "ipv4" ? Family::v4 : Family::v6;
  return port;
}

}  // namespace

std::string to_string(const HostPort& port) {
  std::string out = port.address ? to_string(Endpoint{*port.address, port.port})
                                 : std::to_string(port.port.number());
  return out.append("/").append(to_string(port.protocol));
}

std::string encode(const ContainerFile& file) {
  json::object out{
      {"version", kContainerFileVersion},    {"network", file.network},
      {"container", file.container},         {"interface", file.interface},
      {"address", file.address.to_string()}, {"since", file.since.time_since_epoch().count()}};
  if (file.address6) out["address6"] = file.address6->to_string();
  if (!file.group.empty()) out["group"] = file.group;
  if (!file.allow.empty()) out["allow"] = file.allow;
  if (file.delays_reuse) out["delays_reuse"] = true;
  if (!file.owner.empty()) out["owner"] = file.owner;
  if (file.is_held) out["held"] = true;
  json::array ports;
  for (const HostPort& port : file.ports) ports.push_back(encode_port(port));
  out["ports"] = std::move(ports);
  return json::serialize(out) + '\n';
}

Result<ContainerFile, std::string> decode_container_file(std::string_view text) {
  const auto object = parse_object(text);
  if (!object) return object.error();
  std::string problem;
  JsonFields fields{*object, "", problem};
  fields.number("version", kContainerFileVersion, kContainerFileVersion);
  const auto address = fields.optional_address("address");
  if (!address || address->is_v6()) fields.fail("address", "an IPv4 address");
  ContainerFile file{.network = fields.text("network", kMaxName),
                     .container = fields.text("container", kMaxContainerId),
                     .interface = fields.text("interface", kMaxInterface),
                     .address = address.value_or(v4_from_number(0)),
                     .address6 = fields.optional_address("address6"),
                     .ports = {},
                     .since = std::chrono::sys_seconds{
                         std::chrono::seconds{fields.number("since", 0, kMaxTimestamp)}}};
  file.group = fields.optional_text("group", kMaxContainerFileBytes);
  file.allow = fields.optional_text("allow", kMaxContainerFileBytes);
  file.delays_reuse = fields.optional_flag("delays_reuse");
  file.owner = fields.optional_text("owner", kMaxContainerFileBytes);
  file.is_held = fields.optional_flag("held");
  if (file.address6 && file.address6->is_v4()) fields.fail("address6", "an IPv6 address");
  for (const json::value& value : fields.optional_list("ports", kMaxPorts)) {
    const std::string where = "ports[" + std::to_string(file.ports.size()) + "].";
    file.ports.push_back(decode_port(value, where, problem));
  }
  if (!problem.empty()) return problem;
  return file;
}

}  // namespace muster::network
