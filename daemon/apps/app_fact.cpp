#include "daemon/apps/app_fact.hpp"

#include <algorithm>
#include <array>
#include <string_view>
#include <utility>

namespace muster::daemon {
namespace {

using namespace std::chrono_literals;

/// In the order of FactKind.
constexpr auto kFactKinds = std::to_array<FactTraits>({
    // Simultaneous failures are no loop. Marathon's backoff is up to 5 minutes.
    {"task_failures", 4s, 6min, true, false},
    {"marathon", 0s, 30s, true, true},
    {"refused", 0s, 30s, false, false},  // the callers are listed before their refusals are lasting
    // A new task may need some time to open its port. The first sample without the fact ends it.
    {"backends", 24s, 1s, false, true},
    {"route", 24s, 30s, true, false},    // sooner if is_lasting()
    {"unserved", 14s, 30s, true, true},  // HAProxy restarts sooner
    {"not_queued", 0s, 30s, true, true},
});
/// Keeps an age from another node from overflowing the clock.
constexpr std::int64_t kMaxFactAgeSeconds = 1'000'000'000;

}  // namespace

const FactTraits& traits_of(FactKind kind) {
  return kFactKinds.at(static_cast<std::size_t>(kind));
}

AppFact unserved_fact(std::string app, const AppFinding& finding, std::string target) {
  return {.app = std::move(app),
          .kind = FactKind::unserved,
          .target = std::move(target),
          .detail = finding.cause,
          .reason = finding.reason,
          .is_partial = !finding.has_failed()};
}

api::AppFact to_api(const AppFact& fact, TimePoint now) {
  return {.app = fact.app,
          .kind = std::string{traits_of(fact.kind).name},
          .node = fact.node,
          .caller = fact.caller,
          .target = fact.target,
          .detail = fact.next_step.empty() ? fact.detail : fact.detail + "; " + fact.next_step,
          .failed = fact.failed,
          .total = fact.total,
          .since_seconds = age_seconds(fact.first, now),
          .last_seconds = traits_of(fact.kind).is_condition ? 0 : age_seconds(fact.last, now),
          .reason = std::string{to_string(fact.reason)},
          .partial = fact.is_partial};
}

std::optional<AppFact> from_api(const api::AppFact& fact, TimePoint now) {
  const auto name = std::ranges::find(kFactKinds, fact.kind, &FactTraits::name);
  if (name == kFactKinds.end()) return std::nullopt;
  const auto time = [now](std::int64_t age) {
    return now - std::chrono::seconds{std::clamp<std::int64_t>(age, 0, kMaxFactAgeSeconds)};
  };
  AppFact out{.app = fact.app,
              .kind = static_cast<FactKind>(name - kFactKinds.begin()),
              .node = fact.node,
              .caller = fact.caller,
              .target = fact.target,
              .detail = fact.detail,
              .failed = fact.failed,
              .total = fact.total,
              .reason = parse_reason(fact.reason),
              .is_partial = fact.partial,
              .first = time(fact.since_seconds),
              .last = time(fact.last_seconds)};
  // Nodes exchange both texts of a closed container in one field.
  const std::size_t separator = fact.detail.rfind("; ");
  if (out.reason == Reason::container_closed && separator != std::string::npos) {
    out.next_step = fact.detail.substr(separator + 2);
    out.detail.resize(separator);
  }
  return out;
}

void append_facts(const std::vector<api::AppFact>& facts, TimePoint now, AppFactList& out) {
  for (const api::AppFact& fact : facts) {
    if (auto known = from_api(fact, now)) out.push_back(std::move(*known));
  }
}

}  // namespace muster::daemon
