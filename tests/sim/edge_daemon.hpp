#pragma once

#include <chrono>
#include <deque>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "edge/core/listeners.hpp"
#include "edge/core/scheduler.hpp"
#include "tests/sim/haproxy_service.hpp"

namespace muster::edge::sim {

/// The parts of an edge node that survive a crash of the daemon.
struct EdgeHost {
  explicit EdgeHost(std::uint64_t seed) : rng{seed} {}

  void log(const std::string& text) {
    history += std::to_string(now.time_since_epoch() / Duration{1}) + " ms: " + text + '\n';
  }

  Rng rng;
  TimePoint now{};
  Files disk;                   // the generated configuration
  FileVersions operator_files;  // edge.d, and the saved versions of its files
  TimePoint disk_full_until{};
  HaproxyService haproxy{disk, rng};
  std::size_t reloads = 0;  // that a daemon has requested
  std::string history;
};

/// Takes the place of Edge::Controller: executes the Scheduler's steps, with random delays.
class EdgeDaemon {
 public:
  explicit EdgeDaemon(EdgeHost& host) : host_{host}, haproxy_{host.haproxy} {}

  void apply(ClusterDelta delta) {
    deltas_.push_back(std::move(delta));
    wake();
  }

  void advance() {
    if (host_.now >= cluster_known_at_) scheduler_.set_knowledge(ClusterKnowledge::all);
    while (!disk_jobs_.empty() && disk_jobs_.front().first <= host_.now) {
      disk_jobs_.front().second();
      disk_jobs_.pop_front();
    }
    while (host_.now >= step_end_) {
      finish_step();
      step_ = scheduler_.next(host_.now);
      step_end_ = host_.now + start_step();
      for (const auto& [kind, text] : scheduler_.take_events()) {
        host_.log((kind == Scheduler::Event::Kind::reloaded ? "  reloaded for " : "  ") + text);
      }
    }
  }

  const HaproxyStatus& status() const { return scheduler_.status(); }
  const Proxy& proxy() const { return proxy_; }

 private:
  using Step = Scheduler::Step;

  static MainSettings settings() {
    MainSettings result;
    result.directory = "/edge";
    result.stats_socket = "stats.sock";
    result.addresses = {IpAddress{IpAddress::V4{}}};
    return result;
  }

  NodeProbes probes() {
    return {.bind = [](const IpAddress&, std::optional<Port>) { return std::nullopt; },
            .has_stats_socket = [this] { return haproxy_.has_stats_socket(); },
            .has_master_socket = [this] { return haproxy_.is_running(); },
            .consume_start_attempts = [this] { return haproxy_.consume_start_attempts(); },
            .is_quiet_hour = [] { return true; }};
  }

  Duration latency() { return host_.rng.chance(10) ? random_delay(host_.rng, 500) : Duration{0}; }
  void wake() {
    if (step_ == Step::wait) step_end_ = host_.now;
  }
  /// Queues a background job. Returns the time for which it blocks the next step.
  Duration on_disk(std::function<void()> job) {
    disk_jobs_.emplace_back(host_.now + latency(), std::move(job));
    return {};
  }
  /// Lets the step take effect after a random time, which it returns.
  Duration after_latency(std::function<void()> effect) {
    effect_ = std::move(effect);
    return latency();
  }
  void finish_step() {
    if (effect_) std::exchange(effect_, {})();
  }
  Duration on_stats_socket(std::function<void()> query) {
    return after_latency([this, query = std::move(query)] {
      using Error = Scheduler::SocketError;
      if (haproxy_.responds()) return query();
      scheduler_.record_unreachable(haproxy_.has_stats_socket() ? Error::timed_out : Error::other,
                                    host_.now);
    });
  }

  /// Returns the step's duration.
  Duration start_step() {
    switch (step_) {
      case Step::load_directory:
        return on_disk([this] { load_directory(); });
      case Step::check_settings:
        return check_settings();
      case Step::validate_sections:
        return validate_sections();
      case Step::write_files:
        stage_files();
        return write();
      case Step::repair_files:
        return write();
      case Step::save_loaded_files:
        staged_versions_.loaded = scheduler_.operator_files().loaded();
        return write();
      case Step::read_traffic:
        scheduler_.record_traffic(host_.now);
        break;
      case Step::probe_instances:
        break;  // all instances are reachable
      case Step::poll_process:
        return on_stats_socket([this] { poll_process(); });
      case Step::read_state:
        return on_stats_socket([this] { scheduler_.record_state(haproxy_.worker().found()); });
      case Step::read_version:
        return after_latency([this] { scheduler_.record_installed_version("2.6.12"); });
      case Step::find_idle_slots:
        return after_latency([this] { find_idle_slots(); });
      case Step::apply_deltas:
        for (const ClusterDelta& delta : std::exchange(deltas_, {})) apps_.apply(delta);
        break;
      case Step::review_apps:
        apps_.review_empty_apps([](const auto&, const auto&) { return ScheduledApp{}; }, true, {});
        break;
      case Step::update_process:
        return update_process();
      case Step::render_files:
        render_files();
        break;
      case Step::verify_files:
        return after_latency([this] { scheduler_.record_verification(flush()); });
      case Step::reload:
        return after_latency([this] { reload(); });
      case Step::poll_master:
        return after_latency(
            [this] { scheduler_.record_reload_counts(haproxy_.counts(), host_.now); });
      case Step::yield:
        return latency();
      case Step::wait:
        return deltas_.empty() ? scheduler_.wait_time() : Duration{0};
    }
    return {};
  }

  void load_directory() {
    testing::EmulatedHaproxy reader;
    std::set<Port> ports;
    if (!host_.disk.empty()) {
      reader.start(host_.disk);
      ports = bound_ports(host_.disk.at(std::string{kMainFile}));
    }
    staged_versions_ = host_.operator_files;
    scheduler_.record_directory(reader.state(), ports, staged_versions_.active,
                                staged_versions_.loaded);
    wake();
  }

  Duration check_settings() {
    return on_disk([this, request = scheduler_.settings_request(host_.now)] {
      Scheduler::SettingsResult result{request.generation, false, request.versions};
      result.versions.current = host_.operator_files.current;
      result.versions.haproxy_running = haproxy_.is_running();
      const FileChecks checks{
          .screen = [](const auto&, const auto&) { return std::string{}; },
          .validate =
              [](const Files& files) { return mentions(files, kInvalidNetwork) ? "invalid" : ""; }};
      if (request.must_select || result.versions != request.versions) {
        result.selection = select_versions(result.versions, request.search, checks);
      }
      scheduler_.record_settings(std::move(result), host_.now);
      wake();
    });
  }

  Duration validate_sections() {
    return on_disk([this, fragments = scheduler_.take_unvalidated()] {
      const auto validate = [](std::span<const ConfigFragment> some) {
        const auto is_invalid = [](const auto& one) { return mentions(one.text, kInvalidNetwork); };
        return std::ranges::any_of(some, is_invalid) ? "invalid" : "";
      };
      scheduler_.record_validation(fragments, find_rejected_fragments(fragments, validate));
      wake();
    });
  }

  void render_files() {
    if (proxy_.has_structural_changes() &&
        !scheduler_.accept_sections(render_sections(proxy_, apps_), host_.now)) {
      return;
    }
    scheduler_.record_rendered(proxy_.render_files(apps_), host_.now);
  }

  void stage_files() {
    FileUpdates updates = scheduler_.take_files();
    REQUIRE(!mentions(updates.texts, kInvalidNetwork));
    if (!updates.all) updates.texts.merge(staged_ ? *staged_ : Files{host_.disk});
    staged_ = std::move(updates.texts);
    staged_versions_.active = scheduler_.operator_files().written();
  }

  Duration write() {
    return on_disk([this] { scheduler_.record_write(flush(), host_.now); });
  }

  /// Like ConfigDirectory, writes all changes or none. Returns the error.
  std::string flush() {
    if (staged_ && host_.now < host_.disk_full_until) return "the disk is full";
    if (staged_) host_.disk = *std::exchange(staged_, std::nullopt);
    host_.operator_files.active = staged_versions_.active;
    host_.operator_files.loaded = staged_versions_.loaded;
    return {};
  }

  void poll_process() {
    scheduler_.record_process({haproxy_.pid(), "2.6.12", haproxy_.worker().mark()}, host_.now);
  }

  /// Half of the draining servers still have a connection.
  void find_idle_slots() {
    std::vector<StatsRow> servers;
    for (const std::string& backend : proxy_.backends_short_of_slots()) {
      for (std::size_t slot = 0; slot < proxy_.backends().at(backend).size(); ++slot) {
        StatsRow& row = servers.emplace_back();
        row.backend = backend;
        row.server = slot_name(slot);
        row.sessions = host_.rng.below(2);
      }
    }
    if (haproxy_.responds()) proxy_.release_idle_slots(servers);
  }

  Duration update_process() {
    std::vector<std::string> commands = proxy_.reconcile(apps_, false);
    if (commands.empty() || !status().responsive) return {};
    return on_stats_socket([this, commands = std::move(commands)] {
      if (!haproxy_.worker().try_execute(commands)) scheduler_.record_rejected_command("not found");
    });
  }

  void reload() {
    const auto before = haproxy_.counts();
    if (!haproxy_.reload(host_.now))
      return scheduler_.record_master_unreachable("no response", host_.now);
    host_.log("  reloading for " + status().pending_reload);
    REQUIRE(host_.now >= earliest_reload_);
    earliest_reload_ = host_.now + ReloadSchedule::kPause;
    ++host_.reloads;
    scheduler_.record_reload_started(*before, host_.now);
  }

  EdgeHost& host_;
  HaproxyService& haproxy_;
  Apps apps_{{{"external"}}};
  Proxy proxy_{settings()};
  Scheduler scheduler_{
      {settings(), "master.sock", "", "edge.d", std::chrono::seconds{5}, std::chrono::minutes{1}},
      probes(),
      apps_,
      proxy_};
  std::vector<ClusterDelta> deltas_;
  TimePoint cluster_known_at_ = host_.now + random_delay(host_.rng, 3'000);
  Step step_ = Step::wait;
  TimePoint step_end_{};
  std::function<void()> effect_;
  std::deque<std::pair<TimePoint, std::function<void()>>> disk_jobs_;  // finish in order
  std::optional<Files> staged_;                                        // not yet on disk
  FileVersions staged_versions_;
  TimePoint earliest_reload_{};
};

}  // namespace muster::edge::sim
