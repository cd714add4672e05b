#pragma once

#include <map>
#include <optional>
#include <string_view>

#include "base/endpoint.hpp"
#include "base/marathon_news.hpp"
#include "base/time.hpp"

// The rules for a discovered Marathon, whose URL comes from its framework's `webui_url` instead of
// the configuration. The framework chooses that URL, and the operator has not opted in.
namespace muster::marathon {

/// Returns true if a discovered server may be contacted at this address. Link-local and loopback
/// addresses lead to services that only this host should reach. Loopback is allowed if the Mesos
/// master runs on this host, because Marathon may then run here too.
bool is_allowed_address(const IpAddress& address, bool is_master_local);

/// Converts a failing task to a last resort, so that an app keeps its traffic if Marathon cannot
/// reach any of its tasks. Other results are unchanged.
CheckedTask to_last_resort(CheckedTask task);
/// Reverses to_last_resort().
CheckedTask from_last_resort(CheckedTask task);
/// Returns the cause if the task fails a check, also after to_last_resort().
std::optional<std::string_view> failure_cause(const CheckedTask& task);
/// Returns true if the task fails a check after its grace period, also after to_last_resort().
bool fails_after_grace_period(const CheckedTask& task);

/// Decides when this node withdraws the results that it has published for a discovered Marathon.
class ResultExpiry {
 public:
  /// Covers a restart of Marathon. After that, a task that has recovered must not stay excluded.
  static constexpr Duration kMaxSilence{60'000};
  /// The time that another node has to take over, once this node stops following the Marathon.
  static constexpr Duration kHandover{10'000};

  /// Call this periodically for each Marathon whose results this node publishes. `last_contact` is
  /// unset if this node no longer follows the Marathon. It may go back after a change of the URL.
  bool is_expired(const FrameworkId& framework, std::optional<TimePoint> last_contact,
                  TimePoint now);
  /// Call this when the results have been withdrawn or taken over.
  void forget(const FrameworkId& framework) { deadlines_.erase(framework); }

 private:
  std::map<FrameworkId, TimePoint> deadlines_;
};

}  // namespace muster::marathon
