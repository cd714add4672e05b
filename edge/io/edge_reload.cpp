// Reloads HAProxy, tracks the result, and diagnoses an unreachable HAProxy.

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <ctime>
#include <spdlog/spdlog.h>
#include <utility>

#include "base/io/process.hpp"
#include "base/io/worker.hpp"
#include "edge/io/controller.hpp"
#include "edge/io/haproxy_client.hpp"

namespace muster::edge {
namespace {

namespace asio = boost::asio;
namespace errc = boost::system::errc;

constexpr Duration kReloadDelay{1'000};       // batches changes into one reload
constexpr Duration kMaxReloadPause{300'000};  // backoff after failed reloads
constexpr Duration kReloadTimeout{60'000};    // a large configuration loads in seconds
constexpr Duration kVersionCheckInterval{60'000};
constexpr int kOldestMinor = 6;  // 2.6 has named `defaults` with rules

/// Extracts the version from "HAProxy version 2.6.12-1 …", or returns an empty string.
std::string version_in(const std::string& text) {
  constexpr std::string_view kVersion = " version ";
  const std::size_t at = text.find(kVersion);
  if (at == std::string::npos) return {};
  const std::size_t start = at + kVersion.size();
  return text.substr(start, text.find_first_of(" \n", start) - start);
}

/// Returns true between 03:00 and 04:00 local time.
bool is_quiet_hour() {
  constexpr int kQuietHour = 3;
  const std::time_t now = std::chrono::system_clock::to_time_t(std::chrono::system_clock::now());
  std::tm parts{};
  return localtime_r(&now, &parts) != nullptr && parts.tm_hour == kQuietHour;
}

bool is_too_old(const std::string& version) {
  int major = 0;
  int minor = 0;
  if (std::sscanf(version.c_str(), "%d.%d", &major, &minor) != 2) return false;
  return major < 2 || (major == 2 && minor < kOldestMinor);
}

}  // namespace

asio::awaitable<void> Edge::Controller::report_unreachable(ErrorCode error) {
  const bool was_up = std::exchange(status_.responsive, false);
  up_.Set(0);
  if (reload_ && has_no_listener(options_.settings.stats_socket) &&
      has_no_listener(options_.master_socket)) {
    end_reload("HAProxy exited during a reload");
    record_failure(false);
  }
  if (reload_ && Clock::now() - reload_->since < kReloadTimeout) co_return;
  if (error == errc::timed_out) {
    status_.error =
        "HAProxy is unresponsive: timed out on its stats socket " + options_.settings.stats_socket;
  } else if (error == errc::permission_denied) {
    status_.error = "muster has no permission to open the HAProxy stats socket " +
                    options_.settings.stats_socket;
  } else if (was_up || Clock::now() >= next_version_check_) {
    next_version_check_ = Clock::now() + kVersionCheckInterval;
    auto working = on_worker<std::string>(worker_, [] {
      const auto program =
          run_program({"haproxy", "-v"}, {.timeout = kSocketTimeout, .capture_stderr = true});
      return program ? version_in(program->text) : std::string{};
    });
    const std::string version = co_await std::move(working);
    if (version.empty()) {
      status_.error = "HAProxy is not installed";
    } else if (is_too_old(version)) {
      status_.error = "HAProxy " + version + " is too old; install 2.6 or later";
    } else {
      status_.error = "HAProxy is not running";
      if (!reload_) revalidate();  // a change on the node may have made the files invalid
    }
  }
  if (was_up) spdlog::warn("edge: {}", status_.error);
}

asio::awaitable<void> Edge::Controller::reload_if_due() {
  if (reload_ || proxy_.needs_reconcile()) co_return;
  if (!loaded_items_current_ && runs_written_config()) record_loaded_config();
  const TimePoint now = Clock::now();
  status_.pending_reload = proxy_.reload_reason(status_.config_digest);
  if (status_.pending_reload.empty() && search_.needs_confirmation())
    status_.pending_reload = "settings";
  continue_search();
  if (status_.pending_reload.empty() && proxy_.short_of_spares() && is_quiet_hour()) {
    status_.pending_reload = "spares";
  }
  if (status_.pending_reload.empty()) {
    reload_wanted_since_ = {};
    co_return;
  }
  if (reload_wanted_since_ == TimePoint{}) {
    reload_wanted_since_ = now;
    if (!proxy_.backends_waiting_for_slots().empty()) co_await find_idle_slots();
  }
  if (now - reload_wanted_since_ < kReloadDelay || now < next_reload_ ||
      files_as_of_ < reload_wanted_since_ || writing_ || failure_ || !status_.disk_error.empty()) {
    co_return;
  }
  // A reload from incomplete files would succeed, and drop apps.
  auto repair = [directory = directory_] { return directory->repair(); };
  auto repairing = on_worker<Result<void>>(disk_, std::move(repair));
  if (const auto repaired = co_await std::move(repairing); !repaired) {
    status_.disk_error = repaired.error().message();
    co_return;
  }
  co_await start_reload();
}

asio::awaitable<void> Edge::Controller::start_reload() {
  const TimePoint now = Clock::now();
  struct ReloadRequest {
    ReloadCounts before;
    ErrorCode error;
  };
  auto work = [socket = options_.master_socket] {
    const auto before = query_socket(socket, "show proc");
    if (!before) return ReloadRequest{{}, before.error()};
    const auto response = query_socket(socket, "reload");
    // Since 2.7, the response arrives only after the configuration is loaded, which can be slow.
    const bool started = response || response.error() == errc::timed_out;
    return ReloadRequest{parse_reload_counts(*before).value_or(ReloadCounts{}),
                         started ? ErrorCode{} : response.error()};
  };
  auto working = on_worker<ReloadRequest>(worker_, std::move(work));
  const auto request = co_await std::move(working);
  if (request.error && request.error != errc::connection_reset) {
    co_return end_reload("cannot reach the HAProxy master process at " + options_.master_socket +
                         ": " + request.error.message());
  }
  reload_ = Reload{status_.pending_reload, status_.pid, request.before.failed, now};
  next_poll_ = {};
}

/// A reload has finished when a new process responds or the master counts a failure.
asio::awaitable<void> Edge::Controller::follow_reload() {
  if (!reload_) co_return;
  if (status_.pid != reload_->pid) {
    spdlog::info("edge: reloaded HAProxy (reason: {}), pid {}", reload_->reason, status_.pid);
    reloads_.Add({{"reason", reload_->reason}}).Increment();
    end_reload({});
    if (runs_written_config()) record_loaded_config();
    batch_loaded_ = true;
    if (search_.record_success()) apply_search_state();
    co_return;
  }
  auto work = [socket = options_.master_socket] { return query_socket(socket, "show proc"); };
  auto working = on_worker<Result<std::string>>(worker_, std::move(work));
  const auto response = co_await std::move(working);
  const auto reloads = response ? parse_reload_counts(*response) : std::nullopt;
  if (reloads && reloads->failed > reload_->failed) {
    record_failure(false);
    end_reload(
        "HAProxy rejected the new configuration and continues with the previous one; see "
        "`journalctl -u muster-edge` for details");
  } else if (Clock::now() - reload_->since > kReloadTimeout) {
    end_reload("HAProxy did not load the new configuration within one minute");
  }
}

void Edge::Controller::end_reload(std::string error) {
  reload_.reset();
  reload_wanted_since_ = {};
  status_.last_reload = Clock::now();
  reload_pause_ = error.empty() ? kReloadPause : std::min(reload_pause_ * 2, kMaxReloadPause);
  next_reload_ = Clock::now() + reload_pause_;
  if (!error.empty() && error != status_.error) spdlog::error("edge: {}", error);
  status_.error = std::move(error);
}

}  // namespace muster::edge
