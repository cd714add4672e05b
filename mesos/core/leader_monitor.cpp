#include "mesos/core/leader_monitor.hpp"

#include <algorithm>
#include <utility>

namespace muster::mesos {
namespace {

/// One failed connection can be a lost packet.
constexpr int kPartitionRounds = 2;
constexpr int kLostHeartbeats = 2;
/// In probe intervals: how long a master without a stream may be unresponsive before it is
/// reported.
constexpr int kUnresponsiveIntervals = 3;

}  // namespace

// The first round is early, because it learns the URL under which the master reports itself.
LeaderMonitor::LeaderMonitor(std::string master, Duration interval, TimePoint now)
    : master_{std::move(master)},
      interval_{interval},
      last_data_{now},
      last_response_{now},
      first_round_{now + interval / 16} {}

void LeaderMonitor::record_data(TimePoint now) {
  last_data_ = last_response_ = now;
  suspect_ = false;
  if (std::exchange(unreachable_rounds_, 0) > 0) probes_work_ = false;
}

TimePoint LeaderMonitor::next_round() const {
  if (!last_round_) return first_round_;
  if (suspect_) return *last_round_ + interval_ / 2;
  const TimePoint due =
      (probes_work_ ? std::max(*last_round_, last_data_) : *last_round_) + interval_;
  const auto deadline = stream_deadline();
  return deadline && *last_round_ < *deadline ? std::min(due, *deadline) : due;
}

/// With the default interval of 4 s, this allows for one retransmitted SYN.
Duration LeaderMonitor::round_timeout() const {
  return interval_ * 3 / 8;
}

bool LeaderMonitor::is_other_master(const std::string& url) const {
  return !url.empty() && url != master_ && url != reported_leader_;
}

LeaderMonitor::Decision LeaderMonitor::evaluate(const ProbeRound& round, TimePoint now) {
  using enum Probe::Outcome;
  using enum Decision::Action;
  const Probe& probe = round.observed;
  const bool silent = last_data_ < round.started;
  const bool was_busy = std::exchange(last_outcome_, probe.outcome) == timeout;
  const bool was_partitioned = probes_work_ && unreachable_rounds_ >= kPartitionRounds;
  last_round_ = round.started;
  suspect_ = silent && probe.outcome != responded;
  unreachable_rounds_ = silent && probe.outcome == unreachable ? unreachable_rounds_ + 1 : 0;
  if (probe.outcome == responded) {
    probes_work_ = true;
    last_response_ = now;
  }

  if (!probe.leader.empty()) {
    const std::string previous = std::exchange(reported_leader_, probe.leader);
    if (!previous.empty() && previous != probe.leader) {
      return {reconnect, "the leader changed from " + previous + " to " + probe.leader};
    }
  }
  if (suspect_) {
    if (std::string leader = find_successor(round.others); !leader.empty()) {
      return {fail_over, "the master does not respond, and " + leader + " is now the leader",
              leader};
    }
  }
  const auto deadline = stream_deadline();
  if (!deadline) return {};
  // After a partition, the stream would resume only at the master's next TCP retransmission.
  if (was_partitioned && probe.outcome == responded) {
    return {reconnect, "the master was unreachable, and the event stream has not resumed"};
  }
  const bool busy = (probe.outcome == timeout || was_busy) && is_undisputed(round.others);
  if (now < *deadline || busy) return {};
  return {reconnect, "the event stream missed two heartbeats"};
}

std::string LeaderMonitor::stall_reason(TimePoint now) const {
  if (probes_work_ && unreachable_rounds_ >= kPartitionRounds) return "the master is unreachable";
  if (heartbeat_) {
    const bool overdue = now - last_data_ > *heartbeat_ + interval_ / 2;
    return overdue ? "the event stream missed a heartbeat" : "";
  }
  const Duration limit = interval_ * kUnresponsiveIntervals + poll_duration_ * 2;
  const bool unresponsive = suspect_ && last_outcome_ != Probe::Outcome::no_leader;
  return unresponsive && now - last_response_ > limit ? "the master does not respond" : "";
}

std::optional<TimePoint> LeaderMonitor::stream_deadline() const {
  if (!heartbeat_) return std::nullopt;
  return last_data_ + *heartbeat_ * kLostHeartbeats + interval_ / 4;
}

/// An unconfirmed leader may have a host name that this node cannot resolve. It counts only if it
/// is certainly not the observed master, and no master still reports the observed one.
std::string LeaderMonitor::find_successor(const std::vector<Probe>& others) const {
  std::string unconfirmed;
  bool contested = reported_leader_.empty();
  for (const Probe& probe : others) {
    if (probe.leader.empty()) continue;
    if (!is_other_master(probe.leader)) {
      contested = true;
    } else if (probe.confirmed) {
      return probe.leader;
    } else {
      unconfirmed = probe.leader;
    }
  }
  return contested ? std::string{} : unconfirmed;
}

/// Returns true if every master that responded reports the observed one as the leader. If that one
/// has been too busy to report its own URL, any URL may be its.
bool LeaderMonitor::is_undisputed(const std::vector<Probe>& others) const {
  return std::ranges::all_of(others, [this](const Probe& probe) {
    if (probe.outcome == Probe::Outcome::unreachable || probe.outcome == Probe::Outcome::timeout) {
      return true;
    }
    return !probe.leader.empty() && (reported_leader_.empty() || !is_other_master(probe.leader));
  });
}

}  // namespace muster::mesos
