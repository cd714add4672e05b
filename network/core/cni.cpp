#include "network/core/cni.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include <boost/json/serialize.hpp>

#include "base/policy_labels.hpp"
#include "base/problems.hpp"
#include "base/text.hpp"
#include "network/core/json_fields.hpp"
#include "network/core/node_file.hpp"

namespace muster::network::cni {
namespace {

constexpr std::size_t kMaxPath = 4096;
constexpr std::size_t kMaxInterfaceName = 15;
constexpr std::size_t kMaxRequestedIps = 16;
constexpr std::size_t kMaxAddressText = 49;  // an IPv6 address with a prefix length
constexpr std::size_t kMaxDomain = 254;
/// The first version with `ips` instead of `ip4` and `ip6`, and the first in which `ips` omit the
/// family.
constexpr std::string_view kFirstVersionWithIps = "0.3.0";
constexpr std::string_view kFirstVersionWithoutFamily = "1.0.0";

/// The JSON keys of a port mapping, which depend on the runtime.
struct PortKeys {
  std::string_view host;
  std::string_view container;
  std::string_view address;
};
constexpr PortKeys kMesosKeys{"host_port", "container_port", ""};
constexpr PortKeys kRuntimeKeys{"hostPort", "containerPort", "hostIP"};

bool is_supported(std::string_view version) {
  return std::find(std::begin(kVersions), std::end(kVersions), version) != std::end(kVersions);
}

/// Parses `tcp`, `UDP`, or Marathon's `udp,tcp`.
std::vector<Protocol> protocols_of(std::string text, JsonFields& fields) {
  std::transform(text.begin(), text.end(), text.begin(),
                 [](char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c + 32) : c; });
  if (text.empty() || text == "tcp") return {Protocol::tcp};
  if (text == "udp") return {Protocol::udp};
  if (text == "udp,tcp" || text == "tcp,udp") return {Protocol::tcp, Protocol::udp};
  fields.fail("protocol", "tcp or udp");
  return {};
}

void decode_ports(const json::array& list, const std::string& name, const PortKeys& keys,
                  std::vector<HostPort>& ports, std::string& problem) {
  static const json::object none;
  constexpr std::size_t kMaxProtocol = 16;
  for (std::size_t i = 0; i < list.size() && problem.empty(); ++i) {
    const std::string where = name + "[" + std::to_string(i) + "].";
    JsonFields fields{list[i].is_object() ? list[i].get_object() : none, where, problem};
    HostPort port{.protocol = Protocol::tcp,
                  .address = {},
                  .port = fields.port(keys.host),
                  .container_port = fields.port(keys.container)};
    if (!keys.address.empty()) port.address = fields.optional_address(keys.address);
    if (port.address && port.address->is_unspecified()) {
      port.family = port.address->family();
      port.address.reset();
    }
    for (const Protocol protocol :
         protocols_of(fields.optional_text("protocol", kMaxProtocol), fields)) {
      port.protocol = protocol;
      if (std::find(ports.begin(), ports.end(), port) == ports.end()) ports.push_back(port);
    }
  }
}

/// Returns the nested object at `path`, or null.
const json::object* object_at(const json::object& from, std::initializer_list<const char*> path) {
  const json::object* at = &from;
  for (const char* name : path) {
    const json::value* next = at->if_contains(name);
    at = next == nullptr ? nullptr : next->if_object();
    if (at == nullptr) return nullptr;
  }
  return at;
}

void decode_all_ports(const json::object& object, Config& config, std::string& problem) {
  if (const auto* info = object_at(object, {"args", "org.apache.mesos", "network_info"})) {
    const std::string where = "args.org.apache.mesos.network_info.";
    const auto& list = JsonFields{*info, where, problem}.optional_list("port_mappings", kMaxPorts);
    decode_ports(list, where + "port_mappings", kMesosKeys, config.ports, problem);
  }
  if (const auto* runtime = object_at(object, {"runtimeConfig"})) {
    const auto& list =
        JsonFields{*runtime, "runtimeConfig.", problem}.optional_list("portMappings", kMaxPorts);
    decode_ports(list, "runtimeConfig.portMappings", kRuntimeKeys, config.ports, problem);
  }
  // The container's file could not be read with more.
  if (problem.empty() && config.ports.size() > kMaxPorts) {
    problem = "the container has " + std::to_string(config.ports.size()) +
              " host ports, and the limit is " + std::to_string(kMaxPorts) +
              "; a mapping for both TCP and UDP counts as two";
  }
}

void decode_request(const json::object& object, const std::string& where, AddressRequest& request,
                    std::string& problem) {
  JsonFields fields{object, where, problem};
  for (const json::value& value : fields.optional_list("ips", kMaxRequestedIps)) {
    if (value.is_string() && request.add_ip(value.get_string())) continue;
    fields.fail("ips", "a list of IP addresses");
  }
  const std::string mac = fields.optional_text("mac", kMaxAddressText);
  if (mac.empty()) return;
  request.mac = parse_mac_address(mac);
  if (!request.mac) fields.fail("mac", "a unicast MAC address like 02:42:ac:11:00:02");
}

void decode_all_requests(const json::object& object, AddressRequest& request,
                         std::string& problem) {
  if (const auto* info = object_at(object, {"args", "org.apache.mesos", "network_info"})) {
    JsonFields fields{*info, "args.org.apache.mesos.network_info.", problem};
    for (const json::value& entry : fields.optional_list("ip_addresses", kMaxRequestedIps)) {
      if (!entry.is_object()) continue;
      // An entry without `ip_address` accepts any address.
      JsonFields entry_fields{entry.get_object(), fields.where("ip_addresses[]."), problem};
      const std::string text = entry_fields.optional_text("ip_address", kMaxAddressText);
      if (!text.empty() && !request.add_ip(text)) entry_fields.fail("ip_address", "an IP address");
    }
  }
  if (const auto* args = object_at(object, {"args", "cni"})) {
    decode_request(*args, "args.cni.", request, problem);
  }
  if (const auto* runtime = object_at(object, {"runtimeConfig"})) {
    decode_request(*runtime, "runtimeConfig.", request, problem);
  }
}

/// Overwrites the fields of `dns` that the section sets. The `dns` capability uses other keys than
/// the configuration's `dns` section.
void decode_dns(JsonFields fields, std::string_view servers_key, std::string_view search_key,
                DnsSettings& dns) {
  std::vector<IpAddress> servers;
  for (const json::value& value : fields.optional_list(servers_key, kMaxResolverWords)) {
    const auto server = value.is_string() ? IpAddress::parse(value.get_string()) : std::nullopt;
    if (server) servers.push_back(*server);
    if (!server) fields.fail(servers_key, "a list of IP addresses");
  }
  if (!servers.empty()) dns.servers = std::move(servers);
  if (auto search = decode_resolver_words(fields, search_key); !search.empty()) {
    dns.search = std::move(search);
  }
  if (auto options = decode_resolver_words(fields, "options"); !options.empty()) {
    dns.options = std::move(options);
  }
}

void decode_all_dns(const json::object& object, DnsSettings& dns, std::string& problem) {
  if (const json::value* section = JsonFields{object, "", problem}.find("dns")) {
    if (!section->is_object()) return JsonFields{object, "", problem}.fail("dns", "an object");
    JsonFields fields{section->get_object(), "dns.", problem};
    decode_dns(fields, "nameservers", "search", dns);
    dns.domain = fields.optional_text("domain", kMaxDomain);
    if (std::ranges::any_of(dns.domain, [](char c) { return c <= ' '; })) {
      fields.fail("domain", "a domain name");
    }
  }
  if (const auto* runtime = object_at(object, {"runtimeConfig", "dns"})) {
    decode_dns(JsonFields{*runtime, "runtimeConfig.dns.", problem}, "servers", "searches", dns);
  }
}

/// Returns the `{key, value}` objects from Mesos, or those that the CNI conventions define.
const json::array* network_labels(const json::object& object) {
  for (const json::object* holder :
       {object_at(object, {"args", "org.apache.mesos", "network_info", "labels"}),
        object_at(object, {"args", "cni"})}) {
    const json::value* list = holder == nullptr ? nullptr : holder->if_contains("labels");
    if (list != nullptr && list->is_array()) return &list->get_array();
  }
  return nullptr;
}

/// Returns true for every key with muster's prefix, and for spellings such as `muster-group`,
/// `muster.allow` and `musterGroup`.
bool resembles_policy_label(std::string_view key) {
  std::string name = ascii_lower(trim(key));
  if (name.starts_with("muster_")) return true;
  std::erase_if(name, [](char c) { return c < 'a' || c > 'z'; });
  return name == "mustergroup" || name == "musterallow";
}

/// Returns an error message, or an empty string. A misspelled label is an error, because it would
/// leave the container open.
std::string decode_policy(const json::array& labels, std::optional<Policy>& policy) {
  const auto text_at = [](const json::value& label, std::string_view key) {
    const json::value* text = label.is_object() ? label.get_object().if_contains(key) : nullptr;
    return text != nullptr && text->is_string() ? std::string_view{text->get_string()} : "";
  };
  std::optional<std::string_view> group;
  std::optional<std::string_view> allow;
  for (const json::value& label : labels) {
    const std::string_view key = text_at(label, "key");
    if (!resembles_policy_label(key)) continue;
    if (key != kGroupLabel && key != kAllowLabel) {
      return "unknown network label " + in_quotes(key) + ": expected MUSTER_GROUP or MUSTER_ALLOW";
    }
    std::optional<std::string_view>& value = key == kGroupLabel ? group : allow;
    if (value) return "the network label " + std::string{key} + " occurs twice; remove one";
    value = text_at(label, "value");
  }
  if (!group)
    return allow ? "the label MUSTER_ALLOW requires MUSTER_GROUP on the same network" : "";
  auto parsed = parse_policy(*group, allow.value_or(""));
  if (!parsed) return parsed.error();
  policy = *std::move(parsed);
  return {};
}

/// Returns the addresses in `prevResult`, without their prefix lengths.
std::vector<IpAddress> previous_addresses(const json::object& object) {
  std::vector<IpAddress> out;
  const auto* result = object_at(object, {"prevResult"});
  const auto* list = result == nullptr ? nullptr : result->if_contains("ips");
  if (list == nullptr || !list->is_array()) return out;
  for (const json::value& one : list->get_array()) {
    const auto* text = one.is_object() ? one.get_object().if_contains("address") : nullptr;
    if (text == nullptr || !text->is_string()) continue;
    const std::string_view cidr = text->get_string();
    if (const auto address = IpAddress::parse(cidr.substr(0, cidr.find('/')))) {
      out.push_back(*address);
    }
  }
  return out;
}

std::string host_prefix(const IpAddress& address) {
  return Prefix::whole(address).to_string();
}

std::string_view default_destination(const IpAddress& address) {
  return address.is_v4() ? "0.0.0.0/0" : "::/0";
}

json::object legacy_ip_config(const IpAddress& address, const IpAddress& gateway) {
  json::array routes{
      json::object{{"dst", default_destination(address)}, {"gw", gateway.to_string()}}};
  return json::object{{"ip", host_prefix(address)},
                      {"gateway", gateway.to_string()},
                      {"routes", std::move(routes)}};
}

/// Returns each address of an attachment with its gateway.
std::vector<std::pair<IpAddress, IpAddress>> addresses_of(const Attachment& from) {
  std::vector<std::pair<IpAddress, IpAddress>> out{{from.address, from.gateway}};
  if (from.address6 && from.gateway6) out.emplace_back(*from.address6, *from.gateway6);
  return out;
}

/// Returns the list at `key`, and creates it if the previous result has none.
json::array& list_at(json::object& result, std::string_view key) {
  json::value& value = result[key];
  return value.is_array() ? value.get_array() : value.emplace_array();
}

void list_addresses(const Attachment& from, std::string_view version, json::object& out) {
  json::array& interfaces = list_at(out, "interfaces");
  interfaces.push_back(json::object{{"name", from.node_interface}});
  interfaces.push_back(
      json::object{{"name", from.interface}, {"mac", from.mac}, {"sandbox", from.sandbox}});
  const std::size_t index = interfaces.size() - 1;
  for (const auto& [address, gateway] : addresses_of(from)) {
    json::object ip{
        {"interface", index}, {"address", host_prefix(address)}, {"gateway", gateway.to_string()}};
    if (version < kFirstVersionWithoutFamily) ip["version"] = address.is_v4() ? "4" : "6";
    list_at(out, "ips").push_back(std::move(ip));
    list_at(out, "routes")
        .push_back(
            json::object{{"dst", default_destination(address)}, {"gw", gateway.to_string()}});
  }
}

/// Appends the settings to those of the previous result, without duplicates.
void add_dns(const DnsSettings& settings, json::object& out) {
  json::value& section = out["dns"];
  json::object& dns = section.is_object() ? section.get_object() : section.emplace_object();
  const auto append = [&dns](std::string_view key, const std::string& text) {
    json::array& list = list_at(dns, key);
    const json::value value(text);
    if (std::find(list.begin(), list.end(), value) == list.end()) list.push_back(value);
  };
  for (const IpAddress& server : settings.servers) append("nameservers", server.to_string());
  if (!settings.domain.empty()) dns["domain"] = settings.domain;
  for (const std::string& domain : settings.search) append("search", domain);
  for (const std::string& option : settings.options) append("options", option);
}

}  // namespace

Result<Config, Error> decode_config(std::string_view text) {
  const auto object = parse_object(text);
  if (!object) return Error{Code::decoding, "invalid network configuration: " + object.error()};
  std::string problem;
  JsonFields fields{*object, "", problem};
  Config config;
  constexpr std::size_t kMaxVersion = 32;
  if (auto version = fields.optional_text("cniVersion", kMaxVersion); !version.empty()) {
    config.version = std::move(version);
  }
  if (problem.empty() && !is_supported(config.version)) {
    return Error{Code::version,
                 "cniVersion " + config.version + " is not supported; expected " + join(kVersions)};
  }
  config.name = fields.text("name", kMaxName);
  if (auto directory = fields.optional_text("folder", kMaxPath); !directory.empty()) {
    config.directory = std::move(directory);
  }
  if (!config.directory.starts_with('/')) fields.fail("folder", "an absolute path");
  decode_all_ports(*object, config, problem);
  decode_all_requests(*object, config.request, problem);
  decode_all_dns(*object, config.dns, problem);
  if (const json::array* labels = network_labels(*object)) {
    config.policy_error = decode_policy(*labels, config.policy);
  }
  config.from_mesos = object_at(*object, {"args", "org.apache.mesos"}) != nullptr;
  config.addresses = previous_addresses(*object);
  if (const auto* previous = object_at(*object, {"prevResult"})) {
    config.previous_result = json::serialize(*previous);
  }
  if (!problem.empty()) {
    return Error{Code::config, "invalid network configuration: " + problem};
  }
  return config;
}

bool is_container_id(std::string_view text) noexcept {
  const auto is_word = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
  };
  return !text.empty() && text.size() <= kMaxContainerId && is_word(text.front()) &&
         std::all_of(text.begin(), text.end(),
                     [&](char c) { return is_word(c) || c == '_' || c == '.' || c == '-'; });
}

bool is_interface_name(std::string_view text) noexcept {
  return !text.empty() && text.size() <= kMaxInterfaceName && text != "." && text != ".." &&
         std::none_of(text.begin(), text.end(),
                      [](char c) { return c == '/' || c == ':' || c <= ' ' || c == '\x7f'; });
}

std::string encode(const Attachment& attachment, std::string_view version,
                   std::string_view previous_result, bool for_mesos) {
  json::object out;
  if (!previous_result.empty()) {
    if (auto previous = parse_object(previous_result)) out = *std::move(previous);
  }
  out["cniVersion"] = version;
  if (version < kFirstVersionWithIps || for_mesos) {
    out["ip4"] = legacy_ip_config(attachment.address, attachment.gateway);
    if (attachment.address6 && attachment.gateway6) {
      out["ip6"] = legacy_ip_config(*attachment.address6, *attachment.gateway6);
    }
  }
  if (version >= kFirstVersionWithIps) list_addresses(attachment, version, out);
  add_dns(attachment.dns, out);
  return json::serialize(out) + '\n';
}

std::string encode(const Error& error, std::string_view version) {
  return json::serialize(json::object{{"cniVersion", version},
                                      {"code", static_cast<unsigned>(error.code)},
                                      {"msg", error.message}}) +
         '\n';
}

std::string encode_versions(std::string_view version) {
  json::array all;
  for (const std::string_view one : kVersions) all.emplace_back(one);
  return json::serialize(
             json::object{{"cniVersion", version}, {"supportedVersions", std::move(all)}}) +
         '\n';
}

}  // namespace muster::network::cni
