// `/v1/arrived?app=web`: whether a deploy has arrived on all nodes. `muster wait` asks for it.

#include <algorithm>
#include <charconv>
#include <set>
#include <utility>
#include <variant>

#include "base/text.hpp"
#include "base/utf8.hpp"
#include "daemon/gossip/cluster_query.hpp"
#include "daemon/http/api_parts.hpp"
#include "daemon/marathon/marathons.hpp"
#include "daemon/queries/rollout.hpp"

namespace muster::daemon {
namespace {

constexpr const char* kArrived = "arrived";
constexpr std::size_t kMaxApp = 500;
constexpr std::size_t kMaxFrameworkName = 400;  // fits into one query together with the app
constexpr std::size_t kMaxLabelError = 900;     // fits into one response together with the hash
constexpr std::size_t kMaxArrivedWord = 1'000;  // a hash and a reason

AppTasks tasks_of(const ApiSources& from, const std::string& app) {
  const auto& rows = from.cluster.view().rows();
  AppName name = app_name(from, app);
  for (const auto& [key, row] : rows) {
    if (row.visible) name.note(key.task);
  }
  AppTasks found;
  for (const auto& [key, row] : rows) {
    if (row.visible && name.matches(key.task, row.value->name()))
      found.push_back(cluster::value_of(row));
  }
  return found;
}

/// Keeps the tasks of the framework with this name or ID. An empty name keeps all tasks.
AppTasks of_framework(AppTasks tasks, const std::string& framework) {
  std::erase_if(tasks, [&framework](const auto& task) {
    return !framework.empty() && task->framework_id.str() != framework &&
           !equals_ignoring_case(task->framework_name, framework);
  });
  return tasks;
}

/// Returns Marathon's configured instance count, if the count is known for all tasks.
std::optional<std::size_t> marathon_instances(const ApiSources& from, const AppTasks& tasks) {
  const auto& marathons = from.marathons.checks().marathons();
  std::set<const MarathonAppStatus*> apps;
  std::size_t total = 0;
  for (const auto& task : tasks) {
    const auto marathon = marathons.find(task->framework_id);
    if (marathon == marathons.end()) return std::nullopt;
    const MarathonAppStatus* const app = marathon->second.find_app_status(task_prefix(task->id));
    if (app == nullptr || !app->instances) return std::nullopt;
    if (apps.insert(app).second) total += *app->instances;
  }
  return total;
}

/// Returns why a VIP label of these tasks was rejected. Only the node that reads a task from Mesos
/// knows this, so every node includes it in its response.
std::string label_error(const ApiSources& from, const AppTasks& tasks) {
  for (const auto& task : tasks) {
    std::string error;
    if (from.observer != nullptr) error = from.observer->label_errors().find(task->id);
    if (error.empty() && from.agent != nullptr) error = from.agent->label_errors().find(task->id);
    if (!error.empty()) {
      return std::string{
          cut_text("ignores a VIP of " + task->id.str() + ": " + error, kMaxLabelError)};
    }
  }
  return {};
}

/// Returns a reason if the load balancer rejects an address VIP of these tasks. The reserved
/// addresses depend on each node's configuration, so the label itself is valid.
std::string rejected_address(const ApiSources& from, const AppTasks& tasks) {
  std::set<Vip> missing;
  for (const auto& task : tasks) {
    for (const TaskPort& port : task->ports) {
      if (port.endpoints.empty()) continue;
      for (const VipLabel& label : port.vips) {
        const auto* const address = std::get_if<IpAddress>(&label.host);
        if (address != nullptr) missing.insert({label.protocol, {*address, label.port}});
      }
    }
  }
  if (missing.empty() || from.balancer == nullptr) return {};
  for (const lb::Balancer::VipStatus& status : from.balancer->vips()) missing.erase(status.vip);
  if (missing.empty()) return {};
  return "ignores the VIP " + to_string(missing.begin()->endpoint) +
         " (its log gives the reason); use a named VIP or an address that the cluster does not use";
}

/// Why this node does not serve yet what it knows; empty: it does.
std::string behind(const ApiSources& from) {
  const std::vector<std::string> reasons = not_ready(from);
  if (!reasons.empty()) return "is not ready: " + reasons.front();
  if (from.balancer != nullptr && !from.balancer->is_settled()) {
    return "has not updated its load balancer yet";
  }
  if (from.names.waits()) return "has not updated its DNS records yet";
  return {};
}

/// Returns this node's response: the hash of the app's tasks, a space, and why they are not served.
/// `subject` is the app, optionally followed by a newline and a framework.
std::string arrival_of(const ApiSources& from, const std::string& subject) {
  const std::size_t end = std::min(subject.find('\n'), subject.size());
  const AppTasks tasks = of_framework(tasks_of(from, subject.substr(0, end)),
                                      subject.substr(std::min(end + 1, subject.size())));
  const AppTasks counted = counted_tasks(tasks);
  std::string reason = label_error(from, counted);
  if (reason.empty()) reason = behind(from);
  if (reason.empty()) reason = rejected_address(from, counted);
  return digest_of(tasks) + ' ' + reason;
}

std::string why_missing(const NodeSaid& node, const std::string& digest) {
  if (node.said != Said::answer) return why_not(node);
  const std::size_t end = std::min(node.text.find(' '), node.text.size());
  if (node.text.substr(0, end) != digest) return "has not received the deployment yet";
  return end == node.text.size() ? std::string{} : node.text.substr(end + 1);
}

/// Whether clients there may still be sent to what was before. One that was stopped on purpose, or
/// whose host is gone, is nobody's to wait for.
bool counts(const NodeSaid& node) {
  return node.status == MemberStatus::alive || node.status == MemberStatus::daemon_down;
}

struct Wanted {
  std::string app;
  std::string subject;  // of the query to other nodes; see arrival_of()
  Expected expected;
};

json::object answer_head(const Wanted& wanted, std::size_t tasks, const std::string& why) {
  return {{"app", wanted.app},
          {"arrived", false},
          {"why", why},
          {"tasks", tasks},
          {"nodes", json::array{}}};
}

Answer compared(const Wanted& wanted, std::size_t tasks, const std::string& digest,
                const Questions::Outcome& said) {
  json::object out = answer_head(wanted, tasks, "");
  json::array nodes;
  std::size_t missing = 0;
  for (const NodeSaid& node : *said) {
    if (!counts(node)) continue;
    const std::string why = why_missing(node, digest);
    missing += why.empty() ? 0U : 1U;
    nodes.push_back(json::object{
        {"node", node.node.str()}, {"address", node.at}, {"arrived", why.empty()}, {"why", why}});
  }
  if (missing > 0) {
    out["why"] = std::to_string(missing) + " of " + std::to_string(nodes.size()) +
                 " nodes are not up to date";
  }
  out["arrived"] = missing == 0;
  out["nodes"] = std::move(nodes);
  return [out = std::move(out)] { return as_json(out); };
}

template <class Number>
bool read_number(const HttpRequest& request, const char* name, std::optional<Number>& out) {
  const auto found = request.query.find(name);
  if (found == request.query.end()) return true;
  const std::string& text = found->second;
  Number number{};
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc{} || end != text.data() + text.size() || number < 0) return false;
  out = number;
  return true;
}

}  // namespace

namespace {

boost::asio::awaitable<Answer> ask_arrived(Questions& questions, Wanted wanted, std::size_t tasks,
                                           std::string digest) {
  Questions::Question question{.topic = kArrived, .about = wanted.subject, .most = kMaxArrivedWord};
  const Questions::Outcome said = co_await questions.ask(std::move(question));
  co_return compared(wanted, tasks, digest, said);
}

}  // namespace

void answer_arrived(const ApiSources& from) {
  from.questions.add(kArrived, [from](const std::string& subject, const Questions::Reply& reply) {
    reply(arrival_of(from, subject));
  });
}

Answer arrived_answer(const ApiSources& from, const HttpRequest& request) {
  Wanted wanted;
  const auto app = request.query.find("app");
  if (app == request.query.end() || AppName{app->second}.empty() || app->second.size() > kMaxApp) {
    return [] { return as_text("app: expected an app name, like ?app=web\n", 400); };
  }
  wanted.app = app->second;
  const auto parameter = request.query.find("framework");
  const std::string framework =
      parameter == request.query.end() ? std::string{} : parameter->second;
  if (framework.size() > kMaxFrameworkName) {
    return [] { return as_text("framework: expected a framework name or ID\n", 400); };
  }
  std::optional<std::int64_t> since;
  if (!read_number(request, "instances", wanted.expected.instances) ||
      !read_number(request, "since", since)) {
    return [] { return as_text("instances, since: expected numbers\n", 400); };
  }
  wanted.expected.since = since.value_or(0);
  const AppTasks matches = tasks_of(from, wanted.app);
  const AppTasks selected = of_framework(matches, framework);
  // Older releases do not understand a framework, so it is sent only if it makes a difference.
  wanted.subject = wanted.app + (selected.size() == matches.size() ? "" : '\n' + framework);
  const AppTasks tasks = counted_tasks(selected);
  wanted.expected.marathon_instances = marathon_instances(from, tasks);
  wanted.expected.restart_times = &from.marathons.restart_times();
  const std::string why = unfinished(
      tasks, wanted.app + (framework.empty() ? "" : " in framework " + framework), wanted.expected);
  if (!why.empty()) {
    return {[out = answer_head(wanted, tasks.size(), why)] { return as_json(out); }, Cost::none};
  }
  return metrics::work_after(
      [&questions = from.questions, wanted = std::move(wanted), count = tasks.size(),
       digest = digest_of(selected)] { return ask_arrived(questions, wanted, count, digest); });
}

}  // namespace muster::daemon
