#include "edge/core/passthrough.hpp"

#include <algorithm>
#include <array>
#include <vector>

#include "base/text.hpp"
#include "edge/core/label_syntax.hpp"
#include "edge/core/lookup.hpp"

namespace muster::edge {
namespace {

constexpr std::string_view kPassthroughAcl = "  acl passthrough ";

template <class Predicate>
std::string filter_lines(std::string_view text, Predicate keep) {
  std::string out;
  for (const std::string_view line : split(text, "\n")) {
    if (keep(line)) out.append(line).append("\n");
  }
  return out;
}

bool is_connection_rule(std::string_view line) {
  const auto words = split(line);
  return words.size() > 1 && words[0] == "tcp-request" && words[1] == "connection";
}

/// Connection rules may refer to the ACLs and the stick table of their frontend.
bool belongs_in_tcp_frontend(std::string_view line) {
  const auto words = split(line);
  return is_connection_rule(line) ||
         (!words.empty() &&
          (words[0] == "acl" || words[0] == "stick-table" || words[0] == "disabled"));
}

/// Returns true if the rule tests the client's address or its counters, directly or through an ACL.
bool depends_on_client(const std::vector<std::string_view>& rule, std::string_view rules) {
  const auto is_client_fetch = [](std::string_view word) {
    return word.starts_with("src") || word.starts_with("sc_") || word.starts_with("sc0_") ||
           word.starts_with("fc_src");
  };
  const auto is_client_acl = [&](std::string_view line) {
    const auto words = split(line);
    return words.size() > 2 && words[0] == "acl" && is_client_fetch(words[2]) &&
           (is_one_of(rule, words[1]) || is_one_of(rule, '!' + std::string{words[1]}));
  };
  return std::ranges::any_of(rule, is_client_fetch) ||
         std::ranges::any_of(split(rules, "\n"), is_client_acl);
}

/// Returns true if the line, which is one of `rules`, denies requests or diverts certain clients.
bool restricts_access(std::string_view line, std::string_view rules) {
  constexpr auto kDenials =
      std::to_array<std::string_view>({"auth", "deny", "reject", "silent-drop", "tarpit"});
  constexpr auto kDiversions =
      std::to_array<std::string_view>({"redirect", "return", "use-service", "use_backend"});
  const auto words = split(line);
  if (words.size() < 2) return false;
  const std::size_t at = words[0] == "tcp-request" ? 2 : words[0] == "http-request" ? 1 : 0;
  if (at >= words.size()) return false;
  return is_one_of(kDenials, words[at]) ||
         (is_one_of(kDiversions, words[at]) && depends_on_client(words, rules));
}

std::string termination_socket(const MainSettings& settings) {
  const std::string& stats = settings.stats_socket;
  return "unix@" + stats.substr(0, stats.rfind('/') + 1) + "https.sock";
}

}  // namespace

std::string passthrough_acl_line(std::string_view backend) {
  return std::string{kPassthroughAcl} + "var(txn.route),field(1,|) -m str " + std::string{backend} +
         '\n';
}

std::string passthrough_acls(std::string_view frontend_lines) {
  return filter_lines(frontend_lines,
                      [](std::string_view line) { return line.starts_with(kPassthroughAcl); });
}

std::string passthrough_routing(const MainSettings& settings, const std::string& acls) {
  return "  tcp-request inspect-delay 5s\n" + sni_lookup_lines(settings.directory) + acls +
         "  use_backend %[var(txn.route),field(1,|)] if passthrough\n" +
         (settings.crt_list.empty() ? "" : "  default_backend muster_terminate\n");
}

std::string passthrough_backends(const MainSettings& settings) {
  if (settings.crt_list.empty()) return {};
  return "\nbackend muster_terminate from muster_tcp\n"
         "  timeout server 1h\n"
         "  server https " +
         termination_socket(settings) +
         " send-proxy-v2\n"
         "\nbackend muster_misdirected from muster_http_backend\n"
         "  http-request return status 421\n";
}

// Only HAProxy may connect, because the PROXY header determines the client address.
std::string termination_bind(const MainSettings& settings) {
  return termination_socket(settings) + " mode 600 accept-proxy";
}

std::string passthrough_conflict(const MainSettings& settings) {
  if (settings.unfiltered_passthrough) return {};
  for (const std::string_view line : split(settings.additions.http, "\n")) {
    if (is_connection_rule(line) || !restricts_access(line, settings.additions.http)) continue;
    return "TLS passthrough would bypass `" + std::string{trim(line)} +
           "` in http.cfg; use `tcp-request connection` for that rule, or set "
           "edge.unfiltered_passthrough";
  }
  return {};
}

std::string connection_rules(std::string_view rules) {
  return filter_lines(rules, belongs_in_tcp_frontend);
}

std::string without_connection_rules(std::string_view rules) {
  std::string out;
  for (const std::string_view line : split(rules, "\n")) {
    if (!is_connection_rule(line)) {
      out.append(line).append("\n");
    } else if (const auto words = split(line);
               words.size() > 2 && words[2].starts_with("track-sc")) {
      // Session rules see the client address from the PROXY header.
      out.append("  tcp-request session ").append(line.substr(line.find("track-sc"))).append("\n");
    }
  }
  return out;
}

}  // namespace muster::edge
