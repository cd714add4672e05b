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
#include "network/io/overlay_kernel.hpp"
#include "network/io/tunnel_watch.hpp"

namespace muster::network {

namespace asio = boost::asio;

class Overlay::Impl : public std::enable_shared_from_this<Impl> {
 public:
  Impl(asio::any_io_executor control, std::function<void()> on_news)
      : control_{std::move(control)}, on_news_{std::move(on_news)}, timer_{control_} {}

  void want(OverlayWish wish) {
    if (wish_ != nullptr && *wish_ == wish) return;
    wish_ = std::make_shared<const OverlayWish>(std::move(wish));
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
  void work(bool look);
  void finish(const KernelOutcome& outcome, bool looked);
  void watch();
  void wait(asio::posix::stream_descriptor& descriptor);
  void look_in(Duration time);

  asio::any_io_executor control_;
  std::function<void()> on_news_;
  std::thread worker_;  // of the last work, or of the one under way
  asio::steady_timer timer_;
  std::shared_ptr<const OverlayWish> wish_;                                    // null: none yet
  std::shared_ptr<OverlayKernel> kernel_ = std::make_shared<OverlayKernel>();  // the worker's
  std::optional<TunnelWatch> watch_;
  std::vector<std::unique_ptr<asio::posix::stream_descriptor>> descriptors_;
  std::uint32_t device_ = 0;
  bool changed_ = false;  // what is wished, since the worker last began
  bool look_ = true;      // at what is there
  bool works_now_ = false;
  bool stopped_ = false;
  LogOnce log_once_;
};

/// One thing at a time; what is wished meanwhile is done next.
void Overlay::Impl::start() {
  if (works_now_ || stopped_ || !wish_ || (!changed_ && !look_)) return;
  works_now_ = true;
  const bool look = std::exchange(look_, false);
  changed_ = false;
  try {
    work(look);
  } catch (const std::system_error& error) {
    KernelOutcome outcome;
    outcome.trouble = std::string{"cannot start the tunnel thread: "} + error.what();
    finish(outcome, look);
  }
}

/// A thread for each work: between two, mostly 30 s, it would keep more memory than all else that
/// is known of a thousand nodes.
void Overlay::Impl::work(bool look) {
  if (worker_.joinable()) worker_.join();  // it has said how it ended
  worker_ = std::thread{
      [weak = weak_from_this(), kernel = kernel_, control = control_, wish = wish_, look] {
        const KernelOutcome outcome = kernel->keep(*wish, look);
        asio::post(control, [weak, outcome, look] {
          if (const auto self = weak.lock()) self->finish(outcome, look);
        });
      }};
}

void Overlay::Impl::finish(const KernelOutcome& outcome, bool looked) {
  works_now_ = false;
  if (stopped_) return;
  const bool stood = status_.works;
  status_.works = outcome.works;
  status_.trouble = outcome.trouble;
  bool news = stood != outcome.works;
  if (outcome.used && status_.used != *outcome.used) {
    status_.used = *outcome.used;
    news = true;
  }
  status_.took = outcome.took;
  device_ = outcome.device;
  if (!outcome.trouble.empty()) log_once_.warn("network: " + outcome.trouble);
  if (looked && stood && outcome.changed > 0 && !changed_) {
    ++status_.mended;
    news = true;
    log_once_.warn("network: restored " + std::to_string(outcome.changed) +
                   " kernel entries of the overlay network that another process had changed");
  }
  if (!watch_) watch();
  if (news) on_news_();
  look_in(outcome.works ? kLook : kRetry);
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
        if (self->watch_->drain(self->device_)) self->look_in(kPause);
        self->wait(descriptor);
      });
}

/// Sooner, if that was said before.
void Overlay::Impl::look_in(Duration time) {
  const TimePoint at = Clock::now() + time;
  if (time < kLook && timer_.expiry() > Clock::now() && timer_.expiry() <= at) return;
  timer_.expires_at(at);
  timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& error) {
    const auto self = weak.lock();
    if (error || self == nullptr) return;
    self->look_ = true;
    self->start();
  });
}

Overlay::Overlay(asio::any_io_executor control, std::function<void()> on_news)
    : impl_{std::make_shared<Impl>(std::move(control), std::move(on_news))} {}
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
