#include "dns/io/upstream_monitor.hpp"

#include <algorithm>
#include <utility>

#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>

#include "base/io/random.hpp"
#include "base/io/token.hpp"
#include "dns/core/octets.hpp"
#include "dns/core/text.hpp"
#include "dns/io/client.hpp"

namespace muster::dns {
namespace {

using ProbeResult = Result<std::vector<std::byte>>;

/// A recursive lookup may take as long as clients wait for it.
constexpr Duration kUncachedProbeTimeout{5'000};
/// Short, because internal names may not resolve until a silent upstream is used again.
constexpr Duration kSilentProbePause{1'000};
constexpr Duration kProbePause{5'000};
/// Loop probes reach the root servers, so a slow upstream must not cause many.
constexpr Duration kLoopCheckInterval{30'000};

/// Clears a flag when a coroutine ends, also by cancellation.
class ClearOnExit {
 public:
  explicit ClearOnExit(bool& flag) : flag_{flag} {}
  ClearOnExit(const ClearOnExit&) = delete;
  ClearOnExit& operator=(const ClearOnExit&) = delete;
  ~ClearOnExit() { flag_ = false; }

 private:
  bool& flag_;
};

std::uint16_t random_probe_id() {
  std::uint16_t id = 0;
  fill_random(&id, sizeof id);
  return id;
}

bool resolves(const ProbeResult& result) {
  if (!result) return false;
  const unsigned code = at16(*result, 2) & flag::kRcodeMask;
  return code == rcode::kNoError || code == rcode::kNxDomain;
}

UpstreamProblem failure_problem(const UpstreamHealth& health) {
  const auto code = health.last_error_code();
  if (code == rcode::kRefused) {
    return {UpstreamProblem::Cause::refused,
            "refuses every query (REFUSED); allow recursion for this host on that server"};
  }
  return {UpstreamProblem::Cause::errors, "fails every query (" +
                                              (code ? rcode_text(*code) : "timeout") +
                                              "); check that server's own upstreams and log"};
}

}  // namespace

UpstreamMonitor::UpstreamMonitor(Forwarder& forwarder, TaskGroup& tasks, LoopProbe loop_probe,
                                 Report report)
    : forwarder_{forwarder},
      tasks_{tasks},
      loop_probe_{std::move(loop_probe)},
      report_{std::move(report)},
      states_(forwarder.upstreams().size()) {}

void UpstreamMonitor::check(std::size_t upstream) {
  if (stopping_ || !report_) return;
  State& state = states_[upstream];
  if (!std::exchange(state.watching, true)) tasks_.spawn(watch(upstream));
  const TimePoint now = Clock::now();
  if (forwarder_.upstreams()[upstream].tls || state.watching_loop || now < state.next_loop_check) {
    return;
  }
  state.watching_loop = true;
  state.next_loop_check = now + kLoopCheckInterval;
  tasks_.spawn(watch_loop(upstream));
}

void UpstreamMonitor::set_connection_error(std::size_t upstream, const std::string& error) {
  states_[upstream].connection_error = error;
  publish(upstream);
}

bool UpstreamMonitor::idle() const noexcept {
  return std::ranges::none_of(
      states_, [](const State& state) { return state.watching || state.watching_loop; });
}

boost::asio::awaitable<void> UpstreamMonitor::watch(std::size_t upstream) {
  State& state = states_[upstream];
  const ClearOnExit running{state.watching};
  boost::asio::steady_timer timer{co_await boost::asio::this_coro::executor};
  for (bool first = true; !stopping_; first = false) {
    auto diagnosing = diagnose(upstream);
    UpstreamProblem problem = co_await std::move(diagnosing);
    const bool silent = forwarder_.health(upstream).is_silent(Clock::now());
    if (first && silent && !problem.text.empty()) continue;  // the probe may have been lost
    state.diagnosis = std::move(problem);
    publish(upstream);
    if (stopping_ || state.diagnosis.text.empty()) break;
    timer.expires_after(silent ? kSilentProbePause : kProbePause);
    const auto [error] = co_await timer.async_wait(kToken);
    if (error) break;
  }
}

boost::asio::awaitable<void> UpstreamMonitor::watch_loop(std::size_t upstream) {
  const ClearOnExit running{states_[upstream].watching_loop};
  boost::asio::steady_timer timer{co_await boost::asio::this_coro::executor};
  while (!stopping_) {
    auto asking =
        ask(forwarder_.upstreams()[upstream], uncached_query(upstream), kUncachedProbeTimeout);
    const ProbeResult result = co_await std::move(asking);
    const bool loops = result && LoopProbe::has_marker(*result);
    forwarder_.health(upstream).set_looping(loops);
    publish(upstream);
    if (stopping_ || !loops) break;
    timer.expires_after(kProbePause);
    const auto [error] = co_await timer.async_wait(kToken);
    if (error) break;
  }
}

// Some names fail on a healthy upstream. Errors are therefore a problem only if a name that the
// upstream has resolved before and a name that cannot be in its cache fail as well.
boost::asio::awaitable<UpstreamProblem> UpstreamMonitor::diagnose(std::size_t upstream) {
  const Upstream server = forwarder_.upstreams()[upstream];
  UpstreamHealth& health = forwarder_.health(upstream);
  if (server.tls) {  // probes are plaintext, so only the clients' queries count
    const bool failing = health.fails_many_names();
    co_return failing ? failure_problem(health) : UpstreamProblem{};
  }
  std::vector<std::byte> query = health.resolved_query();
  const bool resolved_before = !query.empty();
  if (!resolved_before) query = make_query(*Name::parse("."), type::kNs, {.udp_size = 0});
  write16(query.data(), random_probe_id());
  const TimePoint sent = Clock::now();
  auto asking = ask(server, std::move(query), OrderedAttempt::silence_timeout(sent, health));
  const ProbeResult result = co_await std::move(asking);
  if (result) health.record_response(Clock::now());
  if (!health.responded_since(sent)) {
    const bool timed_out = result.error() == boost::system::errc::timed_out;
    if (timed_out) health.record_silence(Clock::now());
    UpstreamProblem problem;
    problem.text = timed_out ? "query timed out" : "query failed: " + result.error().message();
    co_return problem;
  }
  if (resolved_before && resolves(result)) health.record_success();
  if (stopping_ || !health.fails_repeatedly()) co_return UpstreamProblem{};
  auto asking_uncached = ask(server, uncached_query(upstream), kUncachedProbeTimeout);
  const ProbeResult uncached = co_await std::move(asking_uncached);
  if (resolves(uncached)) health.record_success();
  if (!health.fails_repeatedly()) co_return UpstreamProblem{};
  co_return failure_problem(health);
}

std::vector<std::byte> UpstreamMonitor::uncached_query(std::size_t upstream) const {
  return loop_probe_.make_query(forwarder_.zone_of(upstream), random_probe_id(), random_probe_id());
}

void UpstreamMonitor::publish(std::size_t upstream) {
  State& state = states_[upstream];
  UpstreamProblem problem = state.diagnosis;
  if (!state.connection_error.empty()) {
    problem = {UpstreamProblem::Cause::unreachable, state.connection_error};
  }
  if (forwarder_.health(upstream).is_looping()) {
    problem = {UpstreamProblem::Cause::loop,
               "forwarding loop: it sends queries back to this node; set dns.upstreams to servers "
               "that do not forward to muster"};
  }
  if (stopping_ || !report_ || problem == state.reported) return;
  state.reported = problem;
  report_(to_string(forwarder_.upstreams()[upstream]), problem);
}

}  // namespace muster::dns
