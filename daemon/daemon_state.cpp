#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <future>
#include <spdlog/spdlog.h>
#include <utility>

#include <boost/asio/post.hpp>

#include "base/io/bulk.hpp"
#include "base/io/cluster_parts.hpp"
#include "base/io/state_file.hpp"
#include "daemon/daemon_impl.hpp"
#include "daemon/dns/zone_cache.hpp"
#include "lb/io/driver_choice.hpp"

namespace muster::daemon {
namespace {

constexpr Duration kLastSave{5'000};       // how long the end waits for a disk that does not answer
constexpr Duration kIdleTimer{3'600'000};  // how long the cluster timer sleeps with nothing due
constexpr Duration kLookAtAgent{5'000};
constexpr Duration kAgentSilence{30'000};   // longer than an agent takes to start anew
constexpr Duration kStart{1000};            // by then names are made of the state that was on disk
constexpr Duration kFirstState{60'000};     // by then it is complete, or will not be for long
constexpr Duration kLookWhetherServed{10};  // while names wait for the kernel
constexpr Duration kLookWhetherBuilt{100};
// Tasks: large pages leave some 25 MB behind, which is little beside what so many take.
constexpr std::size_t kVeryMany = 250'000;
constexpr std::size_t kMaxStateFile = std::size_t{1} << 30;
// The control thread must not stall: some 3 ms of work, and some 2 ms of taking references.
constexpr std::size_t kSliceRecords = 125;
constexpr std::size_t kFirstSlice = 1'000;  // while nothing is served yet
constexpr std::size_t kSliceTasks = 2'000;

// Between two answers a slow master is left alone for longer than a silent one is believed. One
// that shows no tasks says nothing of them, however often.
void hear(cluster::Cluster& cluster, const mesos::Observer* observer) {
  if (observer == nullptr || observer->status().blind) return;
  const mesos::Observer::Status& status = observer->status();
  cluster.hear_master(status.state == "polling" ? Clock::now() : status.last_event);
}

std::string this_build() {
  return std::string{kVersion} + kRevision;
}

}  // namespace

/// Before anything else is read: with a large state that takes long. After a reboot the kernel
/// lacks the VIPs that names lead to, and they wait for it.
void Daemon::Impl::serve_kept_names() {
  if (dns_ == nullptr || config_.state.directory.empty()) return;
  if (balancer_ != nullptr && lb::present() == 0) return;
  auto kept = take_names(config_.state.directory / "state", this_build());
  if (!kept) return;
  const bool serves = dns_->serve_kept(std::move(kept->file), kept->state);
  spdlog::debug("dns: the saved records {}",
                serves ? "are served while the state loads" : "are unusable and will be rebuilt");
}

std::optional<ClusterDelta> Daemon::Impl::restore() {
  if (config_.state.directory.empty()) return {};
  const auto path = config_.state.directory / "state";
  const auto bytes = read_file(path, kMaxStateFile);
  if (!bytes) {
    if (bytes.error() != boost::system::errc::no_such_file_or_directory) {
      spdlog::warn("state: cannot read {}: {}; starting without it", path.string(),
                   bytes.error().message());
    }
    return {};
  }
  large_pages_.emplace();
  // Names take longest: they are made on another thread, part by part.
  const auto parts = std::make_shared<ClusterParts>();
  if (dns_ != nullptr) dns_->begin(parts);
  auto delta = cluster_.restore(*bytes, Clock::now(), std::chrono::system_clock::now(),
                                [&parts](const ClusterDelta& part) { parts->add(part); });
  parts->end();
  if (!delta) {
    spdlog::warn("state: {} is corrupt or from an incompatible version; starting without it",
                 path.string());
    return {};
  }
  spdlog::info("state: restored {} tasks from {}; serving them until a Mesos master responds",
               delta->tasks.size(), path.string());
  return std::move(*delta);
}

// A large observation is worked off in slices, with everything else on this thread in between.
void Daemon::Impl::observe(Observation observation) {
  if (mesh_ != nullptr && !mesh_->admit(observation)) return;
  hear(cluster_, observer_.get());
  const TimePoint now = Clock::now();
  const auto wall = std::chrono::system_clock::now();
  if (observation.snapshot) {
    if (!complete_ && observation.tasks.size() >= kVeryMany) tasks_.spawn(with_large_pages());
    external_.add_to(observation, cluster_.view(), now);
    auto snapshot = std::make_shared<Observation>(std::move(observation));
    deliver(cluster_.begin(snapshot, now, wall));
    in_work_ = std::move(snapshot);
  } else {
    deliver(cluster_.observe(std::move(observation), now, wall));
  }
  if (cluster_.busy() && !working_) work_on();
}

// What an agent runs is little: no slices.
void Daemon::Impl::observe_agent_state(const Observation& observation) {
  deliver(cluster_.observe_agent(observation, Clock::now(), std::chrono::system_clock::now()));
  if (cluster_.busy() && !working_) work_on();
}

// What runs here is the master's to tell while the agent does not answer this node.
asio::awaitable<void> Daemon::Impl::watch_agent() {
  asio::steady_timer timer{context_};
  for (;;) {
    timer.expires_after(kLookAtAgent);
    const auto [error] = co_await timer.async_wait(kToken);
    if (error) co_return;
    const auto& status = agent_->status();
    const TimePoint now = Clock::now();
    const TimePoint last = std::max(status.last_answer, started_);
    const bool silent = status.state != "polling" && now - last > kAgentSilence;
    if (silent) deliver(cluster_.agent_silent(now));
    if (mesh_ != nullptr) mesh_->tell_agent_silent(silent);
  }
}

void Daemon::Impl::work_on() {
  deliver(cluster_.advance(complete_ ? kSliceRecords : kFirstSlice, Clock::now(),
                           std::chrono::system_clock::now()));
  working_ = cluster_.busy();
  if (working_) {
    post_bulk(context_.get_executor(), [this] { work_on(); });
  } else {
    // Freeing a large one takes as long as several slices: not here.
    asio::post(workers_, [freed = std::move(in_work_)]() mutable { freed.reset(); });
  }
}

// All that a delta is for but names and the kernel. Whether there is anything in it for these.
bool Daemon::Impl::note(const ClusterDelta& delta) {
  report_problems();
  if (mesh_ != nullptr) mesh_->flush();
  if (observer_ != nullptr && cluster_.take_wants_snapshot(Clock::now())) observer_->restart();
  speaking_.Set(static_cast<double>(cluster_.view().speakers().size()));
  held_own_.Set(static_cast<double>(cluster_.status(Clock::now()).own_held));
  cluster_timer_.cancel();  // what is due next may have moved
  if (delta.empty() && delta.complete == complete_) return false;
  complete_ = delta.complete;
  ++deltas_;
  external_.note(delta);
  address_guard_.note(delta);
  edge_names_.apply(delta);
  resets_.note(delta);
  changes_.note(delta, std::chrono::system_clock::now(), cluster_.view().unseen());
  unserved_.note(delta, Clock::now());
  // What is on the disk is worth more than part of a first state.
  const bool part = !delta.complete && Clock::now() - started_ < kFirstState;
  if (saver_ != nullptr && !part) saver_->changed();
  return true;
}

// A client must not be given an address that the kernel does not serve: names that go are withdrawn
// first, then the kernel follows, and only then are new names published.
void Daemon::Impl::deliver(const ClusterDelta& delta) {
  if (const auto held = marathons_->hold_new_tasks(delta)) return deliver(*held);
  if (!note(delta)) return;
  ClusterDelta rest = delta;
  ClusterDelta withdrawn;
  withdrawn.complete = delta.complete;
  std::erase_if(rest.vips, [&](const Change<VipAllocation>& change) {
    if (change.after != nullptr) return false;
    withdrawn.vips.push_back(change);
    return true;
  });
  if (!withdrawn.vips.empty()) {
    names_.flush();
    if (dns_ != nullptr) dns_->apply(withdrawn);
  }
  if (balances_) balancer_->apply(delta);
  if (edge_ != nullptr) edge_->apply(delta);
  names_.add(std::move(rest), Clock::now());
  if (names_.waits()) names_timer_.cancel();
}

asio::awaitable<void> Daemon::Impl::watch_names() {
  for (;;) {
    names_timer_.expires_after(names_.waits() ? kLookWhetherServed : kIdleTimer);
    (void)co_await names_timer_.async_wait(kToken);
    const auto state = co_await asio::this_coro::cancellation_state;
    if (state.cancelled() != asio::cancellation_type::none) co_return;
    names_.look(Clock::now());
  }
}

void Daemon::Impl::report_problems() {
  for (const Problem& problem : cluster_.take_problems()) {
    problems_.Add({{"kind", problem.kind}}).Increment();
    log_once_.warn(problem.where + ": " + problem.what);
  }
}

asio::awaitable<void> Daemon::Impl::watch_cluster_timer() {
  for (;;) {
    const auto due = cluster_.next_deadline();
    cluster_timer_.expires_at(due ? *due : Clock::now() + kIdleTimer);
    const auto [error] = co_await cluster_timer_.async_wait(kToken);
    const auto state = co_await asio::this_coro::cancellation_state;
    if (state.cancelled() != asio::cancellation_type::none) co_return;
    hear(cluster_, observer_.get());
    if (error) continue;
    deliver(cluster_.on_timer(Clock::now(), std::chrono::system_clock::now()));
  }
}

asio::awaitable<void> Daemon::Impl::end_start() {
  asio::steady_timer timer{context_, kStart};
  co_await timer.async_wait(kToken);
  large_pages_.reset();
}

// Until the first state that is in work has become records and names: docs/adr/001.
asio::awaitable<void> Daemon::Impl::with_large_pages() {
  const LargePages pages;
  asio::steady_timer timer{context_};
  do {
    timer.expires_after(kLookWhetherBuilt);
    const auto [error] = co_await timer.async_wait(kToken);
    if (error) co_return;
  } while (working_ || !has_names());
}

/// DNS has a large state seconds after the cluster. A save before that would lack the names, and in
/// a quiet cluster no other follows.
bool Daemon::Impl::has_names() const {
  return dns_ == nullptr || !complete_ || dns_->snapshot()->complete();
}

Saver::Save Daemon::Impl::begin_save() {
  struct Job {
    cluster::SaveJob state{};
    NamesToKeep names{};
  };
  auto job = std::make_shared<Job>();
  return {[this, job] {
            if (!job->state.collect(cluster_, kSliceTasks)) return false;
            const auto names = dns_ == nullptr ? nullptr : dns_->snapshot();
            if (names != nullptr && names->complete()) {
              job->names = {names, dns_->hash_of_options()};
            }
            return true;
          },
          [path = config_.state.directory / "state", job]() -> Result<std::size_t> {
            const auto octets = job->state.write();
            if (const auto done = replace_file(path, octets); !done) return done.error();
            const auto names = keep_names(path, octets, job->names, this_build());
            return octets.size() + (names ? *names : 0);
          }};
}

// All else has ended: a thread that a dead disk holds would keep the process, and nothing but it.
void Daemon::Impl::finish_saving(int status) {
  const auto written = std::async(std::launch::async, [this] { disk_.join(); });
  if (written.wait_for(kLastSave) == std::future_status::ready) return;
  spdlog::error("state: the disk write timed out; exiting without saving the latest changes");
  std::_Exit(status);
}

}  // namespace muster::daemon
