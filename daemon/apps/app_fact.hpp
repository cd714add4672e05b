#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "api/diagnosis.hpp"
#include "base/time.hpp"
#include "daemon/apps/findings.hpp"

namespace muster::daemon {

/// Nodes exchange these values, so never renumber them.
enum class FactKind : std::uint8_t {
  task_failures = 0,  // tasks have crashed, or could not be launched
  marathon = 1,       // Marathon explains why tasks are missing
  refused = 2,        // a VIP without backends has refused connections
  backends = 3,       // all backends of a VIP fail the node's connections
  route = 4,          // requests through the ingress have failed
  unserved = 5,       // the node does not serve a route, a label or a container of the app
  not_queued = 6,     // a deployment has not reached the app, so Marathon launches no task yet
};

struct FactTraits {
  std::string_view name;
  Duration delay;     // a fact is reported when its failures span this time
  Duration lifetime;  // after the last failure or sample
  bool is_shared;     // all nodes receive the fact without a request
  bool is_condition;  // the fact counts no failures, so `last` is only its latest sample
};
const FactTraits& traits_of(FactKind kind);

/// One node's observation of an app, which the cluster state does not show.
struct AppFact {
  std::string app;
  FactKind kind = FactKind::task_failures;
  std::string node = {};
  std::string caller = {};  // an app ID or an address; empty for the node's own processes
  std::string target = {};  // a VIP, a route, a label or a task
  std::string detail = {};  // only for display
  std::uint64_t failed = 0;
  std::uint64_t total = 0;
  Reason reason = Reason::ok;  // of `backends` and `unserved`
  bool is_partial = false;     // of `route` and `unserved`: some clients still succeed
  TimePoint first = {};
  TimePoint last = {};
  std::string next_step = {};  // of `container_closed`

  bool has_port_target() const { return target.starts_with(':'); }  // a service port
  bool counts_clients() const { return kind == FactKind::refused || kind == FactKind::route; }
};
using AppFactList = std::vector<AppFact>;

/// A failure has the time of its sample, which is up to this much later.
inline constexpr std::chrono::seconds kSampleLag{7};
/// Fewer failures of clients are isolated errors.
inline constexpr std::uint64_t kMinClientFailures = 10;

/// Returns true if the failures of clients are neither few nor within two samples.
inline bool is_lasting(const AppFact& fact) noexcept {
  return fact.failed >= kMinClientFailures && fact.last - fact.first >= std::chrono::seconds{9};
}

inline bool have_nearly_all_failed(const AppFact& fact) noexcept {
  return fact.failed * 10 >= fact.total * 9;
}

inline std::int64_t age_seconds(TimePoint then, TimePoint now) noexcept {
  return now > then ? (now - then) / std::chrono::seconds{1} : 0;
}

AppFact unserved_fact(std::string app, const AppFinding& finding, std::string target = {});

api::AppFact to_api(const AppFact& fact, TimePoint now);
/// Accepts the facts of all versions. Returns nothing for an unknown kind.
std::optional<AppFact> from_api(const api::AppFact& fact, TimePoint now);
/// Appends the facts of known kinds to `out`.
void append_facts(const std::vector<api::AppFact>& facts, TimePoint now, AppFactList& out);

}  // namespace muster::daemon
