#include "cli/show/find_vip.hpp"

#include <algorithm>
#include <map>

#include "api/status.hpp"
#include "base/app_name.hpp"
#include "base/nearest.hpp"
#include "base/text.hpp"
#include "base/vip_query.hpp"
#include "cli/ask.hpp"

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

/// All tasks of that name as one; none: there is no such task.
std::optional<MeantTask> task_called(const api::Tasks& tasks, const std::string& name) {
  std::optional<MeantTask> found;
  for (const api::Task& task : tasks) {
    if (name.empty() || task.name != name) continue;
    if (!found) found = MeantTask{name, {}};
    for (const api::TaskPort& port : task.ports) {
      found->vips.insert(port.vips.begin(), port.vips.end());
    }
  }
  return found;
}

}  // namespace

std::string label_of(const api::Vip& vip) {
  const VipQuery named = VipQuery::parse(vip.vip);
  return named.host + ':' + named.port + '/' + vip.protocol;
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

std::string no_such_vip(const api::Vips& vips, std::string_view name) {
  const VipQuery wanted = VipQuery::parse(name);
  const std::string part = wanted.host.substr(0, wanted.host.find('.'));
  const bool whole = part != wanted.host;  // given with its framework
  std::vector<std::string> alike;
  std::map<std::string, std::string> labels;  // by what people would call them
  for (const api::Vip& vip : vips) {
    const std::string label = label_of(vip);
    const std::string host = label.substr(0, label.rfind(':'));
    labels.emplace(whole ? host : host.substr(0, host.find('.')), label);
    if (!part.empty() && label.find(part) != std::string::npos) alike.push_back(label);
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

std::optional<MeantTask> find_task(const api::Tasks& tasks, const api::Vips& vips,
                                   std::string_view name) {
  const VipQuery wanted = VipQuery::parse(name);
  const std::string task_name = marathon_task_name(wanted.path);
  const std::string first = task_name.substr(0, task_name.find('.'));
  if (first != task_name) {
    if (auto task = task_called(tasks, task_name)) return task;
  }
  // It has a VIP, but not with this port, protocol or domain.
  if (std::ranges::any_of(vips,
                          [&](const auto& vip) { return short_name(label_of(vip)) == first; })) {
    return std::nullopt;
  }
  return task_called(tasks, first);
}

std::string why_no_vip(const Target& target, const api::Vips& vips, std::string_view name) {
  if (std::string unknown = not_known_yet(target); !unknown.empty()) return unknown;
  const auto task = find_task(fetch_or_empty<api::Tasks>(target, "/v1/tasks"), vips, name);
  if (!task) return no_such_vip(vips, name);
  if (!task->vips.empty()) {
    const std::string& label = *task->vips.begin();
    const std::string start = "\"" + task->name + "\" is a task; its VIP ";
    if (std::ranges::any_of(vips, [&](auto& vip) { return label_of(vip) == label; })) {
      return start + "is " + label;
    }
    const bool off = fetch_or_empty<api::Status>(target, "/v1/status").lb.driver == "off";
    return start + label + " is not active on this node: " +
           (off ? "load balancing is off (see the lb line of `muster status`)"
                : "its address may have been rejected (check `journalctl -u muster` for the "
                  "reason)");
  }
  return "task \"" + task->name +
         "\" has no VIP: the label is missing or invalid. Add a label VIP_0 with a value like /" +
         task->name +
         ":80 to the port, not to the Marathon app. The publisher (see `muster members`) logs "
         "invalid labels";
}

}  // namespace muster::cli
