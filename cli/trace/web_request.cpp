#include "cli/trace/web_request.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "cli/ask.hpp"

namespace muster::cli {
namespace {

constexpr std::uint16_t kHttp = 80;
constexpr std::uint16_t kHttps = 443;

/// What clients send in the place of letters that no URL can have.
std::string escape_others(const std::string& text) {
  std::string out;
  for (const char c : text) out += c > ' ' && c < '\x7F' ? std::string{c} : escaped({&c, 1});
  return out;
}

}  // namespace

std::string WebRequest::host_header() const {
  return port.number() == (https ? kHttps : kHttp) ? host
                                                   : host + ':' + std::to_string(port.number());
}

std::optional<WebRequest> read_url(const std::string& url) {
  const std::size_t scheme_end = url.find("://");
  if (scheme_end == std::string::npos) return std::nullopt;
  const std::string scheme = ascii_lower(url.substr(0, scheme_end));
  if (scheme != "http" && scheme != "https") return std::nullopt;
  const std::string rest = url.substr(scheme_end + 3, url.find('#') - scheme_end - 3);
  const std::size_t host_end = std::min(rest.find_first_of("/?"), rest.size());
  const bool https = scheme == "https";
  WebRequest out{
      https, ascii_lower(rest.substr(0, host_end)), *Port::from(https ? kHttps : kHttp), {}, {}};
  const std::size_t colon = out.host.rfind(':');
  if (colon != std::string::npos && out.host.find(']', colon) == std::string::npos) {
    const auto port = Port::parse(out.host.substr(colon + 1));
    if (!port) return std::nullopt;
    out.port = *port;
    out.host.resize(colon);
  }
  const bool good = std::ranges::all_of(
      out.host, [](char c) { return c > ' ' && c < '\x7F' && c != '@' && c != '\\'; });
  if (out.host.empty() || !good) return std::nullopt;
  out.target = escape_others(rest.substr(host_end));
  if (!out.target.starts_with('/')) out.target.insert(0, 1, '/');
  out.path = out.target.substr(0, out.target.find('?'));
  return out;
}

}  // namespace muster::cli
