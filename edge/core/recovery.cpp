#include "edge/core/recovery.hpp"

#include <algorithm>
#include <utility>

namespace muster::edge {
namespace {

/// These files contain access rules, so they are withheld only as a last resort.
bool is_rule_file(const ConfigItem& item) {
  return item.kind == ConfigItem::Kind::file && (item.name == "http.cfg" || item.name == "tcp.cfg");
}

}  // namespace

void Recovery::record_written(ConfigItems items) {
  written_ = std::move(items);
  loaded_current_ = false;
}

void Recovery::record_loaded(const ItemTest& is_running) {
  loaded_current_ = true;
  loaded_ = written_;
  std::erase_if(*loaded_, [&is_running](const ConfigItem& item) {
    return item.kind == ConfigItem::Kind::section && !is_running(item);
  });
}

void Recovery::record_exclusion() noexcept {
  if (failure_) failure_->explained = true;
}

void Recovery::record_changed_files(bool has_new_text) {
  if (search_.retry_app_culprits() || has_new_text) batch_loaded_ = false;
  record_exclusion();
}

bool Recovery::record_successful_reload() {
  const bool changed = search_.record_success();
  batch_loaded_ = !changed;
  return changed;
}

bool Recovery::watch_start(const StartObservation& observation, TimePoint now) {
  if (observation.running) {
    start_seen_.reset();
    failed_starts_ = 0;
    return false;
  }
  if (!start_seen_) {
    if (observation.attempted && !failure_) start_seen_ = now;
    return false;
  }
  const auto backends = static_cast<Duration::rep>(observation.backends);
  if (now - *start_seen_ <= kStartTimeout + kStartTimeoutPerBackend * backends) return false;
  start_seen_.reset();
  ++failed_starts_;
  failure_ = Failure{.at_start = true};
  return true;
}

ConfigItems Recovery::untested_items(bool at_start, const ItemTest& is_running) const {
  const auto was_loaded = [&](const ConfigItem& item) {
    if (at_start && failed_starts_ >= kMaxFailedStarts) return false;
    if (item.kind == ConfigItem::Kind::file) return is_running(item);
    if (loaded_) return loaded_->contains(item);
    return !at_start && is_running(item);  // the running process predates this daemon
  };
  ConfigItems items = written_;
  std::erase_if(items, was_loaded);
  if (at_start || !std::ranges::all_of(items, is_rule_file)) std::erase_if(items, is_rule_file);
  return items;
}

Recovery::Resolution Recovery::resolve(const ItemTest& is_running) {
  const Failure failure = *std::exchange(failure_, std::nullopt);
  if (failure.explained) return {.retry = true};
  const ConfigItems untested = untested_items(failure.at_start, is_running);
  if (failure.at_start) {
    search_.withhold(untested);
  } else {
    search_.record_failure(untested);
  }
  if (untested.empty()) return {};
  batch_loaded_ = false;
  return {.retry = true, .withheld = untested.size()};
}

bool Recovery::release_next(bool settled) {
  if (failure_ || !(settled || batch_loaded_) || !search_.release_next()) return false;
  batch_loaded_ = false;
  return true;
}

}  // namespace muster::edge
