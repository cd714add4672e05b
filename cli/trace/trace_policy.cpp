#include "cli/trace/trace_policy.hpp"

#include <algorithm>
#include <map>
#include <span>

#include "api/policy.hpp"
#include "api/status.hpp"
#include "base/external_vip.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/show/find_vip.hpp"
#include "cli/trace/trace_node.hpp"
#include "cli/trace/trace_report.hpp"

namespace muster::cli {
namespace {

constexpr std::size_t kMaxPolicyBackends = 8;  // the limit of /v1/policy/verdicts

/// The backends of one VIP, or an endpoint that the user has named.
struct PolicyDestination {
  std::string protocol;
  api::Strings endpoints;
  std::string vip = {};
};

PolicyDestination backends_of(const api::Vip& vip) {
  PolicyDestination destination{vip.protocol, {}, vip.address};
  // Only the container's own node bypasses the host port that a [[vip]] entry lists.
  const bool is_static = label_of(vip).contains('.' + std::string{kExternal} + ':');
  for (const api::Backend& backend : vip.backend) {
    const std::string& host_port = *backend.host_endpoint;
    const bool is_listed = is_static || backend.source.has_value();
    destination.endpoints.push_back(is_listed && !host_port.empty() ? host_port : backend.endpoint);
  }
  return destination;
}

/// A destination has no endpoints only if no VIP of its protocol has a backend.
std::vector<PolicyDestination> policy_destinations(const api::Vips& vips, std::string_view name) {
  std::vector<PolicyDestination> destinations;
  std::map<std::string, bool> has_backends;  // by protocol
  for (const api::Vip& vip : find_vips(vips, name)) {
    has_backends[vip.protocol] |= !vip.backend.empty();
    if (!vip.backend.empty()) destinations.push_back(backends_of(vip));
  }
  for (const auto& [protocol, is_served] : has_backends) {
    if (!is_served) destinations.push_back({protocol, {}});
  }
  if (!destinations.empty()) return destinations;
  const bool is_udp = name.ends_with("/udp");
  if (is_udp || name.ends_with("/tcp")) name = name.substr(0, name.rfind('/'));
  if (Endpoint::parse(name)) destinations.push_back({is_udp ? "udp" : "tcp", {std::string{name}}});
  return destinations;
}

void add_policy_step(const std::string& from, const std::string& protocol,
                     const api::PolicyVerdict& verdict, TraceReport& report) {
  const std::string caller = verdict.source.empty() ? from : from + " (" + verdict.source + ')';
  const bool passes = verdict.verdict == "allowed" || verdict.verdict == "open";
  report.add(passes                        ? Verdict::good
             : verdict.verdict == "denied" ? Verdict::bad
                                           : Verdict::unknown,
             "policy",
             caller + " to " + verdict.to + '/' + protocol + " is " + verdict.verdict + ": " +
                 verdict.reason);
}

}  // namespace

bool check_node_policy(const Target& target, const std::vector<std::string>& endpoints,
                       const std::string& protocol, Verdict denied, TraceReport& report) {
  if (endpoints.empty()) return false;
  const auto status = fetch_or_empty<api::Status>(target, "/v1/status");
  if (!status.policy || status.node.addresses.empty()) return false;
  const auto checked = std::span{endpoints}.first(std::min(endpoints.size(), kMaxPolicyBackends));
  const auto response = fetch_or_empty<api::PolicyVerdicts>(
      target, "/v1/policy/verdicts?from=" + escaped(status.node.addresses.front()) +
                  "&protocol=" + protocol + "&to=" + escaped(join(checked, ",")));
  const auto denial = std::ranges::find(response.verdicts, "denied", &api::PolicyVerdict::verdict);
  if (denial != response.verdicts.end()) {
    report.add(denied, "policy",
               "this node may not connect to " + denial->to + ": " + denial->reason +
                   " [policy_denied]; to check an app as the caller, add --from APP");
    return true;
  }
  if (!response.verdicts.empty() && response.verdicts.front().verdict != "open") {
    add_policy_step("this node", protocol, response.verdicts.front(), report);
  }
  return false;
}

int trace_policy(const Target& target, const std::string& from, const std::string& destination) {
  const auto vips_response = ask_for_matching_vips(target, destination);
  if (!vips_response) return complain(target, vips_response.error());
  const auto vips = api::from_json<api::Vips>(*vips_response);
  const auto destinations = policy_destinations(vips, destination);
  if (destinations.empty()) return complain(why_no_vip(target, destination));
  TraceReport report{target.json};
  check_node(target, Traffic::other, report);
  report.skip("real connections, because the verdicts come from the labels");
  for (const auto& [protocol, endpoints, vip] : destinations) {
    if (endpoints.empty()) {
      report.add(Verdict::bad, "vip", destination + " has no " + protocol + " backend");
      continue;
    }
    const auto checked = std::span{endpoints}.first(std::min(endpoints.size(), kMaxPolicyBackends));
    const auto response =
        ask_daemon(target, "/v1/policy/verdicts?from=" + escaped(from) + "&protocol=" + protocol +
                               "&to=" + escaped(join(checked, ",")) +
                               (vip.empty() ? "" : "&vip=" + escaped(vip)));
    if (!response && response.error().status == kHttpNotFound)
      return complain(response.error().said);
    if (!response) return complain(target, response.error());
    for (const auto& verdict : api::from_json<api::PolicyVerdicts>(*response).verdicts) {
      add_policy_step(from, protocol, verdict, report);
    }
    if (checked.size() < endpoints.size()) {
      report.add(Verdict::unknown, "policy",
                 "skipped " + plural(endpoints.size() - checked.size(), "more backend"));
    }
  }
  return report.finish();
}

}  // namespace muster::cli
