#include "edge/core/client_trust.hpp"

#include <algorithm>
#include <array>
#include <span>
#include <string_view>

#include "base/text.hpp"
#include "edge/core/sections.hpp"

namespace muster::edge {
namespace {

/// `src_is_local` tests whether a socket can use the address. With `ip_nonlocal_bind`, that is true
/// of every IPv6 address, so a local IPv6 client is recognized by its source address instead: the
/// kernel selects the destination address.
constexpr std::string_view kIsInternal =
    "muster_internal || { src ::ffff:0:0/96 } { src_is_local } ||"
    " { dst,set-var(sess.muster_dst) -m found } { src,strcmp(sess.muster_dst) -m int eq 0 }";

constexpr std::string_view kIsProxy = "{ var(sess.muster_proxy) -m found }";
constexpr std::string_view kIsFiltered = "{ var(sess.muster_filtered) -m found }";
constexpr std::string_view kSetFiltered = " set-var(sess.muster_filtered) bool(1)\n";

/// The arguments of `del-header`. The first prefix also covers X-Forwarded-Protocol. Each entry
/// adds about 0.5% to the CPU time of a request.
constexpr auto kOriginHeaders = std::to_array<std::string_view>(
    {"X-Forwarded-Proto -m beg", "X-Forwarded-Host", "X-Forwarded-Prefix", "X-Forwarded-Scheme",
     "X-Forwarded-Ssl", "Forwarded"});

/// CGI, PHP, WSGI and Rack give `X_Forwarded_For` the same variable as `X-Forwarded-For`. Apps use
/// other names with underscores, so those pass. A regular expression would be shorter, but the
/// daemon's sandbox keeps HAProxy from compiling it.
constexpr auto kUnderscoreAliases = std::to_array<std::string_view>(
    {"X_Forwarded -m beg", "X-Forwarded_ -m beg", "X_Real_IP", "X_Real-IP", "X-Real_IP"});

/// Returns a term that excludes the trusted proxies from a condition. Without such proxies, it is
/// empty, which saves a test for each rule and request.
std::string not_proxy(const ClientTrust& trust) {
  return trust.trusted_proxies.empty() ? "" : " !" + std::string{kIsProxy};
}

/// The rule applies if all `terms` hold.
std::string deletion_line(std::string_view header, const std::string& terms) {
  return "  http-request del-header " + std::string{header} + (terms.empty() ? "" : " if") + terms +
         '\n';
}

std::string deletion_lines(std::span<const std::string_view> headers, const std::string& terms) {
  return join(headers, "", [&](std::string_view one) { return deletion_line(one, terms); });
}

/// Loopback keeps the ACL defined if the list is empty.
std::string internal_acl_lines(const ClientTrust& trust) {
  return "  acl muster_internal src 127.0.0.0/8 ::1\n" +
         source_acl_lines("muster_internal", trust.internal_networks);
}

}  // namespace

std::string internal_only_http_lines(const ClientTrust& trust) {
  return internal_acl_lines(trust) +
         "  http-request deny content-type text/plain string \"forbidden: the client is not in "
         "edge.internal_networks\\n\" unless " +
         std::string{kIsInternal} + '\n';
}

std::string internal_only_tcp_lines(const ClientTrust& trust, const std::string& is_restricted) {
  return internal_acl_lines(trust) + "  tcp-request session reject unless !" + is_restricted +
         " || " + std::string{kIsInternal} + '\n';
}

std::string proxy_detection_lines(const ClientTrust& trust) {
  if (trust.trusted_proxies.empty()) return {};
  // A client on a Unix socket has no address, and is as local as 127.0.0.1.
  const bool trusts_loopback = std::ranges::any_of(trust.trusted_proxies, [](const Prefix& one) {
    return one.contains(IpAddress{IpAddress::V4{127, 0, 0, 1}});
  });
  return source_acl_lines("muster_proxy", trust.trusted_proxies) +
         "  tcp-request session set-var(sess.muster_proxy) bool(1) if muster_proxy" +
         (trusts_loopback ? " || !{ src -m found }\n" : "\n");
}

FrontendHeaderRules frontend_header_rules(const ClientTrust& trust, bool is_always_http) {
  FrontendHeaderRules rules{proxy_detection_lines(trust),
                            deletion_lines(kOriginHeaders, not_proxy(trust))};
  // The variable turns off the backend's rules, so it must be set only where these run.
  if (is_always_http) {
    rules.session.append("  tcp-request session").append(kSetFiltered);
  } else {
    rules.request.append("  http-request").append(kSetFiltered);
  }
  return rules;
}

std::string backend_header_lines(const ClientTrust& trust) {
  return deletion_lines(kOriginHeaders, " !" + std::string{kIsFiltered} + not_proxy(trust)) +
         deletion_lines(kUnderscoreAliases, not_proxy(trust)) +
         deletion_line("X-Forwarded-For", not_proxy(trust)) +
         "  http-request set-header X-Real-IP %[src] if" + not_proxy(trust) +
         " { req.fhdr_cnt(x-real-ip) gt 0 }\n";
}

}  // namespace muster::edge
