#include "cli/find_vip.hpp"

#include <algorithm>
#include <map>

#include <boost/json.hpp>

#include "base/nearest.hpp"
#include "cli/ask.hpp"

namespace muster::cli {
namespace {

namespace json = boost::json;

constexpr std::string_view kSuffix = ".l4lb.thisdcos.directory";
constexpr std::size_t kMaxHints = 5;

// `name[:port][/protocol]` taken apart; an IPv6 address keeps its brackets.
struct Wanted {
  std::string host;
  std::string port;
  std::string protocol;
  std::string task;  // as Marathon calls those of an app: `web.shop` for `/shop/web`
};

/// `/shop/web` is the app of that id, or a VIP label: there a slash counts for nothing.
void read_path(Wanted& out) {
  std::string_view path = out.host;
  while (!path.empty()) {
    const std::size_t from = path.rfind('/') + 1;  // 0: there is none
    out.task += (out.task.empty() ? "" : ".") + std::string{path.substr(from)};
    path = path.substr(0, from == 0 ? 0 : from - 1);
  }
  std::erase(out.host, '/');
}

Wanted take_apart(std::string_view text) {
  Wanted out;
  if (const auto slash = text.rfind('/'); slash != std::string_view::npos && slash > 0) {
    const std::string_view last = text.substr(slash + 1);
    if (last.empty() || last == "tcp" || last == "udp") {
      out.protocol = last;
      text = text.substr(0, slash);
    }
  }
  if (text.starts_with('/')) text.remove_prefix(1);  // a label, as people write it
  const auto colon = text.rfind(':');
  const bool has_port = colon != std::string_view::npos && !text.ends_with(']') &&
                        (text.find(':') == colon || text[colon - 1] == ']');
  if (has_port) {
    out.port = text.substr(colon + 1);
    text = text.substr(0, colon);
  }
  out.host = text;
  std::ranges::transform(out.host, out.host.begin(), [](char c) {
    return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  });
  if (out.host.ends_with('.')) out.host.pop_back();
  if (out.host.ends_with(kSuffix)) out.host.resize(out.host.size() - kSuffix.size());
  read_path(out);
  return out;
}

// 3: the name or address itself; 2: its first label; 0: neither.
int closeness(const json::value& vip, const Wanted& wanted) {
  const Wanted named = take_apart(text(vip, "vip"));
  const Wanted address = take_apart(text(vip, "address"));
  if (!wanted.port.empty() && wanted.port != named.port) return 0;
  if (!wanted.protocol.empty() && wanted.protocol != text(vip, "protocol")) return 0;
  if (wanted.host == named.host || wanted.host == address.host ||
      '[' + wanted.host + ']' == address.host) {
    return 3;
  }
  // As it is printed: an IPv6 address without brackets, and its port.
  if (wanted.port.empty() &&
      '[' + wanted.host == named.host.substr(0, named.host.size() - 1) + ':' + named.port) {
    return 3;
  }
  const auto framework = named.host.rfind('.');
  return framework != std::string::npos && wanted.host == named.host.substr(0, framework) ? 2 : 0;
}

/// `web` of web.marathon:80/tcp.
std::string short_name(const std::string& label) {
  return label.substr(0, label.find_first_of(".:"));
}

/// All tasks of that name as one; none: there is no such task.
std::optional<MeantTask> task_called(const json::value& tasks, const std::string& name) {
  std::optional<MeantTask> found;
  for (const json::value& task : items(tasks)) {
    if (name.empty() || text(task, "name") != name) continue;
    if (!found) found = MeantTask{name, {}};
    for (const json::value& port : list(task, "ports")) {
      for (const json::value& label : list(port, "vips")) {
        if (label.is_string()) found->vips.emplace(label.get_string());
      }
    }
  }
  return found;
}

}  // namespace

std::string label_of(const json::value& vip) {
  const Wanted named = take_apart(text(vip, "vip"));
  std::string host = named.host;
  if (host.starts_with('[')) host = host.substr(1, host.size() - 2);
  return host + ':' + named.port + '/' + text(vip, "protocol");
}

std::vector<json::value> find_vips(const json::value& vips, std::string_view name) {
  const Wanted wanted = take_apart(name);
  std::vector<json::value> found;
  int best = 1;
  for (const json::value& vip : items(vips)) {
    const int close = closeness(vip, wanted);
    if (close < best || close == 0) continue;
    if (close > best) found.clear();
    best = close;
    found.push_back(vip);
  }
  return found;
}

std::string no_such_vip(const json::value& vips, std::string_view name) {
  const Wanted wanted = take_apart(name);
  const std::string part = wanted.host.substr(0, wanted.host.find('.'));
  const bool whole = part != wanted.host;  // given with its framework
  std::string hints;
  std::vector<std::string> alike;
  std::map<std::string, std::string> labels;  // by what people would call them
  for (const json::value& vip : items(vips)) {
    const std::string label = label_of(vip);
    const std::string host = label.substr(0, label.rfind(':'));
    labels.emplace(whole ? host : host.substr(0, host.find('.')), label);
    if (!part.empty() && label.find(part) != std::string::npos) alike.push_back(label);
  }
  // Those of that very name first: many may only contain it.
  std::stable_partition(alike.begin(), alike.end(),
                        [&](const std::string& label) { return short_name(label) == part; });
  if (alike.size() > kMaxHints) alike.resize(kMaxHints);
  for (const std::string& label : alike) hints += (hints.empty() ? "" : ", ") + label;
  if (hints.empty() && !part.empty()) {
    std::vector<std::string> names;
    names.reserve(labels.size());
    for (const auto& [called, label] : labels) names.push_back(called);
    if (const auto meant = nearest(wanted.host, names)) hints = labels[*meant];
  }
  return "no VIP named \"" + std::string{name} + "\"" +
         (hints.empty() ? "; run `muster vips` to list all VIPs" : "; did you mean " + hints + "?");
}

std::optional<MeantTask> find_task(const json::value& tasks, const json::value& vips,
                                   std::string_view name) {
  const Wanted wanted = take_apart(name);
  const std::string first = wanted.task.substr(0, wanted.task.find('.'));
  if (first != wanted.task) {
    if (auto task = task_called(tasks, wanted.task)) return task;
  }
  // It has a VIP, but not with this port, protocol or domain.
  if (std::ranges::any_of(items(vips),
                          [&](const auto& vip) { return short_name(label_of(vip)) == first; })) {
    return std::nullopt;
  }
  return task_called(tasks, first);
}

std::string why_no_vip(const Target& target, const json::value& vips, std::string_view name) {
  if (std::string unknown = not_known_yet(target); !unknown.empty()) return unknown;
  const auto tasks = ask_daemon(target, "/v1/tasks");
  const auto task = tasks ? find_task(*tasks, vips, name) : std::nullopt;
  if (!task) return no_such_vip(vips, name);
  if (!task->vips.empty()) {
    const std::string& label = *task->vips.begin();
    const std::string start = "\"" + task->name + "\" is a task; its VIP ";
    if (std::ranges::any_of(items(vips), [&](auto& vip) { return label_of(vip) == label; })) {
      return start + "is " + label;
    }
    const auto status = ask_daemon(target, "/v1/status");
    const json::value* lb = status ? at(*status, "lb") : nullptr;
    const bool off = lb != nullptr && text(*lb, "driver") == "off";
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
