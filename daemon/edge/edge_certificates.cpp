#include "daemon/edge/edge_certificates.hpp"

#include <algorithm>
#include <set>

#include "base/text.hpp"
#include "edge/io/certs/fields.hpp"

namespace muster::daemon {
namespace {

/// Omits the certificates of retired hosts, and those that have a successor.
std::vector<api::Certificate> expired_in_use(const edge::certs::Report& report,
                                             const edge::Apps& apps) {
  using edge::certs::covers_host;
  const auto is_covered = [&report](const std::string& host) {
    return std::ranges::any_of(
        report.certificates, [&host](const auto& valid) { return covers_host(valid.hosts, host); });
  };
  std::vector<api::Certificate> out;
  for (const auto& expired : report.expired) {
    if (std::ranges::all_of(expired.hosts, is_covered)) continue;
    std::set<std::string> hosts;
    for (const auto& [port, served] : apps.ports()) {
      if (served.rules.dedicated.tls_passthrough) continue;
      for (const std::string& host : served.rules.hosts) {
        if (covers_host(expired.hosts, host) && !is_covered(host)) hosts.insert(host);
      }
    }
    if (hosts.empty()) continue;
    out.push_back(
        {expired.file, {hosts.begin(), hosts.end()}, edge::certs::format_date(expired.not_after)});
  }
  return out;
}

std::string describe_replacement(const edge::certs::Report::Certificate& served) {
  const std::string replaced =
      served.replaced_file == served.file ? "its previous version" : served.replaced_file;
  return "The ingress certificate " + served.file + " does not verify (" + served.verify_error +
         "), but replaces " + replaced +
         ", which did; add its intermediate certificates or remove it. If clients trust its "
         "issuer, " +
         (served.replaced_until == 0 ? "remove " + served.replaced_file : "rename the file") +
         " to end this warning";
}

}  // namespace

api::Certificates describe_certificates(const edge::CertificateWatch& certificates,
                                        const edge::Apps& apps) {
  const auto& report = certificates.report();
  if (!report) return {};
  api::Certificates out;
  for (const auto& served : report->certificates) {
    out.served.push_back({served.file, served.hosts, edge::certs::format_date(served.not_after)});
  }
  for (const auto& file : report->rejected) out.refused.push_back({file.file, file.reason});
  for (const auto& file : report->unused) out.unused.push_back({file.file, file.reason});
  out.expired = expired_in_use(*report, apps);
  return out;
}

void check_edge_certificates(const edge::CertificateWatch& certificates, const edge::Apps& apps,
                             HealthReport& report) {
  const auto& installed = certificates.report();
  if (!installed) return;
  const std::vector<api::Certificate> expired = expired_in_use(*installed, apps);
  for (const api::Certificate& one : expired) {
    report.fail("certificates", "HTTPS is down for " + some_of(one.hosts, kMaxListed) +
                                    ": the ingress certificate " + one.file + " expired on " +
                                    one.ends + "; renew it");
  }
  for (const auto& one : installed->certificates) {
    report.certificates.push_back(
        {"The ingress certificate " + one.file, one.not_before, one.not_after});
    if (!one.replaced_file.empty()) report.warn("certificates", describe_replacement(one));
  }
  for (const auto& one : installed->rejected) {
    if (std::ranges::count(expired, one.file, &api::Certificate::file) > 0) continue;
    report.rejected_certificates.push_back(one.file + ": " + one.reason);
  }
}

}  // namespace muster::daemon
