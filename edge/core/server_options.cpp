#include "edge/core/server_options.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <map>

#include "base/text.hpp"
#include "edge/core/label_syntax.hpp"

namespace muster::edge {
namespace {

constexpr std::string_view kVipDomain = ".l4lb.thisdcos.directory";

constexpr auto kOptionPlaceholders = std::to_array<std::string_view>(
    {"{cookieOptions}", "{healthCheckOptions}", "{healthCheckPortOptions}", "{otherOptions}"});

constexpr auto kRedundantFlags = std::to_array<std::string_view>(
    {"check", "check-send-proxy", "check-ssl", "no-check", "no-sslv3"});
constexpr auto kRedundantSettings = std::to_array<std::string_view>(
    {"addr", "check-alpn", "check-proto", "check-sni", "cookie", "downinter", "fall", "fastinter",
     "id", "init-addr", "inter", "port", "resolve-prefer", "resolvers", "rise"});

constexpr auto kServerFlags = std::to_array<std::string_view>(
    {"send-proxy", "send-proxy-v2", "send-proxy-v2-ssl", "send-proxy-v2-ssl-cn", "ssl"});
constexpr auto kTlsSettings = std::to_array<std::string_view>(
    {"alpn", "ca-file", "sni", "ssl-min-ver", "verify", "verifyhost"});
/// Without these options, the connection is less secure than the app requested, or fails.
constexpr auto kTlsIdentitySettings =
    std::to_array<std::string_view>({"ca-file", "crl-file", "crt", "verify", "verifyhost"});

bool is_sni_expression(std::string_view text) {
  if (text.starts_with("str(") && text.ends_with(')')) {
    return consists_of(text.substr(4, text.size() - 5), "-_.");
  }
  return text == "ssl_fc_sni" || ascii_lower(text) == "req.hdr(host)" ||
         ascii_lower(text) == "hdr(host)";
}

/// A label must not make HAProxy open arbitrary files.
bool is_public_ca_file(std::string_view path) {
  return path == "@system-ca" ||
         ((path.starts_with("/etc/ssl/certs/") || path.starts_with("/etc/haproxy/")) &&
          consists_of(path, "-_./") && !path.contains(".."));
}

bool is_server_setting(std::string_view name, std::string_view value) {
  if (name == "maxconn" || name == "maxqueue" || name == "minconn") {
    return consists_of(value, "") && parse_label_number<std::uint32_t>(value);
  }
  if (name == "verify") return value == "none" || value == "required";
  if (name == "ssl-min-ver") return value == "TLSv1.2" || value == "TLSv1.3";
  if (name == "proto") return value == "h2";
  if (name == "alpn") return consists_of(value, "/.,");
  if (name == "verifyhost") return consists_of(value, "-_.");
  if (name == "sni") return is_sni_expression(value);
  return name == "ca-file" && is_public_ca_file(value);
}

}  // namespace

std::string without_option_placeholders(std::string_view line) {
  std::string out{line};
  for (const std::string_view placeholder : kOptionPlaceholders) {
    for (auto at = out.find(placeholder); at != std::string::npos; at = out.find(placeholder, at)) {
      out.replace(at, placeholder.size(), " ");
    }
  }
  return out;
}

ServerOptions read_server_options(std::span<const std::string> words) {
  ServerOptions out;
  for (std::size_t i = 0; i < words.size(); ++i) {
    const std::string& name = words[i];
    if (is_one_of(kRedundantFlags, name)) continue;
    if (is_one_of(kRedundantSettings, name)) {
      ++i;
    } else if (is_one_of(kServerFlags, name)) {
      out.options.push_back(name);
    } else if (i + 1 < words.size() && is_server_setting(name, words[i + 1])) {
      out.options.push_back(name + ' ' + words[++i]);
    } else if (is_one_of(kTlsIdentitySettings, name)) {
      return {{}, name, true};
    } else if (out.unsupported.empty()) {
      out.unsupported = consists_of(name, "-_") ? name : "…";
    }
  }
  return out;
}

std::optional<std::vector<std::string>> options_of_protocol(std::string_view protocol) {
  using Options = std::vector<std::string>;
  if (protocol == "http") return Options{};
  if (protocol == "https") return Options{"ssl", "verify none"};
  if (protocol == "grpc") return Options{"proto h2"};
  if (protocol == "grpcs") return Options{"ssl", "verify none", "alpn h2", "proto h2"};
  // Few servers support WebSocket over HTTP/2 (RFC 8441).
  if (protocol == "h2c") return Options{"proto h2", "ws h1"};
  if (protocol == "h2") return Options{"ssl", "verify none", "alpn h2", "proto h2", "ws h1"};
  return std::nullopt;
}

std::vector<std::string> merge_server_options(const std::vector<std::string>& options) {
  std::map<std::string, std::string> by_name;
  for (const std::string& option : options) by_name[option.substr(0, option.find(' '))] = option;
  std::vector<std::string> out;
  const bool tls = by_name.erase("ssl") > 0;
  if (tls) {
    out.emplace_back("ssl");
    // HAProxy verifies by default, and then needs a CA file.
    if (!by_name.contains("verify") || by_name.at("verify") != "verify none") {
      by_name.emplace("ca-file", "ca-file @system-ca");
    }
  }
  for (const auto& [name, option] : by_name) {
    // Without `ssl`, TLS options belonged to a health check.
    if (tls || !is_one_of(kTlsSettings, name)) out.push_back(option);
  }
  return out;
}

std::optional<VipTarget> read_vip_target(std::string_view address) {
  const std::size_t colon = address.rfind(':');
  if (colon == std::string_view::npos) return std::nullopt;
  std::string name = ascii_lower(address.substr(0, colon));
  if (name.ends_with('.')) name.pop_back();
  const auto port = Port::parse(address.substr(colon + 1));
  if (!port || !name.ends_with(kVipDomain) || !is_host(name) || name.starts_with('*')) {
    return std::nullopt;
  }
  name.resize(name.size() - kVipDomain.size());
  return VipTarget{VipName{name}, *port};
}

}  // namespace muster::edge
