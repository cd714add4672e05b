#include "daemon/diagnosis/endpoint_probes.hpp"

#include <algorithm>
#include <iterator>

#include "base/io/either.hpp"

namespace muster::daemon {

std::shared_ptr<const EndpointProbes::Probe> EndpointProbes::latest_probe(const Endpoint& endpoint,
                                                                          bool is_protected,
                                                                          TimePoint requested) {
  const TimePoint now = Clock::now();
  if (const auto [first, end] = recent_.equal_range(endpoint); first != end) {
    const std::shared_ptr<Probe>& latest = std::prev(end)->second;
    if (latest->started >= requested || now - latest->started < kInterval) return latest;
  }
  std::erase_if(recent_, [now](const auto& entry) {
    return entry.second->has_finished && now - entry.second->started >= kInterval;
  });
  if (recent_.size() >= kMaxTracked) return nullptr;
  const auto probe = recent_.emplace(endpoint, std::make_shared<Probe>(now))->second;
  prober_->connect(endpoint, is_protected, [probe](const ErrorCode& error) {
    probe->result = diagnose_probe(error);
    probe->has_finished = true;
  });
  return probe;
}

boost::asio::awaitable<ProbeResults> EndpointProbes::run(Targets targets, Duration timeout) {
  constexpr Duration kCheckInterval{5};
  const TimePoint requested = Clock::now();
  while (targets.size() > kMaxPerRequest) targets.erase(std::prev(targets.end()));
  std::map<Endpoint, std::shared_ptr<const Probe>> awaited;
  const auto is_awaited = [timeout](const auto& entry) {
    return !entry.second->has_finished && Clock::now() - entry.second->started < timeout;
  };
  for (;;) {
    // A target remains while its latest probe is older than this request.
    std::erase_if(targets, [&](const auto& target) {
      const auto probe = latest_probe(target.first, target.second, requested);
      return probe == nullptr ||
             (probe->started >= requested && awaited.emplace(target.first, probe).second);
    });
    if (targets.empty() && std::ranges::none_of(awaited, is_awaited)) break;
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
