#include "network/io/policy_enforcer.hpp"

#include <algorithm>
#include <optional>
#include <spdlog/spdlog.h>
#include <unistd.h>
#include <utility>

#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/thread_pool.hpp>

#include "base/time.hpp"
#include "network/core/addresses.hpp"
#include "network/io/links.hpp"
#include "network/io/policy_connections.hpp"
#include "network/io/policy_schema.hpp"
#include "network/io/policy_watch.hpp"

namespace muster::network {
namespace {

constexpr Duration kPolicyTick{1'000};
constexpr Duration kPolicyCheckInterval{30'000};
/// A plugin that has read the previous mode may create the tables again within this time.
constexpr Duration kPolicyRemovalTime{10'000};
/// Keeps a fight with another process from using a whole core.
constexpr Duration kPolicyRepairPause{50};
/// Reading the tables or conntrack takes at most one part in this many of the thread's time.
constexpr int kPolicyIdleFactor = 50;

/// A counter restarts at zero when its table is replaced.
std::uint64_t counter_increase(std::uint64_t before, std::uint64_t now) {
  return now >= before ? now - before : now;
}

/// Returns true if a running container that muster-cni has protected is missing from the rules.
bool has_lost_rules(netlink::Socket& socket, const std::vector<ContainerFile>& containers) {
  auto routes = netlink::Socket::open(NETLINK_ROUTE);
  return routes && std::ranges::any_of(containers, [&](const ContainerFile& file) {
           // muster-cni sets `delays_reuse` only while policy is on.
           if (file.group.empty() || !file.delays_reuse) return false;
           // The link comes up after the rules are added, so it is checked first.
           const auto link = links::find(*routes, container_interface(file.address));
           return link && *link && (*link)->is_up &&
                  !find_policy_element(socket, policy_schema::kContainers, file.address);
         });
}

}  // namespace

/// All members belong to the worker thread, except for post() and the destructor.
class PolicyEnforcer::Worker {
 public:
  Worker(boost::asio::any_io_executor control, std::function<void(Report)> on_report)
      : control_{std::move(control)},
        on_report_{std::make_shared<std::function<void(Report)>>(std::move(on_report))} {}
  Worker(const Worker&) = delete;
  Worker& operator=(const Worker&) = delete;
  ~Worker() {
    thread_.stop();
    thread_.join();
  }

  void post(std::function<void()> job) { boost::asio::post(thread_, std::move(job)); }
  void configure(Settings settings, std::optional<Memberships> containers);
  void update(const MembershipChanges& changes);

 private:
  bool is_on() const { return settings_.node.policy_mode != PolicyMode::off; }
  bool open();
  void turn_off();
  void flush();
  void reconcile(bool rebuild);
  void watch();
  void repair();
  void schedule_tick();
  void tick();
  void end_denied_connections();
  void send_report();

  boost::asio::any_io_executor control_;
  std::shared_ptr<std::function<void(Report)>> on_report_;
  boost::asio::thread_pool thread_{1};
  boost::asio::steady_timer tick_timer_{thread_};
  boost::asio::steady_timer repair_timer_{thread_};
  std::optional<PolicyTable> table_;
  std::optional<PolicyWatch> watch_;
  std::optional<boost::asio::posix::stream_descriptor> descriptor_;

  Settings settings_;
  PolicyPeers peers_;
  MembershipChanges pending_;
  std::shared_ptr<const std::vector<ContainerFile>> containers_ =
      std::make_shared<const std::vector<ContainerFile>>();
  std::int64_t containers_version_ = 0;
  std::string error_;
  bool ticking_ = false;
  bool starting_ = true;  // the tables have been neither checked nor removed yet
  bool repaired_ = false;
  bool repair_scheduled_ = false;
  bool sweep_due_ = false;  // open connections may no longer be allowed
  TimePoint last_check_{};
  TimePoint next_optional_check_{};
  TimePoint next_repair_{};
  TimePoint next_sweep_{};
  TimePoint remove_until_{};
  std::optional<PolicyCounts> counts_;  // empty before the first report
  std::map<Denial, std::uint64_t> denials_;
};

void PolicyEnforcer::Worker::configure(Settings settings, std::optional<Memberships> containers) {
  settings_ = std::move(settings);
  if (containers) peers_.containers = *std::move(containers);
  peers_.containers_complete = settings_.containers_complete;
  peers_.nodes = settings_.nodes;
  peers_.edges = settings_.edges;
  peers_.nodes_complete = settings_.nodes_complete;
  if (is_on()) {
    sweep_due_ = true;
    reconcile(false);
  } else {
    turn_off();
    remove_until_ = Clock::now() + kPolicyRemovalTime;
  }
  if (!std::exchange(ticking_, true)) schedule_tick();
}

void PolicyEnforcer::Worker::turn_off() {
  starting_ = false;
  pending_.clear();
  descriptor_.reset();
  watch_.reset();
  auto table = PolicyTable::open();
  const auto removed = table ? table->remove() : Result<std::size_t>{table.error()};
  if (!removed) {
    spdlog::warn("policy: cannot remove the nftables table {}: {}", kPolicyTable,
                 removed.error().message());
  }
}

/// Returns false after setting `error_`.
bool PolicyEnforcer::Worker::open() {
  if (watch_) return true;
  auto table = PolicyTable::open();
  auto opened = table ? PolicyWatch::open(table->socket().port()) : table.error();
  if (!opened) {
    error_ = "cannot open a netlink socket: " + opened.error().message();
    return false;
  }
  table_.emplace(std::move(*table));
  watch_.emplace(std::move(*opened));
  descriptor_.emplace(thread_, ::dup(watch_->fd()));
  watch();
  return true;
}

void PolicyEnforcer::Worker::update(const MembershipChanges& changes) {
  // Changes that are already queued join the same transaction.
  if (pending_.empty()) post([this] { flush(); });
  for (const auto& [address, group] : changes) {
    pending_.insert_or_assign(address, group);
    const auto old = peers_.containers.find(address);
    if (old != peers_.containers.end() && !old->second.empty()) sweep_due_ = true;
    if (group) {
      peers_.containers.insert_or_assign(address, *group);
    } else {
      peers_.containers.erase(address);
    }
  }
}

void PolicyEnforcer::Worker::flush() {
  if (pending_.empty() || !is_on()) return;
  if (!error_.empty() || !table_->update(settings_.node, pending_)) reconcile(false);
  pending_.clear();
}

void PolicyEnforcer::Worker::reconcile(bool rebuild) {
  last_check_ = Clock::now();
  if (!open()) return;
  const auto directory = StateDirectory::open(settings_.directory);
  if (!directory) {
    error_ = "cannot open " + settings_.directory + ": " + directory.error().message();
    return;
  }
  if (std::exchange(starting_, false) &&
      has_lost_rules(table_->socket(), directory->containers())) {
    repaired_ = true;
  }
  containers_version_ = directory->containers_version();
  const auto outcome = table_->reconcile(settings_.node, peers_, *directory, rebuild);
  error_.clear();
  if (!outcome) {
    error_ = "cannot apply the nftables table " + std::string{kPolicyTable} + ": " +
             outcome.error().message();
  } else if (*outcome == PolicyTable::Outcome::rebuilt) {
    counts_ = PolicyCounts{};
    denials_.clear();
    sweep_due_ = true;
  }
  containers_ = std::make_shared<const std::vector<ContainerFile>>(directory->containers());
  next_optional_check_ = last_check_ + (Clock::now() - last_check_) * kPolicyIdleFactor;
}

void PolicyEnforcer::Worker::watch() {
  descriptor_->async_wait(boost::asio::posix::stream_descriptor::wait_read,
                          [this](const ErrorCode& error) {
                            if (error || !watch_) return;
                            const PolicyWatch::Change change = watch_->drain();
                            if (change == PolicyWatch::Change::foreign) repair();
                            if (change == PolicyWatch::Change::unknown) reconcile(false);
                            watch();
                          });
}

/// Replaces the tables, because a comparison would miss a rule that was edited in place.
void PolicyEnforcer::Worker::repair() {
  if (std::exchange(repair_scheduled_, true)) return;
  repair_timer_.expires_at(next_repair_);
  repair_timer_.async_wait([this](const ErrorCode& error) {
    repair_scheduled_ = false;
    if (error || !is_on()) return;
    repaired_ = true;
    reconcile(true);
    next_repair_ = Clock::now() + kPolicyRepairPause;
  });
}

void PolicyEnforcer::Worker::schedule_tick() {
  tick_timer_.expires_after(kPolicyTick);
  tick_timer_.async_wait([this](const ErrorCode& error) {
    if (!error) tick();
  });
}

void PolicyEnforcer::Worker::tick() {
  const TimePoint now = Clock::now();
  if (!is_on()) {
    turn_off();
    ticking_ = now < remove_until_;
    if (ticking_) schedule_tick();
    return;
  }
  const auto directory = StateDirectory::open(settings_.directory);
  const bool files_changed = directory && directory->containers_version() != containers_version_;
  if (!error_.empty() || now - last_check_ >= kPolicyCheckInterval ||
      (files_changed && now >= next_optional_check_)) {
    reconcile(false);
  } else if (files_changed) {
    containers_ = std::make_shared<const std::vector<ContainerFile>>(directory->containers());
  }
  if (sweep_due_ && error_.empty() && now >= next_sweep_) end_denied_connections();
  send_report();
  schedule_tick();
}

void PolicyEnforcer::Worker::end_denied_connections() {
  // Missing knowledge must not end a connection.
  if (!settings_.containers_complete || !settings_.nodes_complete) return;
  const TimePoint start = Clock::now();
  sweep_due_ = false;
  const auto ended =
      delete_denied_flows(table_->socket(), settings_, *containers_, table_->remote_containers());
  if (!ended) {
    spdlog::warn("policy: cannot end connections that are no longer allowed: {}",
                 ended.error().message());
  } else if (*ended > 0) {
    spdlog::debug("policy: ended {} connections that are no longer allowed", *ended);
  }
  next_sweep_ = start + (Clock::now() - start) * kPolicyIdleFactor;
}

void PolicyEnforcer::Worker::send_report() {
  Report report{.error = error_,
                .repaired = std::exchange(repaired_, false),
                .containers = containers_,
                .counts = {},
                .denials = {}};
  const PolicyCounts counts = table_ ? read_policy_counts(table_->socket()) : PolicyCounts{};
  if (table_ && counts != counts_) {
    // The metrics start at zero, even if a previous run has left counters.
    const PolicyCounts before = std::exchange(counts_, counts).value_or(counts);
    report.counts = {counter_increase(before.denied, counts.denied),
                     counter_increase(before.audited, counts.audited),
                     counter_increase(before.unknown_source, counts.unknown_source)};
    auto denials = read_denials(table_->socket());
    for (const auto& [denial, packets] : denials) {
      const std::uint64_t increase = counter_increase(denials_[denial], packets);
      if (increase > 0) report.denials.emplace(denial, increase);
    }
    denials_ = std::move(denials);
  }
  boost::asio::post(control_, [weak = std::weak_ptr{on_report_}, report = std::move(report)] {
    if (const auto on_report = weak.lock()) (*on_report)(report);
  });
}

PolicyEnforcer::PolicyEnforcer(boost::asio::any_io_executor control,
                               std::function<void(Report)> on_report)
    : worker_{std::make_unique<Worker>(std::move(control), std::move(on_report))} {}

PolicyEnforcer::~PolicyEnforcer() = default;

void PolicyEnforcer::configure(Settings settings) {
  worker_->post([worker = worker_.get(), settings = std::move(settings)]() mutable {
    worker->configure(std::move(settings), std::nullopt);
  });
}

void PolicyEnforcer::configure(Settings settings, Memberships containers) {
  worker_->post([worker = worker_.get(), settings = std::move(settings),
                 containers = std::move(containers)]() mutable {
    worker->configure(std::move(settings), std::move(containers));
  });
}

void PolicyEnforcer::update(MembershipChanges changes) {
  worker_->post(
      [worker = worker_.get(), changes = std::move(changes)] { worker->update(changes); });
}

}  // namespace muster::network
