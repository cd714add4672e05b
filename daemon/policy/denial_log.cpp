#include "daemon/policy/denial_log.hpp"

#include <algorithm>
#include <chrono>
#include <cmath>

namespace muster::daemon {
namespace {

constexpr Duration kDenialMapWindow{60'000};
constexpr double kDenialRateSeconds = 10;  // the time constant of the average

double decayed_packets(double packets, TimePoint since, TimePoint now) {
  return packets *
         std::exp(-std::chrono::duration<double>{now - since}.count() / kDenialRateSeconds);
}

}  // namespace

DenialKey denial_key(const api::PolicyDenial& denial) {
  return {denial.to,       denial.from,     denial.source, denial.port,
          denial.protocol, denial.enforced, denial.kind};
}

/// Returns false if the caller already has too many rows.
bool DenialLog::make_room(const api::PolicyDenial& denial, TimePoint now) {
  std::size_t own_rows = 0;
  for (auto row = rows_.lower_bound({denial.to, denial.from, "", 0, "", false, ""});
       row != rows_.end() && row->second.denial.to == denial.to &&
       row->second.denial.from == denial.from;
       ++row) {
    if (now - row->second.last <= kRetention) ++own_rows;
  }
  if (own_rows >= kMaxRowsPerCaller) return false;
  if (rows_.size() < kMaxRows) return true;
  const auto oldest =
      std::ranges::min_element(rows_, {}, [](const auto& row) { return row.second.last; });
  if (now - oldest->second.last <= kRetention) add_loss(now);
  rows_.erase(oldest);
  return true;
}

void DenialLog::add(const api::PolicyDenial& denial, std::uint64_t packets, TimePoint now) {
  const DenialKey key = denial_key(denial);
  if (!rows_.contains(key) && !make_room(denial, now)) return add_loss(now);
  Row& row = rows_.try_emplace(key, Row{denial, now}).first->second;
  row.denial.packets += packets;
  row.recent_packets =
      decayed_packets(row.recent_packets, row.last, now) + static_cast<double>(packets);
  row.last = now;
}

std::vector<api::PolicyDenial> DenialLog::rows(TimePoint now) const {
  std::vector<api::PolicyDenial> list;
  for (const auto& [key, row] : rows_) {
    if (now - row.last > kRetention) continue;
    list.emplace_back(row.denial).last_seconds =
        std::chrono::duration_cast<std::chrono::seconds>(now - row.last).count();
  }
  std::ranges::stable_sort(list, {}, &api::PolicyDenial::last_seconds);
  return list;
}

std::vector<NodeCall> DenialLog::recent_calls(TimePoint now) const {
  std::vector<NodeCall> calls;
  for (const auto& [key, row] : rows_) {
    if (now - row.last > kDenialMapWindow) continue;
    const api::PolicyDenial& denial = row.denial;
    calls.push_back(
        {.kind = denial.enforced ? "denied" : "audited",
         .from = denial.from,
         .to = denial.to + ':' + std::to_string(denial.port) + '/' + denial.protocol,
         .app = denial.to,
         .open = 0,
         .per_second = decayed_packets(row.recent_packets, row.last, now) / kDenialRateSeconds});
  }
  return calls;
}

}  // namespace muster::daemon
