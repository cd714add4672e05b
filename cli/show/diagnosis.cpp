#include "cli/show/diagnosis.hpp"

#include <algorithm>
#include <map>
#include <set>

#include "base/text.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

template <class Document>
Result<Document, AskError> fetch_diagnosis(const Target& target, const std::string& path,
                                           bool probe) {
  const auto response = ask_daemon(target, path + (probe ? "&probe=true" : ""));
  if (response) return api::from_json<Document>(*response);
  AskError error = response.error();
  if (error.status == kHttpNotFound && error.said.starts_with("no app")) error.line = error.said;
  return error;
}

/// Returns the requests that together list the apps with these names.
std::vector<std::string> app_list_paths(const std::set<std::string>& names) {
  constexpr std::size_t kMaxBytes = 2'000;  // twice this is within the server's header limit
  const auto is_reserved = [](unsigned char c) { return c == ',' || c < ' ' || c == '\x7F'; };
  std::vector<std::string> paths;
  for (const std::string& name : names) {
    const std::string item = escaped(name);
    if (item.size() > kMaxBytes || std::ranges::any_of(name, is_reserved)) return {"/v1/apps"};
    if (paths.empty() || paths.back().size() > kMaxBytes) {
      paths.push_back("/v1/apps?name=" + item);
    } else {
      paths.back() += ',' + item;
    }
  }
  return paths;
}

}  // namespace

Result<api::App, AskError> fetch_app(const Target& target, const std::string& app, bool probe) {
  return fetch_diagnosis<api::App>(target, "/v1/diagnosis/app?app=" + escaped(app), probe);
}

Result<api::VipReports, AskError> fetch_vip(const Target& target, const std::string& label,
                                            bool probe) {
  return fetch_diagnosis<api::VipReports>(target, "/v1/diagnosis/vips?vip=" + escaped(label),
                                          probe);
}

std::string reason_words(std::string_view reason) {
  std::string words{reason};
  std::ranges::replace(words, '_', ' ');
  return words;
}

std::string describe_cause(const api::Diagnosis& diagnosis) {
  return diagnosis.cause + " [" + diagnosis.reason + ']';
}

std::string show_diagnosis(const api::Diagnosis& diagnosis, const std::string& indent) {
  if (diagnosis.is_ok()) return {};
  return indent + printable(diagnosis.state + ": " + describe_cause(diagnosis)) + '\n' + indent +
         "next step: " + printable(diagnosis.next_step) + '\n';
}

std::string describe_usable(std::uint64_t usable, std::uint64_t total, const char* noun) {
  return std::to_string(usable) + " of " + plural(total, noun) +
         (usable == 1 || total == 1 ? " is" : " are") + " usable";
}

std::string describe_failed_clients(const api::AppHealth& health, std::size_t max_callers) {
  if (health.callers.empty()) return {};
  std::uint64_t refused = 0;  // has no total, because successful connections are not counted
  for (const api::AppFact& fact : health.facts) refused += fact.kind == "refused" ? fact.failed : 0;
  api::Strings counts;
  if (refused > 0) counts.push_back(plural(refused, "connection") + " refused");
  if (health.failed_attempts > refused && health.status.reason != "route_errors") {
    counts.push_back(std::to_string(health.failed_attempts - refused) + " of " +
                     plural(health.total_attempts - refused, "request") + " failed");
  }
  return (counts.empty() ? "affects " : join(counts, " and ") + ", from ") +
         some_of(health.callers, max_callers);
}

void replace_with_app_ids(const Target& target, const std::vector<std::string*>& names) {
  std::set<std::string> wanted;
  for (const std::string* name : names) {
    if (!name->empty()) wanted.insert(*name);
  }
  std::map<std::string, std::set<std::string>> ids;
  for (const std::string& path : app_list_paths(wanted)) {
    for (const api::AppSummary& app : fetch_or_empty<api::Apps>(target, path)) {
      ids[app.name].insert(app.id);
    }
  }
  for (std::string* name : names) {
    const auto found = ids.find(*name);
    if (found != ids.end() && found->second.size() == 1) *name = *found->second.begin();
  }
}

}  // namespace muster::cli
