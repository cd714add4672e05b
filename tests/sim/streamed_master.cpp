#include "tests/sim/streamed_master.hpp"

#include <chrono>
#include <utility>

#include "dev/mesos/master_json.hpp"
#include "mesos/core/agent_state.hpp"

namespace muster::testing {
namespace {

constexpr Duration kHeartbeat{15'000};

std::string address_of(unsigned agent) {
  return "10.1.0." + std::to_string(agent + 1);
}

}  // namespace

StreamedMaster::StreamedMaster(unsigned agents, std::uint64_t seed, bool polled, TimePoint now)
    : rng_{seed},
      polled_{polled},
      now_{now},
      master_{{.address = "10.0.0.250", .cluster = "sim"}, seed, wall()} {
  for (unsigned i = 0; i < agents; ++i) {
    dev::MesosAgent agent;
    agent.id = master_.next_agent_id();
    agent.address = agent.hostname = address_of(i);
    agents_.push_back(agent.id);
    master_.add_agent(std::move(agent), wall());
  }
  master_.subscribe_framework(wall());
  log_events();
}

dev::WallTime StreamedMaster::wall() const {
  return std::chrono::duration_cast<std::chrono::nanoseconds>(now_.time_since_epoch()).count();
}

void StreamedMaster::log_events() {
  for (std::string& event : master_.take_events()) log_.push_back(std::move(event));
}

std::vector<Observation> StreamedMaster::hear(std::size_t node, bool anew, TimePoint now) {
  Reader& reader = readers_[node];
  std::vector<Observation> out;
  const bool lost_track = now >= reader.heartbeat && reader.mirror.needs_snapshot(now);
  if (now >= reader.heartbeat) reader.heartbeat = now + kHeartbeat;
  const bool changed = reader.next < log_.size();
  if (anew || reader.life != life_ || lost_track || (polled_ && changed)) {
    reader.life = life_;
    reader.next = log_.size();
    if (!polled_) {
      read(reader, dev::event_subscribed(master_), out);
      return out;
    }
    Problems problems;
    auto state = reader.mirror.apply_snapshot(dev::v0_state(master_), now, problems);
    REQUIRE(state.has_value());
    out.push_back(std::move(*state));
  }
  for (; reader.next < log_.size(); ++reader.next) read(reader, log_[reader.next], out);
  return out;
}

MesosLeader StreamedMaster::leader() const {
  return leads() ? MesosLeader{"master" + std::to_string(life_), "master:5050"} : MesosLeader{};
}

void StreamedMaster::read(Reader& reader, const std::string& json, std::vector<Observation>& out) {
  Problems problems;
  const bool was_recovering = reader.mirror.recovering();
  auto said = reader.mirror.apply_event(json, now_, problems);
  REQUIRE(said.has_value());
  if (!mesos::is_empty(*said) || was_recovering != reader.mirror.recovering()) {
    out.push_back(std::move(*said));
  }
}

void StreamedMaster::on_timer(TimePoint now) {
  now_ = now;
  while (!later_.empty() && later_.begin()->first <= now) {
    const auto act = std::move(later_.extract(later_.begin()).mapped());
    act();
    log_events();
  }
  if (!leads() || returning_.empty()) return;
  for (const std::string& agent : std::exchange(returning_, {})) {
    master_.agent_reachable(agent, wall());
  }
  log_events();
}

Observation StreamedMaster::of_agent(unsigned agent) const {
  dev::MesosAgent self;
  self.id = agents_[agent];
  self.address = self.hostname = address_of(agent);
  auto said = mesos::parse_agent_state(dev::v0_agent_state(master_, self, 0), std::nullopt);
  REQUIRE(said.has_value());
  return std::move(said->observation);
}

void StreamedMaster::add(const std::string& id, const std::string& vip, unsigned agent) {
  dev::MesosTask task;
  task.id = id;
  task.name = vip;
  task.agent_id = agents_[agent];
  const std::uint16_t number = next_port_++;
  task.ports = {number};
  task.discovery_name = vip;
  task.discovery_ports = {{number, "http", "tcp", {{"VIP_0", "/" + vip + ":80"}}}};
  task.labels = {{"HAPROXY_0_VHOST", vip + ".example.org"}};
  master_.add_task(std::move(task));
  master_.update_task(id, {.state = dev::MesosState::running, .time = wall()});
  log_events();
}

void StreamedMaster::remove(const std::string& id) {
  master_.update_task(id, {.state = dev::MesosState::killed, .time = wall()});
  log_events();
}

void StreamedMaster::set_healthy(const std::string& id, bool healthy) {
  master_.update_task(id, {.state = dev::MesosState::running,
                           .time = wall(),
                           .reason = dev::StatusReason::health_check_updated,
                           .healthy = healthy});
  log_events();
}

void StreamedMaster::fail_over(Duration pause) {
  later_.clear();  // agents that were coming back to the former one
  master_.restart(wall());
  log_.clear();
  ++life_;
  TimePoint at = now_ + pause;
  later_.emplace(at, [this] { master_.set_phase(dev::MasterPhase::leading); });
  at += Duration{rng_.below(2'000)};
  for (std::size_t i = 0; i < agents_.size(); ++i) {
    later_.emplace(at, [this, i] { master_.agent_returns(agents_[i], wall()); });
    at += Duration{rng_.below(1'000)};
    if (i == 0) later_.emplace(at, [this] { master_.subscribe_framework(wall()); });
  }
}

void StreamedMaster::lose_agent(unsigned agent) {
  if (!leads() || returning_.contains(agents_[agent])) return;
  if (!lost_.insert(agents_[agent]).second) return;
  master_.agent_unreachable(agents_[agent], wall());
  log_events();
}

void StreamedMaster::find_agent(unsigned agent) {
  if (lost_.erase(agents_[agent]) > 0) returning_.insert(agents_[agent]);
}

std::set<TaskKey> StreamedMaster::tasks() const {
  std::set<TaskKey> all;
  for (const std::string& name : names()) {
    all.insert({FrameworkId{master_.framework_id()}, TaskId{name}});
  }
  return all;
}

std::vector<std::string> StreamedMaster::names() const {
  std::vector<std::string> all;
  for (const std::string& agent : agents_) {
    for (const auto* task : master_.tasks_on(agent, false)) all.push_back(task->info.id);
  }
  return all;
}

}  // namespace muster::testing
