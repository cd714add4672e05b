#include "daemon/apps/app_fact.hpp"

#include <algorithm>
#include <array>
#include <string_view>
#include <utility>

namespace muster::daemon {
namespace {

/// In the order of FactKind.
constexpr std::array<std::string_view, static_cast<std::size_t>(kLastFactKind) + 1> kFactKindNames{
    "task_failures", "marathon", "refused", "backends", "route", "unserved", "not_queued"};
/// Keeps an age from another node from overflowing the clock.
constexpr std::int64_t kMaxFactAgeSeconds = 1'000'000'000;

}  // namespace

AppFact unserved_fact(std::string app, const api::Diagnosis& status, std::string target) {
  return {.app = std::move(app),
          .kind = FactKind::unserved,
          .target = std::move(target),
          .detail = status.cause,
          .reason = parse_reason(status.reason),
          .is_partial = !status.has_failed()};
}

api::AppFact to_api(const AppFact& fact, TimePoint now) {
  const auto age = [now](TimePoint then) {
    return std::max<std::int64_t>((now - then) / std::chrono::seconds{1}, 0);
  };
  return {.app = fact.app,
          .kind = std::string{kFactKindNames.at(static_cast<std::size_t>(fact.kind))},
          .node = fact.node,
          .caller = fact.caller,
          .target = fact.target,
          .detail = fact.detail,
          .failed = fact.failed,
          .total = fact.total,
          .since_seconds = age(fact.first),
          .last_seconds = is_condition(fact.kind) ? 0 : age(fact.last),
          .reason = std::string{to_string(fact.reason)},
          .partial = fact.is_partial};
}

std::optional<AppFact> from_api(const api::AppFact& fact, TimePoint now) {
  const auto name = std::ranges::find(kFactKindNames, fact.kind);
  if (name == kFactKindNames.end()) return std::nullopt;
  const auto time = [now](std::int64_t age) {
    return now - std::chrono::seconds{std::clamp<std::int64_t>(age, 0, kMaxFactAgeSeconds)};
  };
  AppFact out{.app = fact.app,
              .kind = static_cast<FactKind>(name - kFactKindNames.begin()),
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
  if (!fact.reason.empty()) return out;
  // Version 0.5.0 sends neither `reason` nor `partial`.
  out.is_partial = !have_nearly_all_failed(out);
  if (out.kind == FactKind::backends) {
    out.reason = fact.detail == "refused" ? Reason::connection_refused : Reason::connection_timeout;
  }
  return out;
}

void append_facts(const std::vector<api::AppFact>& facts, TimePoint now, AppFactList& out) {
  for (const api::AppFact& fact : facts) {
    if (auto known = from_api(fact, now)) out.push_back(std::move(*known));
  }
}

}  // namespace muster::daemon
