#include "cli/show/find_vip.hpp"

#include <algorithm>
#include <map>
#include <set>

#include "base/app_name.hpp"
#include "base/nearest.hpp"
#include "base/text.hpp"
#include "base/vip_query.hpp"
#include "cli/ask.hpp"
#include "cli/show/diagnosis.hpp"

namespace muster::cli {
namespace {

constexpr std::size_t kMaxHints = 5;

VipQuery::Match closeness(const api::Vip& vip, const VipQuery& wanted) {
  const VipQuery named = VipQuery::parse(vip.vip);
  const VipQuery address = VipQuery::parse(vip.address);
  return std::max(wanted.match(named.host, named.port, vip.protocol),
                  wanted.match(address.host, named.port, vip.protocol));
}

/// `web` of web.marathon:80/tcp.
std::string short_name(const std::string& label) {
  return label.substr(0, label.find_first_of(".:"));
}

std::string explain_missing_vip(const api::App& app) {
  const std::string hint = "; for details, run `muster trace " + app.app + '`';
  if (!app.vips.empty()) return app.app + " is an app; its VIP is " + app.vips.front().label + hint;
  if (!app.status.is_ok()) {
    return app.app + " has no VIP on this node: " + describe_cause(app.status) + hint;
  }
  return app.app + " has no VIP; add a label such as VIP_0: " + app.app +
         ":80 to one of its ports, not to the app";
}

Result<boost::json::value, AskError> ask_with_vip_filter(const Target& target,
                                                         std::string_view name) {
  auto response = ask_daemon(target, "/v1/vips?vip=" + escaped(name));
  constexpr unsigned kBadRequest = 400;  // the name has control characters
  if (response || response.error().status != kBadRequest) return response;
  return boost::json::value(boost::json::array_kind);
}

}  // namespace

std::string label_of(const std::string& vip, const std::string& protocol) {
  const VipQuery named = VipQuery::parse(vip);
  return named.host + ':' + named.port + '/' + protocol;
}

api::Vips find_vips(const api::Vips& vips, std::string_view name) {
  const VipQuery wanted = VipQuery::parse(name);
  api::Vips found;
  VipQuery::Match best = VipQuery::Match::without_framework;
  for (const api::Vip& vip : vips) {
    const VipQuery::Match close = closeness(vip, wanted);
    if (close < best) continue;
    if (close > best) found.clear();
    best = close;
    found.push_back(vip);
  }
  return found;
}

Result<boost::json::value, AskError> ask_for_matching_vips(const Target& target,
                                                           std::string_view name) {
  auto response = ask_with_vip_filter(target, name);
  const std::string host = VipQuery::parse(name).host;
  if (!response || *response != boost::json::array{} || IpAddress::parse(host)) return response;
  // The daemon omits matches without a framework if the exact name exists on another port.
  const auto other_ports = ask_with_vip_filter(target, host);
  const bool may_hide_match = other_ports && *other_ports != boost::json::array{};
  return may_hide_match ? ask_daemon(target, "/v1/vips") : response;
}

std::string no_such_vip(const api::Vips& vips, std::string_view name) {
  const VipQuery wanted = VipQuery::parse(name);
  const std::string part = wanted.host.substr(0, wanted.host.find('.'));
  const bool whole = part != wanted.host;  // given with its framework
  std::vector<std::string> alike;
  std::map<std::string, std::string> labels;  // by what people would call them
  std::set<std::string> seen;                 // a dual-stack VIP has two entries
  for (const api::Vip& vip : vips) {
    const std::string label = label_of(vip);
    const std::string host = label.substr(0, label.rfind(':'));
    labels.emplace(whole ? host : host.substr(0, host.find('.')), label);
    if (!part.empty() && label.contains(part) && seen.insert(label).second) alike.push_back(label);
  }
  // Those of that very name first: many may only contain it.
  std::stable_partition(alike.begin(), alike.end(),
                        [&](const std::string& label) { return short_name(label) == part; });
  if (alike.size() > kMaxHints) alike.resize(kMaxHints);
  std::string hints = join(alike);
  if (hints.empty() && !part.empty()) {
    std::vector<std::string> names;
    names.reserve(labels.size());
    for (const auto& [called, label] : labels) names.push_back(called);
    if (const auto meant = nearest(wanted.host, names)) hints = labels[*meant];
  }
  return "no VIP named \"" + std::string{name} + "\"" +
         (hints.empty() ? "; run `muster vips` to list all VIPs" : "; did you mean " + hints + "?");
}

Result<api::VipReports, AskError> fetch_reports(const Target& target, const api::Vips& vips,
                                                bool probe) {
  std::map<std::string, api::VipReports> by_label;  // a label may have several addresses
  api::VipReports reports;
  for (const api::Vip& vip : vips) {
    const auto [known, is_new] = by_label.try_emplace(label_of(vip));
    if (is_new) {
      auto fetched = fetch_vip(target, known->first, probe);
      if (!fetched) return fetched.error();
      known->second = std::move(*fetched);
    }
    const auto report = std::ranges::find(known->second, vip.address, &api::VipReport::address);
    if (report == known->second.end()) return AskError{known->first + " has just been removed"};
    reports.push_back(*report);
  }
  return reports;
}

std::vector<std::string> candidate_apps(const api::Vips& vips, std::string_view name) {
  const VipQuery wanted = VipQuery::parse(name);
  const std::string task_name = marathon_task_name(wanted.path);
  const std::string first = task_name.substr(0, task_name.find('.'));
  std::vector<std::string> names;
  if (first != task_name) names.push_back(task_name);
  // A VIP with this name but another port, protocol or domain is the better hint.
  const auto has_name = [&first](const auto& vip) { return short_name(label_of(vip)) == first; };
  if (!first.empty() && std::ranges::none_of(vips, has_name)) names.push_back(first);
  return names;
}

std::string why_no_vip(const Target& target, std::string_view name) {
  if (std::string unknown = not_known_yet(target); !unknown.empty()) return unknown;
  const auto vips = fetch_or_empty<api::Vips>(target, kVipCountsPath);
  for (const std::string& candidate : candidate_apps(vips, name)) {
    if (const auto app = fetch_app(target, candidate)) return explain_missing_vip(*app);
  }
  return no_such_vip(vips, name);
}

}  // namespace muster::cli
