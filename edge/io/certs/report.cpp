#include "edge/io/certs/report.hpp"

#include <algorithm>

#include <boost/json.hpp>

#include "base/shown_text.hpp"
#include "base/text.hpp"

namespace muster::edge::certs {
namespace {

namespace json = boost::json;

std::string text_member(const json::object& object, const char* name) {
  const json::value* const member = object.if_contains(name);
  return member != nullptr && member->is_string() ? std::string{member->as_string()}
                                                  : std::string{};
}

const json::array& array_member(const json::object& object, const char* name) {
  static const json::array none;
  const json::value* const member = object.if_contains(name);
  return member != nullptr && member->is_array() ? member->as_array() : none;
}

std::int64_t time_member(const json::object& object, const char* name) {
  const json::value* const member = object.if_contains(name);
  return member != nullptr && member->is_int64() ? member->as_int64() : 0;
}

Report::Certificate read_certificate(const json::object& object) {
  Report::Certificate out{.file = text_member(object, "file"),
                          .hosts = {},
                          .not_before = time_member(object, "begins"),
                          .not_after = time_member(object, "ends"),
                          .verify_error = text_member(object, "verify_error"),
                          .replaced_file = text_member(object, "replaced_file"),
                          .replaced_until = time_member(object, "replaced_until")};
  out.is_verified = object.contains("verify_error") && out.verify_error.empty();
  for (const json::value& host : array_member(object, "hosts")) {
    if (host.is_string()) out.hosts.emplace_back(host.as_string());
  }
  return out;
}

json::object certificate_json(const ValidCertificate& certificate) {
  json::array hosts;
  for (const std::string& host : certificate.hosts) hosts.emplace_back(printable(host));
  return {{"file", printable(certificate.file)},
          {"hosts", std::move(hosts)},
          {"begins", certificate.not_before},
          {"ends", certificate.not_after},
          {"verify_error", certificate.verify_error},
          {"replaced_file", printable(certificate.replaced_file)},
          {"replaced_until", certificate.replaced_until}};
}

json::array files_json(std::vector<RejectedFile> files) {
  std::ranges::sort(files, {}, &RejectedFile::file);
  json::array out;
  for (const RejectedFile& one : files) {
    out.push_back(json::object{{"file", printable(one.file)}, {"why", printable(one.reason)}});
  }
  return out;
}

std::vector<RejectedFile> read_files(const json::array& files) {
  std::vector<RejectedFile> out;
  for (const json::value& one : files) {
    if (!one.is_object()) continue;
    out.push_back({text_member(one.as_object(), "file"), text_member(one.as_object(), "why")});
  }
  return out;
}

}  // namespace

std::string report_text(const Selection& selection, const std::vector<std::string>& copies) {
  json::array certificates;
  std::vector<RejectedFile> unused = selection.unused;
  for (const ValidCertificate& served : selection.served) {
    if (!served.superseded.empty()) {
      const std::string use =
          served.listed ? "used only for " + join(served.remaining_hosts) : "superseded";
      unused.push_back({served.file, use + ": " + served.superseded});
    }
    if (served.listed) certificates.push_back(certificate_json(served));
  }
  json::array expired;
  for (const ValidCertificate& one : selection.expired) expired.push_back(certificate_json(one));
  return json::serialize(json::object{{"certificates", std::move(certificates)},
                                      {"expired", std::move(expired)},
                                      {"refused", files_json(selection.rejected)},
                                      {"unused", files_json(std::move(unused))},
                                      {"copies", json::value_from(copies)}}) +
         '\n';
}

std::optional<Report> read_report(std::string_view text) {
  boost::system::error_code error;
  const json::value document = json::parse(text, error);
  if (error || !document.is_object()) return std::nullopt;
  Report report;
  for (const json::value& one : array_member(document.as_object(), "certificates")) {
    if (one.is_object()) report.certificates.push_back(read_certificate(one.as_object()));
  }
  for (const json::value& one : array_member(document.as_object(), "expired")) {
    if (one.is_object()) report.expired.push_back(read_certificate(one.as_object()));
  }
  report.rejected = read_files(array_member(document.as_object(), "refused"));
  report.unused = read_files(array_member(document.as_object(), "unused"));
  for (const json::value& one : array_member(document.as_object(), "copies")) {
    if (one.is_string()) report.copies.emplace(one.as_string());
  }
  return report;
}

}  // namespace muster::edge::certs
