#include "network/core/dcos_overlay.hpp"

#include <optional>

#include "base/text.hpp"
#include "network/core/json_fields.hpp"
#include "network/core/node_file.hpp"

namespace muster::network {
namespace {

constexpr std::size_t kMaxAgents = 100'000;
constexpr std::size_t kMaxOverlays = 64;
constexpr std::size_t kMacText = 17;  // 70:b3:d5:80:00:02

const json::object& object_in(JsonFields& fields, std::string_view name) {
  static const json::object none;
  const json::value* const value = fields.find(name);
  if (value != nullptr && value->is_object()) return value->get_object();
  fields.fail(name, "an object");
  return none;
}

/// Returns nothing if the overlay is invalid or IPv6-only.
std::optional<OverlaySubnet> read_overlay(const json::value& value, const IpAddress& node,
                                          const std::string& where, std::string& problem) {
  static const json::object none;
  JsonFields overlay{value.is_object() ? value.get_object() : none, where, problem};
  if (overlay.find("subnet") == nullptr && overlay.find("subnet6") != nullptr) return std::nullopt;
  const auto subnet = overlay.optional_prefix("subnet", Family::v4);
  if (!subnet) overlay.fail("subnet", "a subnet like 9.0.1.0/24");
  JsonFields info{object_in(overlay, "info"), where + "info.", problem};
  JsonFields backend{object_in(overlay, "backend"), where + "backend.", problem};
  JsonFields vxlan{object_in(backend, "vxlan"), where + "backend.vxlan.", problem};
  const auto mac = parse_mac(vxlan.text("vtep_mac", kMacText));
  if (!mac) vxlan.fail("vtep_mac", "a MAC address like 70:b3:d5:80:00:02");
  if (!problem.empty()) return std::nullopt;
  return OverlaySubnet{info.text("name", kMaxName), *subnet, node, *mac};
}

}  // namespace

std::optional<Mac> parse_mac(std::string_view text) noexcept {
  constexpr std::size_t kStep = 3;
  Mac mac{};
  if (text.size() != kMacText) return std::nullopt;
  for (std::size_t i = 0; i < mac.size(); ++i) {
    const auto byte = parse_number<std::uint8_t>(text.substr(i * kStep, 2), 16);
    if (!byte || (i > 0 && text[i * kStep - 1] != ':')) return std::nullopt;
    mac[i] = *byte;
  }
  return mac;
}

Result<std::vector<OverlaySubnet>, std::string> decode_overlay_state(std::string_view text) {
  static const json::object none;
  const auto object = parse_object(text);
  if (!object) return object.error();
  std::string problem;
  JsonFields state{*object, "", problem};
  if (state.find("agents") == nullptr) state.fail("agents", "a list");
  std::vector<OverlaySubnet> out;
  std::size_t number = 0;
  for (const json::value& value : state.optional_list("agents", kMaxAgents)) {
    const std::string where = "agents[" + std::to_string(number++) + "].";
    JsonFields agent{value.is_object() ? value.get_object() : none, where, problem};
    const auto node = agent.optional_address("ip");
    if (!node) agent.fail("ip", "an IP address");
    std::size_t place = 0;
    for (const json::value& overlay : agent.optional_list("overlays", kMaxOverlays)) {
      const std::string there = where + "overlays[" + std::to_string(place++) + "].";
      auto one = read_overlay(overlay, node.value_or(IpAddress{IpAddress::V4{}}), there, problem);
      if (one) out.push_back(*std::move(one));
    }
    if (!problem.empty()) return problem;
  }
  if (!problem.empty()) return problem;
  return out;
}

}  // namespace muster::network
