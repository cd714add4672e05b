#include "config/values.hpp"

#include <algorithm>
#include <cctype>
#include <sstream>

#include "base/parse_endpoint.hpp"
#include "base/text.hpp"

namespace muster::config {

bool is_zone_name(std::string_view text) {
  if (!text.empty() && text.back() == '.') text.remove_suffix(1);
  if (text.empty() || text.size() > 253) return false;
  std::istringstream in{std::string{text}};
  for (std::string label; std::getline(in, label, '.');) {
    if (label.empty() || label.size() > 63) return false;
    for (const char c : label) {
      if (std::isalnum(static_cast<unsigned char>(c)) == 0 && c != '-' && c != '_') return false;
    }
  }
  return text.back() != '.';
}

bool is_prefix(const std::string& text) {
  const std::size_t slash = text.find('/');
  const auto address = IpAddress::parse(text.substr(0, slash));
  if (!address || slash == std::string::npos) return address.has_value();
  const auto bits = parse_number<unsigned>(std::string_view{text}.substr(slash + 1));
  return bits && *bits <= (address->is_v4() ? 32U : 128U);
}

bool is_join(std::string& text, std::uint16_t default_port) {
  if (const auto endpoint = parse_endpoint(text, default_port)) {
    text = to_string(*endpoint);
    return endpoint->address.is_unicast();
  }
  const std::size_t colon = text.rfind(':');
  if (colon == std::string::npos) {
    if (!is_zone_name(text)) return false;
    text += ':' + std::to_string(default_port);
    return true;
  }
  return Port::parse(text.substr(colon + 1)) && is_zone_name(text.substr(0, colon));
}

void refuse_link_local(const Section& section, std::string_view key,
                       const std::vector<Endpoint>& listen) {
  const bool linked = std::ranges::any_of(
      listen, [](const Endpoint& at) { return at.address.is_v6() && at.address.is_link_local(); });
  if (linked) section.fail(key, "an address that is not link-local");
}

}  // namespace muster::config
