#include "cli/trace/trace_policy.hpp"

#include <algorithm>
#include <map>
#include <span>

#include "api/policy.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/show/find_vip.hpp"
#include "cli/trace/trace_report.hpp"

namespace muster::cli {
namespace {

constexpr std::size_t kMaxPolicyBackends = 8;  // the limit of /v1/policy/verdicts

/// Returns the endpoints to check, by protocol.
std::map<std::string, api::Strings> policy_destinations(const api::Vips& vips,
                                                        std::string_view name) {
  std::map<std::string, api::Strings> endpoints;
  for (const api::Vip& vip : find_vips(vips, name)) {
    api::Strings& list = endpoints[vip.protocol];
    for (const api::Backend& backend : vip.backend) list.push_back(backend.endpoint);
  }
  if (!endpoints.empty()) return endpoints;
  const bool is_udp = name.ends_with("/udp");
  if (is_udp || name.ends_with("/tcp")) name = name.substr(0, name.rfind('/'));
  if (Endpoint::parse(name)) endpoints[is_udp ? "udp" : "tcp"].emplace_back(name);
  return endpoints;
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

int trace_policy(const Target& target, const std::string& from, const std::string& destination) {
  const auto vips_response = ask_daemon(target, "/v1/vips");
  if (!vips_response) return complain(target, vips_response.error());
  const auto vips = api::from_json<api::Vips>(*vips_response);
  const auto destinations = policy_destinations(vips, destination);
  if (destinations.empty()) return complain(why_no_vip(target, vips, destination));
  TraceReport report{target.json};
  for (const auto& [protocol, endpoints] : destinations) {
    if (endpoints.empty()) {
      report.add(Verdict::bad, "vip", destination + " has no " + protocol + " backend");
      continue;
    }
    const auto checked = std::span{endpoints}.first(std::min(endpoints.size(), kMaxPolicyBackends));
    const auto response =
        ask_daemon(target, "/v1/policy/verdicts?from=" + escaped(from) + "&protocol=" + protocol +
                               "&to=" + escaped(join(checked, ",")));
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
