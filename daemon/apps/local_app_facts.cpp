#include "daemon/apps/local_app_facts.hpp"

#include <algorithm>

namespace muster::daemon {
namespace {

bool is_reportable(const AppFact& fact) {
  const bool is_due = fact.last - fact.first >= traits_of(fact.kind).delay;
  if (fact.kind == FactKind::task_failures) return is_due && fact.failed >= 3;
  if (fact.kind == FactKind::route) {  // a dead route with few clients needs long for ten failures
    return is_lasting(fact) || (is_due && fact.failed >= 5 && have_nearly_all_failed(fact));
  }
  return is_due || fact.reason == Reason::container_closed;  // network policy has its own delay
}

/// Less than 10% of failures is normal for a route.
bool is_noise(std::uint64_t failed, std::uint64_t total) {
  return failed * 10 < total;
}

/// One success is a large share of a small sample, and must not end the outage of a route.
bool continues_outage(const AppFact& fact, const AppFact& sample) {
  if (have_nearly_all_failed(fact)) return sample.failed * 2 >= sample.total;
  return is_lasting(fact) && !fact.is_partial && sample.failed * 4 >= sample.total * 3;
}

/// Label warnings and the faults of an edge node can affect all apps, and must not displace others.
bool has_priority(const AppFact& fact) {
  return fact.kind != FactKind::unserved || (!fact.is_partial && fact.reason != Reason::edge);
}

}  // namespace

void LocalAppFacts::add(const AppFact& sample, TimePoint now) {
  const auto key = std::tuple{sample.kind, sample.app, sample.target, sample.caller};
  auto entry = entries_.find(key);
  if (entry == entries_.end()) {
    if (is_noise(sample.failed, sample.total) || entries_.size() >= kMaxFacts) return;
    entry = entries_.emplace(key, Entry{sample}).first;
    entry->second.fact.first = now;
  } else {
    entry->second.fact.failed += sample.failed;
    entry->second.fact.total += sample.total;
  }
  auto& [fact, consecutive, recent_failed, recent_total] = entry->second;
  consecutive = have_nearly_all_failed(sample) ? consecutive + sample.failed : 0;
  fact.is_partial = fact.kind == FactKind::route
                        ? consecutive < kMinClientFailures && !continues_outage(fact, sample)
                        : sample.is_partial;
  recent_failed += sample.failed;
  recent_total += sample.total;
  if (!is_noise(sample.failed, sample.total) && !is_noise(recent_failed, recent_total)) {
    recent_failed = recent_total = 0;
    fact.detail = sample.detail;
    fact.next_step = sample.next_step;
    fact.reason = sample.reason;
    fact.last = now;
  } else if (is_noise(fact.failed, fact.total) && !is_reportable(fact)) {
    entries_.erase(entry);
  }
}

void LocalAppFacts::replace(FactKind kind, AppFactList conditions, TimePoint now) {
  std::ranges::stable_partition(conditions, has_priority);
  conditions.resize(std::min(conditions.size(), kMaxFacts / 2));
  // Of several conditions with one key, the first one is added last, and so remains.
  std::for_each(conditions.rbegin(), conditions.rend(), [&](const auto& one) { add(one, now); });
  std::erase_if(entries_, [&](const auto& entry) {
    return entry.second.fact.kind == kind && entry.second.fact.last < now;
  });
}

void LocalAppFacts::expire(TimePoint now) {
  std::erase_if(entries_, [now](const auto& entry) {
    return now - entry.second.fact.last >= traits_of(entry.second.fact.kind).lifetime;
  });
}

AppFactList LocalAppFacts::list(const std::string& app) const {
  AppFactList facts;
  for (auto entry = entries_.begin(); entry != entries_.end();) {
    const FactKind kind = std::get<0>(entry->first);
    const auto end =
        app.empty() ? entries_.end() : entries_.lower_bound({kind, app + '\0', "", ""});
    for (entry = entries_.lower_bound({kind, app, "", ""}); entry != end; ++entry) {
      if (is_reportable(entry->second.fact)) facts.push_back(entry->second.fact);
    }
    if (entry == entries_.end()) break;
    entry = entries_.lower_bound({static_cast<FactKind>(static_cast<int>(kind) + 1), "", "", ""});
  }
  std::ranges::stable_partition(facts, has_priority);
  return facts;
}

}  // namespace muster::daemon
