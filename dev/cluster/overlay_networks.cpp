#include "dev/cluster/overlay_networks.hpp"

#include <algorithm>

#include <boost/json/parse.hpp>

#include "dev/cluster/network_plan.hpp"
#include "dev/json_writer.hpp"
#include "dev/mesos/master_json_parts.hpp"

namespace muster::dev {

namespace json = boost::json;

namespace {

constexpr std::size_t kMaxNetworks = 4;
constexpr std::size_t kMaxName = 13;

bool is_in_container_network(const App& app) {
  return app.network == NetworkMode::container;
}

/// Accepts names that are bare TOML keys and are not reserved.
bool is_valid_name(std::string_view name) {
  const bool reserved =
      name == "host" || name == "bridge" || name == "default" || name == "none" || name == "port";
  return !name.empty() && name.size() <= kMaxName && !reserved &&
         std::ranges::all_of(name, [](char c) {
           return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
                  c == '-' || c == '_';
         });
}

std::string text_at(const json::value& object, std::string_view key) {
  const json::value* const found =
      object.is_object() ? object.get_object().if_contains(key) : nullptr;
  return found != nullptr && found->is_string() ? std::string{found->get_string()} : std::string{};
}

std::string address_at(const json::value& result, std::string_view key) {
  const json::value* const family =
      result.is_object() ? result.get_object().if_contains(key) : nullptr;
  return family == nullptr ? std::string{} : text_at(*family, "ip");
}

std::vector<std::string> texts_at(const json::object& object, std::string_view key) {
  std::vector<std::string> texts;
  const json::value* const list = object.if_contains(key);
  if (list == nullptr || !list->is_array()) return texts;
  for (const json::value& item : list->get_array()) {
    if (item.is_string()) texts.emplace_back(item.get_string());
  }
  return texts;
}

CniDns read_dns(const json::object& result) {
  const json::value* const dns = result.if_contains("dns");
  if (dns == nullptr || !dns->is_object()) return {};
  return {.nameservers = texts_at(dns->get_object(), "nameservers"),
          .domain = text_at(*dns, "domain"),
          .search = texts_at(dns->get_object(), "search"),
          .options = texts_at(dns->get_object(), "options")};
}

std::vector<std::string> networks_of(const App& app) {
  std::vector<std::string> names{app.network_name};
  names.insert(names.end(), app.further_networks.begin(), app.further_networks.end());
  return names;
}

}  // namespace

std::vector<std::string> overlay_networks(const std::vector<App>& apps) {
  std::vector<std::string> names;
  for (const App& app : apps) {
    if (!is_in_container_network(app)) continue;
    for (const std::string& name : networks_of(app)) {
      const bool known = std::ranges::find(names, name) != names.end();
      if (!known && is_valid_name(name) && names.size() < kMaxNetworks) names.push_back(name);
    }
  }
  return names;
}

bool runs_on_networks(const App& app, const std::vector<std::string>& networks) {
  return is_in_container_network(app) &&
         std::ranges::all_of(networks_of(app), [&networks](const std::string& name) {
           return std::ranges::find(networks, name) != networks.end();
         });
}

bool has_marathon_checks(const std::vector<App>& apps, const std::vector<std::string>& networks) {
  return std::ranges::any_of(apps, [&networks](const App& app) {
    return runs_on_networks(app, networks) &&
           !std::ranges::all_of(app.checks, &AppHealthCheck::by_mesos);
  });
}

std::string network_sections(const std::vector<std::string>& networks, bool ipv6,
                             bool allow_marathon) {
  std::string out;
  for (std::size_t i = 0; i < networks.size(); ++i) {
    const std::string number = std::to_string(i);
    out += "[network." + networks[i] + "]\nsubnet = \"9." + number + ".0.0/16\"\n";
    if (ipv6) out += "subnet6 = \"fd09:0:0:" + number + "::/64\"\n";
    if (allow_marathon) out += "allow_from = \"" + master_address() + "\"\n";
  }
  return out;
}

std::string cni_input(const std::string& network, const std::string& directory,
                      const std::vector<PortForward>& forwards, const std::vector<Label>& labels) {
  JsonWriter out;
  out.begin_object().text("name", network).text("type", "muster-cni").text("folder", directory);
  out.begin_object("args").begin_object("org.apache.mesos").begin_object("network_info");
  out.text("name", network);
  nested_labels(out, labels);
  out.begin_array("port_mappings");
  for (const PortForward& forward : forwards) {
    out.begin_object()
        .integer("host_port", forward.host_port)
        .integer("container_port", forward.container_port)
        .text("protocol", forward.protocol)
        .end_object();
  }
  out.end_array().end_object().end_object().end_object().end_object();
  return std::move(out).str();
}

CniResult parse_cni_result(std::string_view text) {
  CniResult out;
  json::error_code error;
  const json::value result = json::parse({text.data(), text.size()}, error);
  const std::string v4 = error ? std::string{} : address_at(result, "ip4");
  out.v4 = v4.substr(0, v4.find('/'));
  if (!out.v4.empty()) {
    out.v6 = address_at(result, "ip6");
    out.dns = read_dns(result.get_object());
    return out;
  }
  out.error = error ? std::string{} : text_at(result, "msg");
  if (out.error.empty()) out.error = "the CNI result contains no address: " + std::string{text};
  return out;
}

std::string container_resolv_conf(const std::vector<CniResult>& results) {
  std::string domain;
  std::string search;
  std::string options;
  std::string servers;
  for (const CniResult& result : results) {
    if (!result.dns.domain.empty()) domain = "domain " + result.dns.domain + '\n';
    for (const std::string& entry : result.dns.search) search += ' ' + entry;
    for (const std::string& entry : result.dns.options) options += ' ' + entry;
    for (const std::string& entry : result.dns.nameservers) servers += "nameserver " + entry + '\n';
  }
  if (servers.empty()) return {};
  return domain + (search.empty() ? "" : "search" + search + '\n') +
         (options.empty() ? "" : "options" + options + '\n') + servers;
}

}  // namespace muster::dev
