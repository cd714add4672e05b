#include "lb/io/ipset/rules.hpp"

#include <algorithm>
#include <array>
#include <spdlog/spdlog.h>
#include <utility>

#include "base/io/named_pool.hpp"
#include "lb/io/ipset/sets.hpp"
#include "lb/io/kernel/driver.hpp"

namespace muster::lb::ipset {
namespace {

constexpr Duration kPollInterval{500};
/// The rule order is checked rarely, because that requires listing all rules.
constexpr Duration kOrderCheckInterval{25'000};
/// Each of the two families may wait 5 s for the iptables lock, and again for a repair.
constexpr int kRulesTimeoutSeconds = 15;

constexpr const char* kRestoredMessage =
    "lb: another process changed iptables; restored the rules for IPVS";

/// The number of rules in lb/ipset/rules.cpp that reference each kind of set.
struct SetReferences {
  Kind kind;
  std::uint32_t rules;
};
constexpr std::array kExpectedReferences{
    SetReferences{Kind::vips, 1},    SetReferences{Kind::refused, 1},
    SetReferences{Kind::paused, 1},  SetReferences{Kind::addresses, 4},
    SetReferences{Kind::hairpin, 1}, SetReferences{Kind::bridges, 1}};

}  // namespace

Rules::~Rules() {
  stop();
}

void Rules::stop() {
  {
    const std::scoped_lock lock{mutex_};
    stopped_ = true;
  }
  wake_.notify_all();
  if (!thread_.joinable()) return;
  client_.cancel();
  thread_.join();
}

bool Rules::stopped() {
  const std::scoped_lock lock{mutex_};
  return stopped_;
}

std::string Rules::problem() {
  const std::scoped_lock lock{mutex_};
  return problem_;
}

/// Requests the rules for the families of `ranges`. The caller must hold `request_mutex_`.
Result<Rules::Report> Rules::request_rules(const std::vector<Prefix>& ranges, bool dry_run) {
  const auto response =
      client_.request(rules_request(ranges, accepted_, dry_run), kRulesTimeoutSeconds);
  const std::scoped_lock lock{mutex_};
  problem_ = response ? std::string{} : client_.detail();
  if (!response)
    return response.error() == Errc::no_ipset_helper ? response.error() : Errc::no_iptables;
  Report report;
  for (const std::string& line : *response) {
    if (line == "changed") {
      report.changed = true;
    } else {
      report.dropping.push_back(line);
    }
  }
  return report;
}

Result<Rules::Report> Rules::install(bool dry_run) {
  const std::scoped_lock request_lock{request_mutex_};
  return request_rules(ranges_, dry_run);
}

Result<Rules::Report> Rules::accept(const std::vector<forward::Accepted>& accepted) {
  const std::scoped_lock request_lock{request_mutex_};
  const bool same_rules = accepted_ == accepted;
  accepted_ = accepted;
  auto report = request_rules(ranges_);
  if (report && report->changed && same_rules) {
    report->changed = false;  // it was a repair, not a change of the accept rules
    spdlog::warn(kRestoredMessage);
  }
  return report;
}

void Rules::suspend_size_check() {
  const std::scoped_lock lock{mutex_};
  sizes_.reset();
  ++changes_;
}

void Rules::expect(Sizes sizes) {
  const std::scoped_lock lock{mutex_};
  sizes_ = std::move(sizes);
  ++changes_;
}

void Rules::watch(std::function<void()> on_loss) {
  on_loss_ = std::move(on_loss);
  last_order_check_ = Clock::now();
  thread_ = std::thread{[this] { run(); }};
}

void Rules::run() {
  set_thread_name("iptables");
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket)
    spdlog::warn("lb: cannot monitor iptables for changes: {}", socket.error().message());
  std::unique_lock lock{mutex_};
  while (socket && !wake_.wait_for(lock, kPollInterval, [this] { return stopped_; })) {
    lock.unlock();
    poll(*socket);
    lock.lock();
  }
}

/// Calls `on_loss_` when a problem appears or clears, so that the balancer's status is current.
void Rules::repair(const std::vector<Prefix>& damaged, bool all) {
  const std::string before = problem();
  {
    const std::scoped_lock request_lock{request_mutex_};
    const auto report = request_rules(damaged);
    if (report && all) last_order_check_ = Clock::now();
    if (report && report->changed) {
      spdlog::warn(kRestoredMessage);
    }
  }
  const std::string now = problem();
  if (now == before || stopped()) return;
  if (!now.empty()) spdlog::warn("lb: cannot maintain the iptables rules for IPVS: {}", now);
  on_loss_();
}

void Rules::poll(netlink::Socket& socket) {
  std::unique_lock lock{mutex_};
  const auto sizes = sizes_;
  const std::uint64_t changes = changes_;
  // A problem is not attributed to a family, so all families are repaired.
  const bool all = !problem_.empty() || Clock::now() - last_order_check_ >= kOrderCheckInterval;
  lock.unlock();
  const auto found = headers(socket);
  if (!found && netlink::is_passing(found.error())) return;
  const auto header = [&found](const std::string& name) {
    const auto set = found ? found->find(name) : std::map<std::string, Header>::const_iterator{};
    return !found || set == found->end() ? Header{} : set->second;
  };
  const auto is_damaged = [&](const Prefix& range) {
    return std::any_of(
        kExpectedReferences.begin(), kExpectedReferences.end(), [&](const SetReferences& expected) {
          return header(set_name(range.address.family(), expected.kind)).references !=
                 expected.rules;
        });
  };
  std::vector<Prefix> damaged;
  for (const Prefix& range : ranges_) {
    if (all || is_damaged(range)) damaged.push_back(range);
  }
  if (!damaged.empty()) repair(damaged, all);
  if (!sizes) return;
  const bool sizes_match = std::all_of(sizes->begin(), sizes->end(), [&](const auto& expected) {
    return header(expected.first).elements.value_or(expected.second) == expected.second;
  });
  lock.lock();
  const bool unchanged = changes == changes_ && !stopped_;
  lock.unlock();
  // Report a mismatch only once, because each report restarts the balancer's read of the kernel.
  if (sizes_match || !unchanged || reported_changes_ == changes) return;
  reported_changes_ = changes;
  on_loss_();
}

}  // namespace muster::lb::ipset
