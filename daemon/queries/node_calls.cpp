#include "daemon/queries/node_calls.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include <boost/asio/post.hpp>

#include "dns/io/sockets.hpp"
#include "edge/io/edge.hpp"
#include "lb/io/connections_traffic.hpp"

namespace muster::daemon {
namespace {

/// After a reading the kernel is left alone for so many times the work that it was.
constexpr int kRestFactor = 200;
constexpr Duration kLeastRest{2'000};
/// All tasks of the cluster are kept for the next question.
constexpr Duration kKeep{300'000};

/// By which people reach it: its first host, or its port.
std::string way_to(const edge::PortRules& rules) {
  if (rules.hosts.empty()) return rules.port ? ':' + std::to_string(rules.port->number()) : "";
  return rules.hosts.front() + (rules.paths.empty() ? "" : rules.paths.front().text);
}

}  // namespace

struct NodeCalls::Question {
  Tasks tasks = {};
  lb::AddressBook::Allocations named = {};
  std::map<edge::AppPort, EdgeApp> edge_apps = {};
  std::shared_ptr<edge::StatsCollector> edge = {};  // null: this node is none
};

NodeCalls::~NodeCalls() {
  if (worker_ != nullptr) worker_->join();
}

std::shared_ptr<const CallNames> NodeCalls::names() const {
  const std::scoped_lock lock{mutex_};
  return names_;
}

std::map<edge::AppPort, NodeCalls::EdgeApp> NodeCalls::edge_apps(const ApiSources& from) {
  std::map<edge::AppPort, EdgeApp> all;
  for (const auto& [port, served] : from.edge->apps().ports()) {
    if (served.instances.empty()) continue;
    const auto task = from.cluster.view().task(served.instances.front().task);
    if (task != nullptr) all.emplace(port, EdgeApp{way_to(served.rules), lb::app_name(*task)});
  }
  return all;
}

NodeCalls::Question NodeCalls::question(const ApiSources& from) {
  Question question;
  const auto& view = from.cluster.view();
  question.tasks = view.list();
  question.named.reserve(view.vips().size());
  for (const auto& [name, vip] : view.vips()) question.named.push_back(vip);
  if (from.edge != nullptr) {
    question.edge_apps = edge_apps(from);
    question.edge = from.edge->stats_collector();
  }
  return question;
}

void NodeCalls::answer(const ApiSources& from,
                       std::function<void(std::optional<std::string>)> reply) {
  if (worker_ == nullptr) worker_ = std::make_unique<boost::asio::thread_pool>(1);
  const TimePoint now = Clock::now();
  asked_at_ = now;
  std::shared_ptr<const Question> asked;
  if (now >= due_.load()) {
    asked = std::make_shared<const Question>(question(from));
    due_ = TimePoint::max();  // until read() knows what it took
  }
  boost::asio::post(*worker_, [this, asked = std::move(asked), reply = std::move(reply)] {
    if (asked != nullptr) read(*asked);
    reply(text_);
  });
}

void NodeCalls::look_whether_asked() {
  const TimePoint now = Clock::now();
  // Before `due_` a new question gets what was read.
  if (asked_at_ == TimePoint{} || now < asked_at_ + kKeep || now < due_.load()) return;
  asked_at_ = {};
  boost::asio::post(*worker_, [this] { forget(); });
}

void NodeCalls::forget() {
  reader_ = lb::CallReader{};
  std::string{}.swap(text_);
  Tasks{}.swap(tasks_);
  lb::AddressBook::Allocations{}.swap(named_);
  std::shared_ptr<const CallNames> old;  // ends after the lock: it may be large
  const std::scoped_lock lock{mutex_};
  old.swap(names_);
}

/// Most readings find the cluster as it was.
std::shared_ptr<const CallNames> NodeCalls::names_of(const Question& question) {
  std::vector<IpAddress> node = dns::local_addresses();
  auto known = names();
  if (known != nullptr && question.tasks == tasks_ && question.named == named_ && node == node_) {
    return known;
  }
  tasks_ = question.tasks;
  named_ = question.named;
  node_ = std::move(node);
  lb::AddressBook::Tasks tasks;
  tasks.reserve(tasks_.size());
  for (const auto& kept : tasks_) tasks.push_back(std::make_shared<const Task>(kept->task()));
  auto made = std::make_shared<const CallNames>(std::make_shared<const lb::AddressBook>(
      tasks, named_, std::set<IpAddress>{node_.begin(), node_.end()}));
  // `known` keeps the old ones until the lock is free: the control thread may wait for it.
  const std::scoped_lock lock{mutex_};
  names_ = made;
  return made;
}

void NodeCalls::read(const Question& question) {
  const auto began = lb::thread_cpu_time();
  const auto names = names_of(question);
  std::vector<NodeCall> calls;
  for (const lb::Call& call : reader_.read(*names->book)) {
    calls.push_back(node_call(call, *names->book));
  }
  if (question.edge != nullptr) {
    for (const auto& [port, total] : question.edge->read()) {
      const auto found = question.edge_apps.find(port);
      if (found == question.edge_apps.end() || total.open + total.per_second == 0) continue;
      calls.push_back({.kind = "edge",
                       .from = "edge",
                       .to = found->second.way,
                       .app = found->second.app,
                       .open = total.open,
                       .per_second = static_cast<double>(total.per_second)});
    }
  }
  text_ = node_text(std::move(calls), reader_.omitted());
  const auto took = std::chrono::ceil<Duration>(lb::thread_cpu_time() - began);
  due_ = Clock::now() + std::max(kLeastRest, took * kRestFactor);
}

}  // namespace muster::daemon
