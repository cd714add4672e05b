#include "edge/core/sections.hpp"

#include <algorithm>
#include <ranges>

#include "base/text.hpp"
#include "edge/core/passthrough.hpp"

namespace muster::edge {
namespace {

constexpr std::size_t kNetworksPerLine = 32;  // HAProxy allows 64 words per line

/// Escapes a validated path or host for use in a regular expression.
std::string escape_regex(std::string_view text) {
  std::string out;
  for (const char c : text) {
    if (std::string_view{".+*()$"}.contains(c)) out += '\\';
    out += c;
  }
  return out;
}

/// Escapes `%` for use in a log format.
std::string escape_log_format(std::string_view text) {
  std::string out;
  for (const char c : text) out.append(c == '%' ? 2 : 1, c);
  return out;
}

std::string hosts_regex(const std::vector<std::string>& hosts) {
  return join(hosts, "|", [](const std::string& host) {
    const std::size_t stars = std::min(host.find_first_not_of('*'), host.size());
    const std::string prefix = stars == 0 ? "" : stars == 1 ? "[^./:]*" : "[^/:]*";
    return prefix + escape_regex(std::string_view{host}.substr(stars));
  });
}

std::string balance_of(const PortRules& rules) {
  if (!rules.dedicated.balance.empty()) return rules.dedicated.balance;
  return rules.balance == Balance::least_connections ? "leastconn" : "roundrobin";
}

std::string access_lines(const PortRules& rules) {
  if (rules.dedicated.allowed.empty()) return {};
  return source_acl_lines("allowed", rules.dedicated.allowed) +
         (rules.mode == Mode::http ? "  http-request deny unless allowed\n"
                                   : "  tcp-request content reject unless allowed\n");
}

/// Returns the rules that translate between external paths and the app's own paths.
std::string rewrite_lines(const PortRules& rules) {
  std::string out;
  if (const std::string& prefix = rules.dedicated.strip_path; !prefix.empty()) {
    if (rules.hosts.size() == 1 && !rules.hosts.front().starts_with('*')) {
      out += "  http-request set-header Host " + rules.hosts.front() + '\n';
    }
    out += "  http-request replace-path '(?i)^" + escape_regex(prefix) + "/?(.*)' '/\\1'\n";
    // Stripping "/api" from "/api../x" creates a dot segment.
    out += "  http-request deny deny_status 400 if { path,url_dec -m beg /../ }\n";
  }
  if (const std::string& path = rules.dedicated.location_path; !path.empty()) {
    const std::string host =
        rules.hosts.empty() ? "" : "(?:https?://(?:" + hosts_regex(rules.hosts) + ")(?::[0-9]+)?)?";
    // Skips locations that already have the prefix, and scheme-relative URLs.
    out += "  http-response replace-header Location '^" + host + "(?!" + escape_regex(path) +
           "(?:[/?]|$))(/(?!/).*)' '" + escape_log_format(path) + "\\1'\n";
  }
  return out;
}

}  // namespace

std::string source_acl_lines(std::string_view name, const std::vector<Prefix>& networks) {
  std::string out;
  for (const auto& line : networks | std::views::chunk(kNetworksPerLine)) {
    out.append("  acl ").append(name).append(" src");
    for (const Prefix& network : line) out += ' ' + network.to_string();
    out += '\n';
  }
  return out;
}

std::string listen_line(const IpAddress& address, const std::string& ports) {
  const std::string at = address.to_string();
  return address.is_v4() ? "  bind " + at + ':' + ports
                         : "  bind [" + at + "]:" + ports + " v6only";
}

std::string dedicated_bind_lines(const PortRules& rules, const std::vector<IpAddress>& addresses,
                                 std::string_view certificates) {
  if (!rules.port || !rules.dedicated.has_dedicated_bind()) return {};
  const auto& bind_address = rules.dedicated.bind_address;
  const std::string port = std::to_string(rules.port->number());
  std::string words;
  if (!rules.dedicated.certificate.empty()) {
    words += " ssl crt " + std::string{certificates} + '/' + rules.dedicated.certificate;
  }
  for (const std::string& option : rules.dedicated.bind_options) {
    // The edge node's IPv4 addresses have separate bind lines.
    if (bind_address || option != "v4v6") words += ' ' + option;
  }
  words += '\n';
  std::string settings;
  for (const std::string& line : rules.dedicated.frontend_settings) settings += "  " + line + '\n';
  if (bind_address) return "  bind " + bind_address->to_string() + ':' + port + words + settings;
  std::string out;
  for (const IpAddress& address : addresses) out += listen_line(address, port) + words;
  return out + settings;
}

SectionText section_text(const PortRules& rules, std::string_view backend) {
  SectionText out;
  out.backend = "  balance " + balance_of(rules) + '\n';
  for (const std::string& line : rules.dedicated.settings) out.backend += "  " + line + '\n';
  if (!rules.dedicated.server_options.empty()) {
    out.backend += "  default-server";
    for (const std::string& option : rules.dedicated.server_options) out.backend += ' ' + option;
    out.backend += '\n';
  }
  for (const std::string& frontend : rules.dedicated.closed_frontends) {
    out.backend += "  http-request deny deny_status 503 if { fe_name -m str " + frontend + " }\n";
  }
  if (rules.dedicated.tls_passthrough) out.frontend = passthrough_acl_line(backend);
  out.backend += access_lines(rules);
  if (const auto& auth = rules.dedicated.auth) {
    const std::string name{backend};
    const std::string auth_rule = "  http-request auth realm '" + auth->realm + "' if ";
    const std::string unauthenticated = "!{ http_auth(" + name + ") }\n";
    out.userlist =
        "userlist " + name + "\n  user " + auth->user + " password " + auth->password + '\n';
    out.frontend =
        auth_rule + "{ var(txn.route),field(3,|) -m str " + name + " } " + unauthenticated;
    out.backend += auth_rule + unauthenticated;
  }
  out.backend += rewrite_lines(rules);
  return out;
}

}  // namespace muster::edge
