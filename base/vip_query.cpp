#include "base/vip_query.hpp"

#include "base/endpoint.hpp"
#include "base/id.hpp"
#include "base/text.hpp"

namespace muster {

VipQuery VipQuery::parse(std::string_view text) {
  const std::string normalized = ascii_lower(trim(text));
  text = normalized;
  VipQuery out;
  if (const auto slash = text.rfind('/'); slash != std::string_view::npos && slash > 0) {
    const std::string_view last = text.substr(slash + 1);
    if (last.empty() || last == "tcp" || last == "udp") {
      out.protocol = last;
      text = text.substr(0, slash);
    }
  }
  // The colons of an IPv6 address without brackets do not separate a port.
  const auto colon = text.rfind(':');
  if (colon != std::string_view::npos && !text.ends_with(']') &&
      (text.find(':') == colon || text[colon - 1] == ']')) {
    out.port = text.substr(colon + 1);
    text = text.substr(0, colon);
  }
  if (text.ends_with('.')) text.remove_suffix(1);
  if (text.ends_with(kVipSuffix)) text.remove_suffix(kVipSuffix.size());
  out.path = text;
  out.host = text;
  std::erase_if(out.host, [](char c) { return c == '/' || c == '[' || c == ']'; });
  if (const auto address = IpAddress::parse(out.host)) out.host = address->to_string();
  return out;
}

VipQuery::Match VipQuery::match(std::string_view vip_host, std::string_view vip_port,
                                std::string_view vip_protocol) const {
  if (!port.empty() && port != vip_port) return Match::none;
  if (!protocol.empty() && protocol != vip_protocol) return Match::none;
  if (host == vip_host) return Match::exact;
  // Labels print an IPv6 address and its port without brackets.
  if (port.empty() && host.starts_with(vip_host) &&
      host.substr(vip_host.size()) == ':' + std::string{vip_port}) {
    return Match::exact;
  }
  const auto dot = vip_host.rfind('.');
  const bool short_name = dot != std::string_view::npos && host == vip_host.substr(0, dot) &&
                          !IpAddress::parse(vip_host);
  return short_name ? Match::without_framework : Match::none;
}

}  // namespace muster
