#include "tests/sim/loaded_vip.hpp"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <sstream>
#include <utility>

#include "tests/support/lb_samples.hpp"

namespace muster::testing {
namespace {

constexpr double kTickSeconds = 0.25;
constexpr std::uint64_t kTicksPerSample = 2;
constexpr std::uint64_t kTicksPerSecond = 4;
constexpr double kPooledLifetimeSeconds = 60;
/// The rules of `nft` let the third refusal reach the client.
constexpr unsigned kMaxRefusals = 3;
/// A probe times out after 4 s, so it sends its SYNs after 0, 1 and 3 s.
constexpr unsigned kSynsPerProbe = 3;

const Vip& simulated_vip() {
  static const Vip vip = tcp("11.0.0.1:80");
  return vip;
}

Endpoint endpoint_of(std::size_t server) {
  static const IpAddress address = ip("10.0.0.1");
  return {address, port(server + 1)};
}

std::size_t server_at(const Endpoint& backend) {
  return backend.port.number() - 1U;
}

double exponential(Rng& rng, double mean) {
  return -mean * std::log(1 - uniform(rng));
}

/// Returns the time for which TCP waits for the response to the SYN with that number, from 1.
double retransmission_seconds(unsigned syns) {
  return std::exp2(syns - 1);
}

}  // namespace

double uniform(Rng& rng, double low, double high) {
  return std::lerp(low, high, std::ldexp(static_cast<double>(rng.next() >> 11U), -53));
}

std::string to_string(const Workload& workload) {
  std::ostringstream text;
  text.precision(3);
  text << "backends=" << workload.backends << " nodes=" << workload.nodes
       << " load=" << workload.load << " request_seconds=" << workload.request_seconds
       << " workers=" << workload.workers << " backlog=" << workload.backlog
       << " timeout_seconds=" << workload.timeout_seconds << " burst=" << workload.burst
       << " pool=" << workload.pool;
  return text.str();
}

LoadedVip::LoadedVip(const Workload& workload, Balancing balancing, std::uint64_t seed)
    : workload_{workload},
      balancing_{balancing},
      request_rng_{seed},
      network_rng_{request_rng_.next()},
      servers_(workload.backends),
      nodes_(workload.nodes) {
  for (std::size_t i = 0; i < servers_.size(); ++i) declare(i, true);
  for (Node& node : nodes_) {
    schedule(uniform(network_rng_), [this, &node] { tick(node); });
    for (std::size_t i = 0; i < workload.pool; ++i) renew_pooled(node, 0);
  }
  send_steady_request();
  schedule(Workload::kBurstSeconds, [this] { send_burst(); });
}

LoadedVip::Totals LoadedVip::run(double seconds) {
  totals_ = {};
  const double end = seconds_ + seconds;
  while (events_.begin()->first < end) {
    const auto event = events_.extract(events_.begin());
    seconds_ = event.key();
    event.mapped()();
  }
  seconds_ = end;
  return totals_;
}

void LoadedVip::pause(std::size_t backend, double seconds) {
  servers_.at(backend).paused_until = seconds_ + seconds;
  schedule(seconds, [this, backend] { start_jobs(backend); });
}

void LoadedVip::replace(std::size_t backend, double seconds) {
  servers_.at(backend).is_killed = true;
  for (const Job& job : std::exchange(servers_[backend].queue, {})) complete(backend, job);
  schedule(1, [this, backend] { declare(backend, false); });
  schedule(seconds, [this] {
    servers_.emplace_back();
    declare(servers_.size() - 1, true);
  });
}

TimePoint LoadedVip::now() const {
  const std::chrono::duration<double> elapsed{seconds_};
  return TimePoint{std::chrono::hours{1}} + std::chrono::duration_cast<Duration>(elapsed);
}

void LoadedVip::schedule(double delay, std::function<void()> action) {
  events_.emplace(seconds_ + delay, std::move(action));
}

void LoadedVip::declare(std::size_t server, bool is_running) {
  VipLabel label = literal("11.0.0.1", 80);
  if (balancing_ == Balancing::least_connections) {
    label.policy.spread = VipPolicy::Spread::least_connections;
  }
  const Task declared = task(std::to_string(server), {label}, {to_string(endpoint_of(server))});
  ClusterDelta delta;
  delta.complete = true;
  delta.tasks.push_back(is_running ? added(declared) : removed(declared));
  for (Node& node : nodes_) {
    node.table.apply(delta, now());
    program(node);
  }
}

// ---- Clients ----

void LoadedVip::send_steady_request() {
  send_request(nodes_[request_rng_.below(nodes_.size())]);
  const double rate = workload_.requests_per_second() -
                      static_cast<double>(workload_.burst) / Workload::kBurstSeconds;
  schedule(exponential(request_rng_, 1 / rate), [this] { send_steady_request(); });
}

void LoadedVip::send_burst() {
  Node& node = nodes_[request_rng_.below(nodes_.size())];
  for (std::size_t i = 0; i < workload_.burst; ++i) send_request(node);
  schedule(Workload::kBurstSeconds, [this] { send_burst(); });
}

void LoadedVip::send_request(Node& node) {
  const double work_seconds = workload_.request_seconds * uniform(request_rng_, 0.5, 1.5);
  node.requests.emplace(++last_id_, Connection{seconds_, work_seconds});
  send_syn(node, node.requests, last_id_);
}

void LoadedVip::renew_pooled(Node& node, std::uint64_t former_id) {
  node.pool.erase(former_id);
  const std::uint64_t id = ++last_id_;
  node.pool.emplace(id, Connection{seconds_});
  send_syn(node, node.pool, id);
  schedule(exponential(request_rng_, kPooledLifetimeSeconds),
           [this, &node, id] { renew_pooled(node, id); });
}

void LoadedVip::send_syn(Node& node, Connections& connections, std::uint64_t id) {
  const auto found = connections.find(id);
  if (found == connections.end()) return;
  Connection& connection = found->second;
  ++node.attempts;
  if (++connection.syns > 1) ++totals_.retransmissions;
  const double delay = retransmission_seconds(connection.syns);
  const Endpoint backend = node.slots[network_rng_.below(node.slots.size())];
  const std::size_t server = server_at(backend);
  const auto retransmit = [this, &node, &connections, id] { send_syn(node, connections, id); };
  if (servers_[server].is_killed) {
    report_failure(node, backend);
    if (++connection.refusals == kMaxRefusals) return finish(node, id, false);
    return schedule(delay, retransmit);
  }
  if (drops_syn(server)) {
    // The kernel reports the unanswered flow when the next SYN finds it expired.
    schedule(delay, [this, &node, backend] { report_failure(node, backend); });
    return schedule(delay, retransmit);
  }
  connection.server = server;
  connection.established = seconds_;
  if (connection.work_seconds == 0) return;
  if (servers_[server].returns_errors) return finish(node, id, false);
  servers_[server].queue.push_back({&node, id, connection.work_seconds});
  start_jobs(server);
}

void LoadedVip::finish(Node& node, std::uint64_t id, bool has_succeeded) {
  const auto request = node.requests.extract(id);
  if (!request) return;  // it has timed out, or is a pooled connection
  const bool is_late = seconds_ - request.mapped().started > workload_.timeout_seconds;
  ++totals_.requests;
  if (!has_succeeded || is_late) ++totals_.failures;
}

// ---- Backends ----

bool LoadedVip::drops_syn(std::size_t server) {
  const Server& target = servers_[server];
  return target.queue.size() >= workload_.backlog ||
         (target.loss > 0 && uniform(network_rng_) < target.loss);
}

void LoadedVip::start_jobs(std::size_t server) {
  Server& target = servers_[server];
  while (!target.queue.empty() && target.busy_workers < workload_.workers &&
         seconds_ >= target.paused_until) {
    const Job job = target.queue.front();
    target.queue.pop_front();
    ++target.busy_workers;
    schedule(job.seconds, [this, server, job] { complete(server, job); });
  }
}

void LoadedVip::complete(std::size_t server, const Job& job) {
  Server& target = servers_[server];
  if (target.is_killed) return finish(*job.node, job.id, false);
  if (seconds_ < target.paused_until) {
    events_.emplace(target.paused_until, [this, server, job] { complete(server, job); });
    return;
  }
  finish(*job.node, job.id, true);
  --target.busy_workers;
  start_jobs(server);
}

// ---- The daemon ----

void LoadedVip::tick(Node& node) {
  schedule(kTickSeconds, [this, &node] { tick(node); });
  while (!node.requests.empty() &&
         seconds_ - node.requests.begin()->second.started > workload_.timeout_seconds) {
    finish(node, node.requests.begin()->first, false);
  }
  if (!node.table.advance(now()).empty()) program(node);
  ++node.ticks;
  ++totals_.ticks;
  totals_.largest_shares += node.largest_share;
  if (node.ticks % kTicksPerSample == 0) sample(node);
  if (node.ticks % kTicksPerSecond == 0) node.table.health().check_outages(now());
  start_probes(node);
}

void LoadedVip::report_failure(Node& node, const Endpoint& backend) {
  if (balancing_ == Balancing::control) return;
  node.load.record_failure(simulated_vip(), backend);
  if (node.table.health().record_failure(simulated_vip(), backend, now())) {
    ++totals_.ejections;
    program(node);
  }
  start_probes(node);
}

void LoadedVip::start_probes(Node& node) {
  for (const auto& due : node.table.health().take_due_probes(now())) {
    schedule(0, [this, &node, backend = due.second] { probe(node, backend, 1); });
  }
}

/// A probe costs the backend no work.
void LoadedVip::probe(Node& node, const Endpoint& backend, unsigned syns) {
  ProbeResult result = ProbeResult::accepted;
  if (syns > kSynsPerProbe) {
    result = ProbeResult::timed_out;
  } else if (servers_[server_at(backend)].is_killed) {
    result = ProbeResult::refused;
  } else if (drops_syn(server_at(backend))) {
    const double delay = syns < kSynsPerProbe ? retransmission_seconds(syns) : 1;
    return schedule(delay, [this, &node, backend, syns] { probe(node, backend, syns + 1); });
  }
  const auto outcome = node.table.health().record_probe(simulated_vip(), backend, result, now());
  if (outcome == ProbeSchedule::Outcome::ejected) ++totals_.ejections;
  if (outcome != ProbeSchedule::Outcome::unchanged) program(node);
  start_probes(node);
}

void LoadedVip::sample(Node& node) {
  if (balancing_ != Balancing::least_connections) return;
  lb::ConnectionSamples samples;
  lb::ConnectionSample& seen = samples[simulated_vip()];
  seen.attempts = node.attempts;
  for (const Connections* connections : {&node.requests, &node.pool}) {
    for (const auto& [id, connection] : *connections) {
      if (!connection.server || servers_[*connection.server].is_killed) continue;
      seen.ages_seconds[endpoint_of(*connection.server)].push_back(
          static_cast<std::uint16_t>(seconds_ - connection.established));
    }
  }
  const auto service_of = [&node](const Vip& vip) { return node.table.desired(vip); };
  const Duration period = Duration{1'000} * kTicksPerSample / kTicksPerSecond;
  if (!node.load.update(samples, period, service_of).empty()) program(node);
}

void LoadedVip::program(Node& node) {
  lb::Service service = node.table.desired(simulated_vip()).value();
  node.load.weigh(service, {});
  node.slots =
      lb::fit_slots({node.slots.begin(), node.slots.end()}, service.backends, service.slot_count);
  std::map<Endpoint, std::size_t> counts;
  std::size_t most = 0;
  for (const Endpoint& backend : node.slots) most = std::max(most, ++counts[backend]);
  node.largest_share =
      static_cast<double>(most * counts.size()) / static_cast<double>(node.slots.size());
}

}  // namespace muster::testing
