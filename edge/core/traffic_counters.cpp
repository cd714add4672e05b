#include "edge/core/traffic_counters.hpp"

namespace muster::edge {
namespace {

/// A lower value means that HAProxy has reset its counters.
std::uint64_t growth(std::uint64_t before, std::uint64_t now) {
  return now >= before ? now - before : now;
}

std::uint64_t failures_of(const StatsRow& row) {
  return row.connect_errors + row.retries + row.redispatches;
}

}  // namespace

void TrafficCounters::set_owners(std::map<std::string, AppPort> owners) {
  if (owners_ == owners) return;
  owners_ = std::move(owners);
  std::set<AppPort> served;
  for (const auto& [backend, port] : owners_) served.insert(port);
  std::erase_if(totals_, [&](const auto& total) { return !served.contains(total.first); });
}

void TrafficCounters::add_backends(std::uint64_t pid, const std::vector<StatsRow>& backends) {
  if (pid != current_.pid) std::swap(current_, previous_);
  if (pid != current_.pid) current_ = {pid};
  for (const StatsRow& now : backends) {
    StatsRow last = std::exchange(current_.backends[now.backend], now);
    const auto owner = owners_.find(now.backend);
    if (owner == owners_.end()) continue;
    TrafficTotals& total = totals_[owner->second];
    total.sessions += growth(last.total, now.total);
    total.bytes_in += growth(last.bytes_in, now.bytes_in);
    total.bytes_out += growth(last.bytes_out, now.bytes_out);
    total.connect_errors += growth(last.connect_errors, now.connect_errors);
    total.retries += growth(last.retries, now.retries);
    for (const auto& [code, count] : now.responses) {
      total.responses[code] += growth(last.responses[code], count);
    }
    if (growth(last.bytes_out, now.bytes_out) > 0) responding_ports_.insert(owner->second);
    total.open = now.sessions;
    total.response_milliseconds = now.response_milliseconds;
    if (growth(failures_of(last), failures_of(now)) > 0) failing_backends_.insert(now.backend);
  }
}

std::set<Endpoint> TrafficCounters::add_servers(const std::vector<StatsRow>& servers) {
  std::set<Endpoint> failing;
  for (const StatsRow& row : servers) {
    const std::uint64_t failures = failures_of(row);
    if (!row.address || failures == 0) continue;
    std::uint64_t& last = current_.server_failures[row.backend + '/' + row.server];
    if (std::exchange(last, failures) != failures) failing.insert(*row.address);
  }
  return failing;
}

}  // namespace muster::edge
