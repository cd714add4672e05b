#include "daemon/self_test/self_test_module.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "api/status.hpp"
#include "base/io/firewall/reader.hpp"
#include "base/io/task_group.hpp"
#include "daemon/dns/dns_module.hpp"
#include "daemon/edge/edge_module.hpp"
#include "daemon/http/responses.hpp"
#include "daemon/lb/lb_module.hpp"

namespace muster::daemon {
namespace {

using self_test::Check;
using self_test::Outcome;
using self_test::Path;

/// With three confirming rounds of at most two seconds, a fault becomes a problem within 15 s.
constexpr Duration kSelfTestInterval{5'000};
constexpr Duration kConfirmationInterval{1'000};
/// Long enough for a flow to fail after the observation has started.
constexpr Duration kObservationInterval{3'000};
constexpr std::size_t kSampledVips = 32;

bool has_firewall() {
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  const auto tables = socket ? firewall::read_chains(*socket) : socket.error();
  return tables && !tables->empty();
}

}  // namespace

SelfTestModule::SelfTestModule(Runtime& runtime, LbModule& lb, const DnsModule& dns,
                               const EdgeModule& edge)
    : runtime_{runtime}, lb_{lb}, dns_{dns}, edge_{edge} {}

void SelfTestModule::start(TaskGroup& tasks) {
  tasks.spawn(runtime_.checks.repeat({"self_test", kSelfTestInterval, {HostEvent::gate}},
                                     [this](CheckRun& run) { return test_paths(run); }));
  tasks.spawn(runtime_.checks.repeat({"traffic", kSelfTestInterval, {HostEvent::firewall}},
                                     [this](CheckRun& run) { return watch_traffic(run); }));
}

asio::awaitable<void> SelfTestModule::test_paths(CheckRun& run) {
  // The first round waits until the other modules have started.
  if (Clock::now() < runtime_.started + kConfirmationInterval) {
    co_return run.repeat_in(kConfirmationInterval);
  }
  const TimePoint began = Clock::now();
  const auto plan = std::make_shared<const self_test::Plan>(make_plan());
  auto checks = [plan] { return self_test::run_checks(*plan); };
  auto running = run.on_thread<self_test::Round>(std::move(checks));
  const self_test::Round round = co_await std::move(running);
  results_.record(round, Clock::now(), {Path::backends, Path::container_vip});
  has_run_ = true;
  export_metrics();
  if (lb::Balancer* const balancer = lb_.running_balancer();
      balancer != nullptr && results_.failures(Path::host_vip) == 1) {
    balancer->repair();
  }
  const Duration interval =
      results_.has_unconfirmed_failure() ? kConfirmationInterval : kSelfTestInterval;
  run.repeat_in(interval - std::chrono::ceil<Duration>(Clock::now() - began));
}

self_test::Plan SelfTestModule::make_plan() {
  self_test::Plan plan;
  lb::Balancer* const balancer = lb_.running_balancer();
  if (!runtime_.config.self_test.enabled) {
    if (balancer != nullptr) balancer->set_probe_backends({});
    backends_.clear();
    return plan;
  }
  if (balancer != nullptr) plan_vip_probes(*balancer, plan);
  if (const dns::Server* const server = dns_.server()) {
    plan.dns = {server->loop_probe(), server->bound(), runtime_.config.dns.domain};
  }
  if (auto ingress = edge_.self_test_plan(); ingress && ingress->open_ports.empty()) {
    plan.skipped[Path::ingress] = Check::skipped("HAProxy does not run the current configuration");
  } else {
    plan.ingress = std::move(ingress);
  }
  return plan;
}

void SelfTestModule::plan_vip_probes(lb::Balancer& balancer, self_test::Plan& plan) {
  std::string obstacle = "the kernel does not have the VIP rules and routes yet";
  auto previous = std::exchange(backends_, {});
  std::map<Vip, Endpoint> endpoints;
  for (const auto& [vip, source] : balancer.probe_vips()) {
    auto backend = std::move(previous[vip]);
    if (!backend || backend->endpoint().address != source) {
      auto opened = self_test::ProbeBackend::open(source, vip.protocol);
      if (!opened) {
        obstacle = "cannot listen on " + source.to_string() + ": " + opened.error().message();
        continue;
      }
      backend = std::make_shared<const self_test::ProbeBackend>(*std::move(opened));
    }
    endpoints.emplace(vip, backend->endpoint());
    backends_.emplace(vip, std::move(backend));
  }
  for (const Vip& vip : balancer.set_probe_backends(endpoints)) {
    plan.vip_probes.push_back({vip, backends_.at(vip)});
  }
  if (plan.vip_probes.empty()) plan.skipped[Path::host_vip] = Check::skipped(std::move(obstacle));
}

asio::awaitable<void> SelfTestModule::watch_traffic(CheckRun& run) {
  // Waiting for the other modules preserves the table during a restart.
  if (Clock::now() < runtime_.started + kConfirmationInterval) {
    co_return run.repeat_in(kConfirmationInterval);
  }
  self_test::TrafficPlan plan = plan_traffic();
  auto observe = [plan] { return self_test::observe_traffic(plan); };
  auto observing = run.on_thread<self_test::Observation>(std::move(observe));
  self_test::Observation seen = co_await std::move(observing);
  if (!seen.flows.empty()) {
    for (const self_test::FailedFlow& flow : seen.flows) add_vip(flow.destination, plan);
    auto explain = [plan, seen] { return self_test::explain_failures(plan, seen); };
    auto explaining = run.on_thread<self_test::Round>(std::move(explain));
    seen.round = co_await std::move(explaining);
  }
  results_.record(seen.round, Clock::now(), {Path::host_vip, Path::dns, Path::ingress});
  export_metrics();
  has_suspicion_ = seen.has_suspicion;
  if (has_suspicion_) {
    run.repeat_in(results_.has_unconfirmed_failure() ? kConfirmationInterval
                                                     : kObservationInterval);
    co_return;
  }
  // Without rules to evaluate, the sample limits the cost of a round.
  auto checking = run.on_thread<bool>(&has_firewall);
  if (!co_await std::move(checking)) run.repeat_in(kSelfTestInterval);
}

self_test::TrafficPlan SelfTestModule::plan_traffic() {
  const Config& config = runtime_.config;
  if (!config.self_test.enabled) return {};
  self_test::TrafficPlan plan{.has_forward_accept = config.lb.forward_accept,
                              .outside_clients = config.lb.outside,
                              .docker_dns = config.docker.dns_address};
  for (const ContainerNetwork& network : config.networks.all) {
    plan.overlay_ranges.push_back(network.subnet);
    if (network.subnet6) plan.overlay_ranges.push_back(*network.subnet6);
  }
  if (!lb_.is_running()) return plan;
  const lb::Balancer& balancer = *lb_.balancer();
  plan.uses_ipvs = balancer.status().driver == "ipvs";
  for (const std::string& text : {config.lb.vip_range_v4, config.lb.vip_range_v6}) {
    if (const auto range = Prefix::parse(text)) plan.vip_ranges.push_back(*range);
  }
  for (const auto& [vip, source] : balancer.probe_vips()) {
    if (vip.protocol == Protocol::tcp) plan.sources.push_back(source);
  }
  if (!has_suspicion_) sample_start_ = sample_end_;
  for (const Vip& vip : balancer.sample_vips(sample_start_, kSampledVips)) {
    add_vip(vip, plan);
    sample_end_ = vip;
  }
  return plan;
}

void SelfTestModule::add_vip(const Vip& vip, self_test::TrafficPlan& plan) const {
  auto targets = lb_.is_running() ? lb_.balancer()->targets_of(vip) : lb::Balancer::VipTargets{};
  if (!targets.backends.empty()) plan.vips.emplace(vip, std::move(targets));
}

void SelfTestModule::export_metrics() {
  const std::chrono::duration<double> unix_now =
      std::chrono::system_clock::now().time_since_epoch();
  for (const Path path : self_test::kPaths) {
    const prometheus::Labels labels{{"path", std::string{to_string(path)}}};
    prometheus::Gauge& passed = passed_.Add(labels);
    prometheus::Gauge& timestamp = timestamp_.Add(labels);
    const auto entry = results_.entries().find(path);
    if (entry == results_.entries().end() || entry->second.check.outcome == Outcome::not_tested) {
      passed_.Remove(&passed);
      timestamp_.Remove(&timestamp);
      continue;
    }
    const std::chrono::duration<double> age = Clock::now() - entry->second.checked_at;
    passed.Set(entry->second.check.outcome == Outcome::passed ? 1 : 0);
    timestamp.Set((unix_now - age).count());
  }
}

void SelfTestModule::check_health(HealthReport& report) {
  if (runtime_.config.self_test.enabled && !has_run_) {
    report.pending.emplace_back("the self-test has not run yet");
  }
  results_.check_health(report, runtime_.config.lb.forward_accept);
}

void SelfTestModule::add_status(api::Status& status, TimePoint now) const {
  for (const auto& [path, entry] : results_.entries()) {
    status.self_test.push_back({std::string{to_string(path)},
                                std::string{to_string(entry.check.outcome)}, entry.check.detail,
                                seconds_since(entry.checked_at, now)});
  }
}

}  // namespace muster::daemon
