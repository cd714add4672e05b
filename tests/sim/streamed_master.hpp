#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/rng.hpp"
#include "dev/mesos/master_state.hpp"
#include "mesos/core/master_state.hpp"
#include "tests/sim/whole.hpp"

namespace muster::testing {

/// An emulated master that is heard as a real one is: a snapshot when somebody subscribes, then
/// only events, in JSON, read by mesos/core. What it does not know it does not say: after a
/// failover it learns of tasks as their agents come back, and of those that ended meanwhile never.
class StreamedMaster final : public Feed {
 public:
  /// `polled`: /state is read again and again instead.
  StreamedMaster(unsigned agents, std::uint64_t seed, bool polled, TimePoint now);

  std::vector<Observation> hear(std::size_t node, bool anew, TimePoint now) override;
  MesosLeader leader() const override;
  /// To be called often: agents come back by and by.
  void on_timer(TimePoint now);
  bool leads() const noexcept { return master_.phase() == dev::MasterPhase::leading; }

  /// What the agent says of itself, which knows all of it whatever becomes of the master.
  Observation of_agent(unsigned agent) const;

  void add(const std::string& id, const std::string& vip, unsigned agent);
  void remove(const std::string& id);
  void set_healthy(const std::string& id, bool healthy);
  /// Another leads, after `pause`, and knows none of the tasks until their agents come back.
  void fail_over(Duration pause);
  void lose_agent(unsigned agent);
  /// As soon as somebody leads.
  void find_agent(unsigned agent);

  /// What runs, whoever knows of it.
  std::set<TaskKey> tasks() const;
  std::vector<std::string> names() const;

 private:
  struct Reader {
    mesos::MasterState mirror;
    std::uint64_t life = 0;
    std::size_t next = 0;  // in log_
    TimePoint heartbeat{};
  };
  dev::WallTime wall() const;
  void log_events();
  void read(Reader&, const std::string& json, std::vector<Observation>& out);

  Rng rng_;
  bool polled_;
  std::uint16_t next_port_ = 31'000;
  TimePoint now_;
  dev::Master master_;
  std::vector<std::string> agents_;
  std::uint64_t life_ = 1;        // of the master's process
  std::vector<std::string> log_;  // all events of this life
  std::map<std::size_t, Reader> readers_;
  std::multimap<TimePoint, std::function<void()>> later_;
  std::set<std::string> lost_;
  std::set<std::string> returning_;
};

}  // namespace muster::testing
