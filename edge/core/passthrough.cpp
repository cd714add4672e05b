#include "edge/core/passthrough.hpp"

#include "base/text.hpp"
#include "edge/core/lookup.hpp"
#include "edge/core/sections.hpp"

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
         (!words.empty() && (words[0] == "acl" || words[0] == "stick-table"));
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

std::string passthrough_sections(const MainSettings& settings, const std::string& acls) {
  std::string out = "\nfrontend muster_tls from muster_tcp\n";
  for (const IpAddress& address : settings.addresses) {
    out += listen_line(address, std::to_string(settings.https)) + '\n';
  }
  // The inner frontend logs the requests and enforces the timeouts of terminated connections.
  out += "  timeout client 1h\n" + filter_lines(settings.additions.http, belongs_in_tcp_frontend) +
         "  tcp-request inspect-delay 5s\n" + sni_lookup_lines(settings.directory) + acls +
         "  use_backend %[var(txn.route),field(1,|)] if passthrough\n";
  if (settings.crt_list.empty()) return out;
  return out +
         "  default_backend muster_terminate\n"
         "\nbackend muster_terminate from muster_tcp\n"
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
