#include "cli/url.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "cli/ask.hpp"

namespace muster::cli {
namespace {

Port default_port(bool https) {
  return *Port::from(https ? 443 : 80);
}

bool is_visible_ascii(char c) {
  return c > ' ' && c < '\x7F';
}

}  // namespace

std::string Url::host_header() const {
  return port == default_port(https) ? host : host + ':' + std::to_string(port.number());
}

std::optional<Url> parse_url(const std::string& text) {
  std::string rest = text.substr(0, text.find('#'));
  bool https = false;
  if (const std::size_t scheme_end = rest.find("://"); scheme_end != std::string::npos) {
    const std::string scheme = ascii_lower(rest.substr(0, scheme_end));
    https = scheme == "https";
    if (!https && scheme != "http") return std::nullopt;
    rest.erase(0, scheme_end + 3);
  }
  const std::size_t host_end = std::min(rest.find_first_of("/?"), rest.size());
  Url url{https, ascii_lower(rest.substr(0, host_end)), default_port(https)};
  const std::size_t colon = url.host.rfind(':');
  if (colon != std::string::npos && url.host.find(']', colon) == std::string::npos) {
    const auto port = Port::parse(url.host.substr(colon + 1));
    if (!port) return std::nullopt;
    url.port = *port;
    url.has_port = true;
    url.host.resize(colon);
  }
  const auto is_allowed = [](char c) { return is_visible_ascii(c) && c != '@' && c != '\\'; };
  if (url.host.empty() || !std::ranges::all_of(url.host, is_allowed)) return std::nullopt;
  for (const char c : rest.substr(host_end)) {
    url.target += is_visible_ascii(c) ? std::string{c} : escaped({&c, 1});
  }
  if (!url.target.starts_with('/')) url.target.insert(0, 1, '/');
  url.path = url.target.substr(0, url.target.find('?'));
  return url;
}

}  // namespace muster::cli
