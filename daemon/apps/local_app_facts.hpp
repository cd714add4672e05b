#pragma once

#include <map>
#include <string>
#include <tuple>

#include "daemon/apps/app_fact.hpp"

namespace muster::daemon {

/// Sums up the failures that this node sees into facts. A fact counts from its first failure, and
/// ends when the failures stop. Deterministic; times are passed in.
class LocalAppFacts {
 public:
  static constexpr std::size_t kMaxFacts = 2'000;

  /// Adds the counts since the previous call. Ignores the sample's times.
  void add(const AppFact& sample, TimePoint now);
  /// Replaces the conditions of one kind. Those that continue keep their start.
  void replace(FactKind kind, AppFactList conditions, TimePoint now);
  void expire(TimePoint now);
  /// Returns the facts that are more than isolated failures, the least important last.
  /// An empty `app` selects all apps.
  AppFactList list(const std::string& app = {}) const;

 private:
  struct Entry {
    AppFact fact;
    std::uint64_t consecutive_failures = 0;  // since the last sample with successes
    std::uint64_t recent_failed = 0;         // since `fact.last`
    std::uint64_t recent_total = 0;
  };
  /// By kind, app, target and caller.
  std::map<std::tuple<FactKind, std::string, std::string, std::string>, Entry> entries_;
};

}  // namespace muster::daemon
