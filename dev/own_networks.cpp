#include "dev/own_networks.hpp"

#include <algorithm>

#include <boost/json/parse.hpp>

#include "dev/json_writer.hpp"

namespace muster::dev {

namespace json = boost::json;

namespace {

constexpr std::size_t kMaxNetworks = 4;
constexpr std::size_t kMaxName = 13;

bool is_in_container_network(const App& app) {
  return app.network == NetworkMode::container && !(app.container && app.container->docker);
}

/// Accepts names that are bare TOML keys and are not reserved.
bool is_valid_name(std::string_view name) {
  const bool taken =
      name == "host" || name == "bridge" || name == "default" || name == "none" || name == "port";
  return !name.empty() && name.size() <= kMaxName && !taken &&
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

std::string address_at(const json::value& answer, std::string_view key) {
  const json::value* const family =
      answer.is_object() ? answer.get_object().if_contains(key) : nullptr;
  return family == nullptr ? std::string{} : text_at(*family, "ip");
}

}  // namespace

std::vector<std::string> own_networks(const std::vector<App>& apps) {
  std::vector<std::string> names;
  for (const App& app : apps) {
    const bool known = std::ranges::find(names, app.network_name) != names.end();
    if (known || !is_in_container_network(app) || !is_valid_name(app.network_name)) continue;
    if (names.size() < kMaxNetworks) names.push_back(app.network_name);
  }
  return names;
}

bool is_in(const App& app, const std::vector<std::string>& networks) {
  return is_in_container_network(app) &&
         std::ranges::find(networks, app.network_name) != networks.end();
}

std::string network_sections(const std::vector<std::string>& networks, bool ipv6) {
  std::string out;
  for (std::size_t i = 0; i < networks.size(); ++i) {
    const std::string number = std::to_string(i);
    out += "[network." + networks[i] + "]\nsubnet = \"9." + number + ".0.0/16\"\n";
    if (ipv6) out += "subnet6 = \"fd09:0:0:" + number + "::/64\"\n";
  }
  return out;
}

std::string cni_input(const std::string& network, const std::string& folder,
                      const std::vector<PortForward>& forwards) {
  JsonWriter out;
  out.begin_object().text("name", network).text("type", "muster-cni").text("folder", folder);
  out.begin_object("args").begin_object("org.apache.mesos").begin_object("network_info");
  out.text("name", network).begin_array("port_mappings");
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

CniAnswer read_cni_answer(std::string_view text) {
  CniAnswer out;
  json::error_code error;
  const json::value answer = json::parse({text.data(), text.size()}, error);
  const std::string v4 = error ? std::string{} : address_at(answer, "ip4");
  out.v4 = v4.substr(0, v4.find('/'));
  if (!out.v4.empty()) {
    out.v6 = address_at(answer, "ip6");
    return out;
  }
  out.error = error ? std::string{} : text_at(answer, "msg");
  if (out.error.empty()) out.error = "the CNI result contains no address: " + std::string{text};
  return out;
}

}  // namespace muster::dev
