#include "network/io/overlay.hpp"

#include <chrono>
#include <optional>
#include <spdlog/spdlog.h>
#include <system_error>
#include <thread>
#include <utility>

#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/io/log_once.hpp"
#include "network/io/overlay_inspection.hpp"
#include "network/io/overlay_kernel.hpp"
#include "network/io/tunnel_watch.hpp"

namespace muster::network {

namespace asio = boost::asio;

class Overlay::Impl : public std::enable_shared_from_this<Impl> {
 public:
  Impl(asio::any_io_executor control, std::function<void()> on_change)
      : control_{std::move(control)}, on_change_{std::move(on_change)}, timer_{control_} {}

  void want(OverlayWish wish) {
    if (desired_ != nullptr && *desired_ == wish) return;
    // Other nodes come and go without a full check, but the checks depend on these.
    check_due_ = check_due_ || desired_ == nullptr || desired_->networks != wish.networks ||
                 desired_->node != wish.node ||
                 desired_->plan.members.empty() != wish.plan.members.empty();
    desired_ = std::make_shared<const OverlayWish>(std::move(wish));
    changed_ = true;
    start();
  }
  void stop() {
    if (std::exchange(stopped_, true)) return;
    timer_.cancel();
    for (auto& descriptor : descriptors_) descriptor->release();
    descriptors_.clear();
    if (worker_.joinable()) worker_.join();
  }

  Status status_;

 private:
  void start();
  void run_worker(bool look, bool repairs);
  void finish(const KernelOutcome& outcome, const std::optional<Inspection>& inspection,
              bool repairs);
  bool record_inspection(const Inspection& inspection);
  void count_repair(std::size_t entries);
  void watch();
  void wait(asio::posix::stream_descriptor& descriptor);
  void schedule_check(Duration time);

  asio::any_io_executor control_;
  std::function<void()> on_change_;
  std::thread worker_;  // runs or ran the latest reconciliation
  asio::steady_timer timer_;
  std::shared_ptr<const OverlayWish> desired_;  // null until the first want()
  std::shared_ptr<OverlayKernel> kernel_ = std::make_shared<OverlayKernel>();  // worker only
  std::optional<TunnelWatch> watch_;
  std::vector<std::unique_ptr<asio::posix::stream_descriptor>> descriptors_;
  std::uint32_t device_ = 0;
  bool changed_ = false;   // the desired state changed since the worker started
  bool check_due_ = true;  // the next run must reread the kernel state
  bool check_scheduled_ = false;
  bool running_ = false;
  bool stopped_ = false;
  LogOnce log_once_;
};

/// Starts a reconciliation if one is due and none is running.
void Overlay::Impl::start() {
  if (running_ || stopped_ || !desired_ || (!changed_ && !check_due_)) return;
  running_ = true;
  const bool look = std::exchange(check_due_, false);
  // If the desired state is the same as before, every change that the worker makes is a repair.
  const bool repairs = !std::exchange(changed_, false);
  try {
    run_worker(look, repairs);
  } catch (const std::system_error& error) {
    KernelOutcome outcome;
    outcome.trouble = std::string{"cannot start the tunnel thread: "} + error.what();
    finish(outcome, std::nullopt, false);
  }
}

/// Uses a new thread each time, because an idle thread would retain more memory than the state of a
/// thousand nodes.
void Overlay::Impl::run_worker(bool look, bool repairs) {
  if (worker_.joinable()) worker_.join();  // it has already posted its result
  worker_ = std::thread{[weak = weak_from_this(), kernel = kernel_, control = control_,
                         wish = desired_, look, repairs] {
    const KernelOutcome outcome = kernel->keep(*wish, look);
    std::optional<Inspection> inspection;
    if (look) inspection = inspect_overlay(*wish, outcome.works);
    asio::post(control, [weak, outcome, inspection = std::move(inspection), repairs] {
      if (const auto self = weak.lock()) self->finish(outcome, inspection, repairs);
    });
  }};
}

void Overlay::Impl::count_repair(std::size_t entries) {
  ++status_.mended;
  log_once_.warn("network: restored " + std::to_string(entries) +
                 " kernel entries of the overlay network that another process had changed");
}

/// Returns true if the daemon must update its state.
bool Overlay::Impl::record_inspection(const Inspection& inspection) {
  if (!inspection.links) {
    schedule_check(kRetry);
    return false;
  }
  const ContainerLinks& links = *inspection.links;
  const bool status_changed = links.repaired > 0 || status_.containers != links.containers;
  if (links.repaired > 0) count_repair(links.repaired);
  status_.containers = links.containers;
  status_.routing_problems = inspection.routing;
  if (inspection.firewall) status_.firewall_problems = *inspection.firewall;
  return status_changed;
}

void Overlay::Impl::finish(const KernelOutcome& outcome,
                           const std::optional<Inspection>& inspection, bool repairs) {
  running_ = false;
  if (stopped_) return;
  const bool worked_before = status_.works;
  status_.works = outcome.works;
  status_.trouble = outcome.trouble;
  const std::string refusal = outcome.refused ? outcome.trouble : std::string{};
  bool status_changed = worked_before != outcome.works || status_.refusal != refusal;
  status_.refusal = refusal;
  if (inspection && record_inspection(*inspection)) status_changed = true;
  if (outcome.used && status_.used != *outcome.used) {
    status_.used = *outcome.used;
    status_changed = true;
  }
  status_.took = outcome.took;
  device_ = outcome.device;
  if (!outcome.trouble.empty()) log_once_.warn("network: " + outcome.trouble);
  if (repairs && worked_before && outcome.changed > 0) {
    count_repair(outcome.changed);
    status_changed = true;
  }
  if (!watch_) watch();
  if (status_changed) on_change_();
  const bool healthy = status_.trouble.empty() && status_.routing_problems.empty() &&
                       status_.firewall_problems.empty();
  if (!outcome.works) schedule_check(kRetry);
  schedule_check(healthy ? kCheckInterval : kProblemInterval);
  start();
}

void Overlay::Impl::watch() {
  auto opened = TunnelWatch::open(kernel_->port());
  if (!opened) {
    log_once_.warn(
        "network: cannot monitor the kernel, so changes by other processes are detected only every "
        "30 s: " +
        opened.error().message());
    return;
  }
  watch_.emplace(std::move(*opened));
  for (const int fd : {watch_->routes(), watch_->tables()}) {
    descriptors_.push_back(std::make_unique<asio::posix::stream_descriptor>(control_, fd));
    wait(*descriptors_.back());
  }
}

void Overlay::Impl::wait(asio::posix::stream_descriptor& descriptor) {
  descriptor.async_wait(
      asio::posix::stream_descriptor::wait_read,
      [weak = weak_from_this(), &descriptor](const boost::system::error_code& error) {
        const auto self = weak.lock();
        if (error || self == nullptr || self->stopped_) return;
        const TunnelWatch::Change change = self->watch_->drain(self->device_);
        if (change == TunnelWatch::Change::overlay) self->schedule_check(kRepairDelay);
        if (change == TunnelWatch::Change::surroundings) self->schedule_check(kInspectionDelay);
        self->wait(descriptor);
      });
}

/// Schedules a check of the kernel state, unless an earlier one is pending.
void Overlay::Impl::schedule_check(Duration time) {
  const TimePoint at = Clock::now() + time;
  if (check_scheduled_ && timer_.expiry() <= at) return;
  check_scheduled_ = true;
  timer_.expires_at(at);
  timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& error) {
    const auto self = weak.lock();
    if (error || self == nullptr) return;
    self->check_scheduled_ = false;
    self->check_due_ = true;
    self->start();
  });
}

Overlay::Overlay(asio::any_io_executor control, std::function<void()> on_change)
    : impl_{std::make_shared<Impl>(std::move(control), std::move(on_change))} {}
Overlay::~Overlay() {
  impl_->stop();
}
void Overlay::stop() {
  impl_->stop();
}
void Overlay::want(OverlayWish wish) {
  impl_->want(std::move(wish));
}
const Overlay::Status& Overlay::status() const noexcept {
  return impl_->status_;
}

}  // namespace muster::network
