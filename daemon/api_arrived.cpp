// `/v1/arrived?app=web`: whether a deploy has arrived on all nodes. `muster wait` asks for it.

#include <algorithm>
#include <charconv>
#include <utility>

#include "daemon/api_parts.hpp"
#include "daemon/arrival.hpp"
#include "daemon/questions.hpp"

namespace muster::daemon {
namespace {

constexpr const char* kArrived = "arrived";
constexpr std::size_t kMaxApp = 500;
constexpr std::size_t kMaxArrivedWord = 1'000;  // a hash and a reason

AppTasks tasks_of(const ApiSources& from, const std::string& app) {
  AppTasks found;
  for (const auto& task : from.cluster.view().perhaps_of_app(app)) {
    if (is_of_app(*task, app)) found.push_back(task);
  }
  return found;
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

/// What a node says of an app: the hash of its tasks, a space, and why it is behind.
std::string arrival_of(const ApiSources& from, const std::string& app) {
  return digest_of(tasks_of(from, app)) + ' ' + behind(from);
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
  Questions::Question question{.topic = kArrived, .about = wanted.app, .most = kMaxArrivedWord};
  const Questions::Outcome said = co_await questions.ask(std::move(question));
  co_return compared(wanted, tasks, digest, said);
}

}  // namespace

void answer_arrived(const ApiSources& from) {
  from.questions.add(kArrived, [from](const std::string& app, const Questions::Reply& reply) {
    reply(arrival_of(from, app));
  });
}

Answer arrived_answer(const ApiSources& from, const HttpRequest& request) {
  Wanted wanted;
  const auto app = request.query.find("app");
  if (app == request.query.end() || app->second.empty() || app->second.size() > kMaxApp) {
    return [] { return as_text("app: expected an app name, like ?app=web\n", 400); };
  }
  wanted.app = app->second;
  std::optional<std::int64_t> since;
  if (!read_number(request, "instances", wanted.expected.instances) ||
      !read_number(request, "since", since)) {
    return [] { return as_text("instances, since: expected numbers\n", 400); };
  }
  wanted.expected.since = since.value_or(0);
  const AppTasks tasks = tasks_of(from, wanted.app);
  const std::string why = unfinished(tasks, wanted.app, wanted.expected);
  if (!why.empty()) {
    return {[out = answer_head(wanted, tasks.size(), why)] { return as_json(out); }, Cost::none};
  }
  return metrics::work_after(
      [&questions = from.questions, wanted = std::move(wanted), count = tasks.size(),
       digest = digest_of(tasks)] { return ask_arrived(questions, wanted, count, digest); });
}

}  // namespace muster::daemon
