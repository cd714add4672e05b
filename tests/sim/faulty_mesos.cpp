#include "tests/sim/faulty_mesos.hpp"

#include <algorithm>
#include <utility>

namespace muster::testing {

FaultyMesos::FaultyMesos(std::string name, std::uint8_t network)
    : name_{std::move(name)}, network_{network}, framework_{make_framework(name_ + "1-0000")} {
  for (unsigned i = 0; i < kAgents; ++i) agents_.push_back(new_agent(i));
}

Agent FaultyMesos::new_agent(unsigned index) {
  Agent agent = make_agent(name_ + std::to_string(term_) + "-S" + std::to_string(next_id_++));
  agent.addresses = {IpAddress{IpAddress::V4{10, network_, 0, static_cast<std::uint8_t>(index)}}};
  agent.port = port(5051);
  return agent;
}

std::vector<Observation> FaultyMesos::hear(std::size_t node, bool anew, TimePoint /*now*/) {
  Reader& reader = readers_[node];
  const std::size_t next = std::exchange(reader.next, events_.size());
  if (std::exchange(reader.term, term_) != term_ || anew) return {snapshot()};
  return {events_.begin() + static_cast<std::ptrdiff_t>(next), events_.end()};
}

Observation FaultyMesos::snapshot() const {
  Observation all;
  all.snapshot = true;
  all.recovering = !recovering_.empty();
  for (const Agent& agent : agents_) {
    if (is_registered(agent.id)) all.agents.push_back(agent);
  }
  if (!all.agents.empty()) all.frameworks = {framework_};
  for (const TaskKey& key : running_) {
    const Task& task = lives_.at(key).task;
    if (is_registered(task.agent_id)) all.tasks.push_back(task);
  }
  for (const TaskKey& key : completed_) all.tasks_gone.push_back({key, GoneReason::terminal});
  return all;
}

Observation FaultyMesos::of_agent(unsigned agent, TimePoint now) const {
  Observation all;
  all.snapshot = true;
  all.agents = {agents_[agent]};
  all.frameworks = {framework_};
  for (const auto& [key, life] : lives_) {
    if (life.task.agent_id != agents_[agent].id) continue;
    if (!life.ended) all.tasks.push_back(life.task);
    if (life.ended && now < *life.ended + 1s) all.tasks_gone.push_back({key, GoneReason::terminal});
  }
  return all;
}

void FaultyMesos::emit(Observation event) {
  event.recovering = !recovering_.empty();
  events_.push_back(std::move(event));
}

void FaultyMesos::scale(const std::string& app, std::size_t instances, TimePoint now) {
  std::vector<TaskKey> keys;
  for (const TaskKey& key : running_) {
    const Task& task = lives_.at(key).task;
    if (task.name == app) keys.push_back(key);
  }
  for (std::size_t i = keys.size(); i < instances; ++i) launch(app);
  for (std::size_t i = instances; i < keys.size(); ++i) {
    if (is_registered(lives_.at(keys[i]).task.agent_id)) end(keys[i], GoneReason::terminal, now);
  }
}

void FaultyMesos::launch(const std::string& app) {
  const Agent& agent = agents_[next_id_++ % kAgents];
  if (!is_registered(agent.id)) return;
  unsigned number = 31'000;
  const auto uses_port = [&](const TaskKey& key) {
    const Task& task = lives_.at(key).task;
    return task.agent_id == agent.id && task.host_ports.front() == port(number);
  };
  while (std::ranges::any_of(running_, uses_port)) ++number;
  Task task = make_task(app + '.' + std::to_string(next_id_), agent.id.str(), framework_.id.str());
  task.name = app;
  task.addresses = task.agent_addresses = agent.addresses;
  task.host_ports = {port(number)};
  task.ports[0].endpoints = {{agent.addresses.front(), port(number)}};
  task.ports[0].vips = {{VipName{app + ".marathon"}, port(80), Protocol::tcp}};
  running_.insert(key_of(task));
  lives_.emplace(key_of(task), Life{task, {}});
  Observation event;
  event.tasks = {task};
  emit(std::move(event));
}

void FaultyMesos::end(const TaskKey& key, GoneReason reason, TimePoint now) {
  lives_.at(key).ended = now;
  lives_.at(key).lost = reason == GoneReason::lost;
  running_.erase(key);
  if (reason == GoneReason::terminal) completed_.push_back(key);
  if (completed_.size() > kCompletedTasks) completed_.pop_front();
  Observation event;
  event.tasks_gone = {{key, reason}};
  emit(std::move(event));
}

void FaultyMesos::replace_agent(unsigned agent, TimePoint now, const AgentId& id) {
  const AgentId former = agents_[agent].id;
  if (!is_registered(former)) return;
  for (const TaskKey& key : std::set{running_}) {
    if (lives_.at(key).task.agent_id == former) end(key, GoneReason::lost, now);
  }
  agents_[agent] = new_agent(agent);
  if (!id.empty()) agents_[agent].id = id;
  Observation event;
  event.agents_gone = {former};
  event.agents = {agents_[agent]};
  emit(std::move(event));
}

void FaultyMesos::fail_over() {
  ++term_;
  frozen_ = false;
  completed_.clear();
  events_.clear();
  for (const Agent& agent : agents_) recovering_.insert(agent.id);
}

void FaultyMesos::reregister(unsigned agent) {
  if (recovering_.erase(agents_[agent].id) == 0) return;
  Observation event = of_agent(agent, TimePoint::max());
  event.snapshot = false;
  emit(std::move(event));
}

const FaultyMesos::Life* FaultyMesos::find(const TaskKey& key) const {
  const auto life = lives_.find(key);
  return life == lives_.end() ? nullptr : &life->second;
}

}  // namespace muster::testing
