#include "daemon/diagnosis/endpoint_probes.hpp"

#include <algorithm>

#include "base/io/either.hpp"

namespace muster::daemon {

boost::asio::awaitable<ProbeResults> EndpointProbes::run(Targets targets, Duration timeout) {
  constexpr Duration kCheckInterval{5};
  const TimePoint started = Clock::now();
  std::erase_if(recent_, [started](const auto& entry) {
    return entry.second->finished && started - *entry.second->finished > kMaxAge;
  });
  std::map<Endpoint, std::shared_ptr<Probe>> awaited;
  for (const auto& [endpoint, is_protected] : targets) {
    if (awaited.size() == kMaxPerRequest) break;
    if (!recent_.contains(endpoint)) {
      if (recent_.size() == kMaxTracked) continue;
      const auto probe = recent_.emplace(endpoint, std::make_shared<Probe>()).first->second;
      prober_->connect(endpoint, is_protected, [probe](const ErrorCode& error) {
        *probe = {diagnose_probe(error), Clock::now()};
      });
    }
    awaited.emplace(endpoint, recent_.at(endpoint));
  }
  const auto is_running = [](const auto& entry) { return !entry.second->finished; };
  while (std::ranges::any_of(awaited, is_running) && Clock::now() - started < timeout) {
    co_await sleep_for(kCheckInterval);
    co_await leave_if_cancelled();
  }
  ProbeResults results;
  for (const auto& [endpoint, probe] : awaited) {
    if (probe->result) results.emplace(endpoint, *probe->result);
  }
  co_return results;
}

}  // namespace muster::daemon
