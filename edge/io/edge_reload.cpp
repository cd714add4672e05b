// When HAProxy has to be started anew, what comes of it, and why it says nothing.

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <ctime>
#include <spdlog/spdlog.h>
#include <utility>

#include "base/io/worker.hpp"
#include "edge/io/ask.hpp"
#include "edge/io/edge.hpp"

namespace muster::edge {
namespace {

namespace asio = boost::asio;
namespace errc = boost::system::errc;

constexpr Duration kCollect{1'000};         // what else comes goes into the same reload
constexpr Duration kLongestPause{300'000};  // between reloads that are refused
constexpr Duration kReloadLimit{60'000};    // a large configuration takes a second to read
constexpr Duration kAskForVersion{60'000};
constexpr int kOldestMinor = 6;  // of HAProxy 2: `defaults` with rules, and names for them

/// "HAProxy version 2.6.12-1+deb12u4 2026/10/17 …"; empty: not known.
std::string version_in(const std::string& text) {
  constexpr std::string_view kVersion = " version ";
  const std::size_t at = text.find(kVersion);
  if (at == std::string::npos) return {};
  const std::size_t start = at + kVersion.size();
  return text.substr(start, text.find_first_of(" \n", start) - start);
}

/// Few are awake, wherever this node is.
bool is_quiet() {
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

asio::awaitable<void> Edge::explain_silence(ErrorCode error) {
  const bool was_up = std::exchange(status_.answers, false);
  up_.Set(0);
  if (reload_ != nullptr && Clock::now() - reload_->since < kReloadLimit) co_return;
  if (error == errc::timed_out) {
    status_.error =
        "HAProxy is unresponsive: timed out on its stats socket " + options_.settings.stats_socket;
  } else if (error == errc::permission_denied) {
    status_.error = "muster has no permission to open the HAProxy stats socket " +
                    options_.settings.stats_socket;
  } else if (was_up || Clock::now() >= next_version_) {
    next_version_ = Clock::now() + kAskForVersion;
    auto working = on_worker<ProgramResult>(sockets_, [] {
      return run_program({"haproxy", "-v"}, kPatience);
    });
    const auto program = co_await std::move(working);
    const std::string version = version_in(program.output);
    if (version.empty()) {
      status_.error = "HAProxy is not installed";
    } else if (is_too_old(version)) {
      status_.error = "HAProxy " + version + " is too old; install 2.6 or later";
    } else {
      status_.error = "HAProxy is not running";
      suspects_ = true;  // it may be the files that keep it from starting
    }
  }
  if (was_up) spdlog::warn("edge: {}", status_.error);
}

asio::awaitable<void> Edge::reload_if_due() {
  if (reload_ != nullptr || searching_) co_return;
  const TimePoint now = Clock::now();
  status_.wants_reload = proxy_.reload_reason(status_.mark);
  if (status_.wants_reload.empty() && proxy_.short_of_spares() && is_quiet()) {
    status_.wants_reload = "spares";
  }
  if (status_.wants_reload.empty()) {
    wanted_since_ = {};
    co_return;
  }
  if (wanted_since_ == TimePoint{}) {
    wanted_since_ = now;
    if (!proxy_.crowded().empty()) co_await find_idle();
  }
  if (now - wanted_since_ < kCollect || now < next_reload_ || writing_ || !written_all_) co_return;
  struct Begun {
    Reloads before;
    ErrorCode error;
  };
  auto work = [socket = options_.master_socket] {
    const auto before = ask(socket, "show proc");
    if (!before) return Begun{{}, before.error()};
    const auto told = ask(socket, "reload");
    // Since 2.7 it answers once it has read the new configuration, and that may take long.
    const bool begins = told || told.error() == errc::timed_out;
    return Begun{read_reloads(*before).value_or(Reloads{}), begins ? ErrorCode{} : told.error()};
  };
  auto working = on_worker<Begun>(sockets_, std::move(work));
  const auto begun = co_await std::move(working);
  if (begun.error && begun.error != errc::connection_reset) {
    co_return end_reload("cannot reach the HAProxy master process at " + options_.master_socket +
                         ": " + begun.error.message());
  }
  reload_ =
      std::make_unique<Reload>(Reload{status_.wants_reload, status_.pid, begun.before.failed, now});
  next_look_ = {};
}

/// A new process answers, or the master has counted a failure. Until then the old one serves.
asio::awaitable<void> Edge::follow_reload() {
  if (status_.pid != reload_->pid) {
    spdlog::info("edge: reloaded HAProxy (reason: {}), pid {}", reload_->reason, status_.pid);
    reloads_.Add({{"reason", reload_->reason}}).Increment();
    co_return end_reload({});
  }
  auto work = [socket = options_.master_socket] { return ask(socket, "show proc"); };
  auto working = on_worker<Result<std::string>>(sockets_, std::move(work));
  const auto answer = co_await std::move(working);
  const auto reloads = answer ? read_reloads(*answer) : std::nullopt;
  if (reloads && reloads->failed > reload_->failed) {
    suspects_ = true;
    end_reload(
        "HAProxy rejected the new configuration and continues with the previous one; run `haproxy "
        "-c` on its configuration files for details");
  } else if (Clock::now() - reload_->since > kReloadLimit) {
    end_reload("HAProxy did not load the new configuration within one minute");
  }
}

void Edge::end_reload(std::string error) {
  reload_.reset();
  wanted_since_ = {};
  status_.last_reload = Clock::now();
  reload_pause_ = error.empty() ? kReloadPause : std::min(reload_pause_ * 2, kLongestPause);
  next_reload_ = Clock::now() + reload_pause_;
  if (!error.empty() && error != status_.error) spdlog::error("edge: {}", error);
  status_.error = std::move(error);
}

}  // namespace muster::edge
