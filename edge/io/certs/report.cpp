#include "edge/io/certs/report.hpp"

#include <boost/json.hpp>

#include "base/shown_text.hpp"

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
                          .not_after = time_member(object, "ends")};
  for (const json::value& host : array_member(object, "hosts")) {
    if (host.is_string()) out.hosts.emplace_back(host.as_string());
  }
  return out;
}

}  // namespace

std::string report_text(const Selection& selection, const std::vector<std::string>& copies) {
  json::array certificates;
  for (const ValidCertificate& served : selection.served) {
    json::array hosts;
    for (const std::string& host : served.hosts) hosts.emplace_back(printable(host));
    if (!served.listed) continue;
    certificates.push_back(json::object{{"file", printable(served.file)},
                                        {"hosts", std::move(hosts)},
                                        {"begins", served.not_before},
                                        {"ends", served.not_after}});
  }
  json::array rejected;
  for (const RejectedFile& one : selection.rejected) {
    rejected.push_back(json::object{{"file", printable(one.file)}, {"why", one.reason}});
  }
  return json::serialize(json::object{{"certificates", std::move(certificates)},
                                      {"refused", std::move(rejected)},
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
  for (const json::value& one : array_member(document.as_object(), "refused")) {
    if (!one.is_object()) continue;
    report.rejected.push_back(
        {text_member(one.as_object(), "file"), text_member(one.as_object(), "why")});
  }
  for (const json::value& one : array_member(document.as_object(), "copies")) {
    if (one.is_string()) report.copies.emplace(one.as_string());
  }
  return report;
}

}  // namespace muster::edge::certs
