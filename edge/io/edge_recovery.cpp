// Recovers from a failed reload or start. Validation runs again first, because the node may have
// changed. If that finds no cause, the files return to the last known good configuration, and
// CulpritSearch tries the untested items in batches.

#include <algorithm>
#include <spdlog/spdlog.h>
#include <utility>

#include "edge/io/controller.hpp"
#include "edge/io/haproxy_client.hpp"

namespace muster::edge {
namespace {

constexpr Duration kStartTimeout{5'000};
constexpr Duration kStartTimeoutPerBackend{2};  // several times HAProxy's CPU time for one
/// After this many failed starts, even the items that HAProxy has loaded before are suspects.
constexpr unsigned kMaxFailedStarts = 3;

/// These files contain access rules, so they are withheld only as a last resort.
bool is_rule_file(const ConfigItem& item) {
  return item.kind == ConfigItem::Kind::file && (item.name == "http.cfg" || item.name == "tcp.cfg");
}

}  // namespace

void Edge::Controller::revalidate() {
  valid_sections_.clear();
  invalidate_settings();
  proxy_.mark_all_dirty();
}

void Edge::Controller::record_failure(bool at_start) {
  failure_ = Failure{at_start, exclusions_};
  if (!at_start) configured_ports_ = loaded_ports_;  // probe the new ports again
  revalidate();
}

void Edge::Controller::watch_starts() {
  const bool attempted = start_watch_.consume_attempts();
  const TimePoint now = Clock::now();
  if (status_.responsive || !has_no_listener(options_.settings.stats_socket)) {
    start_seen_ = {};
    failed_starts_ = 0;
  } else if (start_seen_ == TimePoint{}) {
    if (attempted && !failure_ && !proxy_.has_structural_changes()) start_seen_ = now;
  } else if (now - start_seen_ >
             kStartTimeout + kStartTimeoutPerBackend * std::ssize(proxy_.backends())) {
    start_seen_ = {};
    ++failed_starts_;
    log_once_.warn("edge: HAProxy does not start; checking its configuration");
    record_failure(true);
  }
}

bool Edge::Controller::runs_written_config() const {
  return !status_.config_digest.empty() && status_.config_digest == proxy_.config_digest() &&
         !writing_;
}

/// Records the written files, which HAProxy now runs, as the last known good configuration.
void Edge::Controller::record_loaded_config() {
  loaded_items_current_ = true;
  loaded_ports_ = configured_ports_;
  loaded_items_ = written_items_;
  std::erase_if(*loaded_items_, [this](const ConfigItem& item) {
    return item.kind == ConfigItem::Kind::section && !proxy_.backends().contains(item.name);
  });
  if (additions_.loaded == written_additions_) return;
  additions_.loaded = written_additions_;
  run_on_directory([files = additions_.loaded](ConfigDirectory& directory) {
    return directory.save_loaded_additions(files);
  });
}

ConfigItems Edge::Controller::untested_items(bool at_start) const {
  const auto was_loaded = [&](const ConfigItem& item) {
    if (at_start && failed_starts_ >= kMaxFailedStarts) return false;
    if (item.kind == ConfigItem::Kind::file) {
      const auto loaded = additions_.loaded.find(item.name);
      return loaded != additions_.loaded.end() && digest(loaded->second) == item.version;
    }
    if (loaded_items_) return loaded_items_->contains(item);
    if (at_start) return false;
    // The running process predates this daemon.
    if (item.kind == ConfigItem::Kind::port) return loaded_ports_.contains(*Port::parse(item.name));
    return proxy_.backends().contains(item.name);
  };
  ConfigItems items = written_items_;
  std::erase_if(items, was_loaded);
  if (at_start || !std::ranges::all_of(items, is_rule_file)) std::erase_if(items, is_rule_file);
  return items;
}

/// Runs after the validation that follows a failure.
void Edge::Controller::resolve_failure() {
  const Failure failure = *std::exchange(failure_, std::nullopt);
  if (failure.exclusions == exclusions_) {
    const ConfigItems untested = untested_items(failure.at_start);
    if (failure.at_start) {
      search_.withhold(untested);
    } else {
      search_.record_failure(untested);
    }
    if (untested.empty()) return;  // nothing to exclude, so keep backing off
    spdlog::warn("edge: restoring the last known good configuration without {} untested items",
                 untested.size());
    apply_search_state();
  }
  if (status_.responsive) status_.error.clear();
  reload_pause_ = kReloadPause;
  next_reload_ = std::min(next_reload_, Clock::now() + kReloadPause);
}

/// Releases the next batch just before a reload is possible, which keeps untested items on disk for
/// as short a time as possible.
void Edge::Controller::continue_search() {
  if (failure_ || Clock::now() < next_reload_) return;
  const bool settled = status_.pending_reload.empty() && !settings_stale_ && !writing_ &&
                       !proxy_.has_structural_changes();
  if ((settled || batch_loaded_) && search_.release_next()) apply_search_state();
}

/// Makes validation apply the search's current exclusions.
void Edge::Controller::apply_search_state() {
  batch_loaded_ = false;
  reload_wanted_since_ = {};
  invalidate_settings();
  proxy_.retry_excluded();
}

}  // namespace muster::edge
