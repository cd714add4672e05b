#pragma once

#include <cerrno>
#include <cstddef>
#include <functional>
#include <mutex>
#include <set>
#include <string>
#include <sys/eventfd.h>
#include <unistd.h>
#include <utility>
#include <variant>
#include <vector>

#include "lb/io/kernel/driver.hpp"

namespace muster::testing {

/// A kernel in memory; it outlives the drivers opened on it, as a real one does.
class FakeKernel {
 public:
  FakeKernel() : news_{::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)} {}
  FakeKernel(const FakeKernel&) = delete;
  FakeKernel& operator=(const FakeKernel&) = delete;
  ~FakeKernel() { ::close(news_); }

  lb::KernelState state;
  lb::RouteSources routes;
  lb::RouteSources sources;  // what find_sources() finds
  std::size_t routes_changed = 0;
  std::vector<lb::UdpKeep> flushes;
  std::vector<lb::UdpKeep> forgotten;  // clients with affinity
  int flushes_to_refuse = 0;
  int routes_to_refuse = 0;
  int reads_to_refuse = 0;
  std::size_t writes = 0;  // transactions that were carried out
  std::size_t calls = 0;   // everything that can fail
  std::size_t reads = 0;
  bool untouched = false;  // nobody else writes, and the driver knows

  /// This call fails, counted from 1; 0: none does.
  std::size_t fail_at = 0;
  int fail_with = EBUSY;
  /// Any transaction that names one of these is refused.
  std::set<Vip> poison;
  /// Seen by the tests after each transaction.
  std::function<void(const lb::KernelState&)> after_write = [](const lb::KernelState&) {};
  /// On the other thread, before it is judged what is stale.
  std::function<void(const lb::StaleJudge&)> while_flushing = [](const lb::StaleJudge&) {};
  /// On the other thread, before it is read.
  std::function<void()> while_reading = [] {};
  std::string driver_name = "fake";
  std::mutex mutex;  // read() and flush_udp() come from another thread

  std::size_t vips() {
    const std::scoped_lock lock{mutex};
    return state.vips.size();
  }
  /// Somebody else takes everything away.
  void flush_all() {
    {
      const std::scoped_lock lock{mutex};
      state = {};
    }
    ::eventfd_write(news_, 1);
  }
  bool loses_notifications = false;
  int news() const { return news_; }

 private:
  int news_;
};

/// Implements both parts of a driver. It has no state apart from the kernel.
class FakeDriver final : public lb::Driver, public lb::DriverReader {
 public:
  explicit FakeDriver(FakeKernel& kernel) : kernel_{kernel} {}

  lb::PolicyChoice choose_policy(lb::Policy requested, bool /*is_split*/) const override {
    return {requested == lb::Policy::least_connections ? lb::Policy::random : requested};
  }
  bool needs_samples() const override { return false; }
  std::optional<lb::OpenCounts> read_open_connections(const Vip&) override { return std::nullopt; }
  bool routes_outdated() const override { return false; }
  Result<std::vector<lb::SlotCount>> read_counts() override { return take_removed_counts(); }
  std::vector<lb::SlotCount> take_removed_counts() override { return {}; }
  bool may_have_connected_since(TimePoint) override { return false; }
  Result<lb::ConnectionSamples> sample_connections() override { return lb::ConnectionSamples{}; }
  Result<std::size_t> flush_untranslated_tcp(const std::vector<Vip>&) override { return 0U; }
  std::optional<Result<lb::ForwardOutcome>> keep_own_forward(
      const lb::forward::Acceptance&) override {
    return std::nullopt;
  }

  Result<lb::KernelState> read() override {
    kernel_.while_reading();
    const std::scoped_lock lock{kernel_.mutex};
    ++kernel_.reads;
    if (kernel_.reads_to_refuse > 0) {
      --kernel_.reads_to_refuse;
      return error(EMFILE);
    }
    if (fails()) return error(kernel_.fail_with);
    return kernel_.state;
  }

  void adopt(const lb::KernelState&) override {}
  bool untouched() override {
    const std::scoped_lock lock{kernel_.mutex};
    return kernel_.untouched;
  }

  Result<void> apply(const lb::Transaction& transaction) override {
    const std::scoped_lock lock{kernel_.mutex};
    if (!transaction.reset && transaction.commands.empty()) return {};
    if (fails()) return error(kernel_.fail_with);
    lb::KernelState next = transaction.reset
                               ? lb::KernelState{.schema = lb::KernelState::Schema::current}
                               : kernel_.state;
    if (next.schema != lb::KernelState::Schema::current) return error(ENOENT);
    for (const lb::Command& command : transaction.commands) {
      if (!carry_out(command, next)) return error(EEXIST);
    }
    kernel_.state = std::move(next);
    ++kernel_.writes;
    kernel_.after_write(kernel_.state);
    return {};
  }

  Result<std::size_t> publish_routes(const lb::RouteSources& sources) override {
    const std::scoped_lock lock{kernel_.mutex};
    if (fails()) return error(kernel_.fail_with);
    if (kernel_.routes_to_refuse > 0) {
      --kernel_.routes_to_refuse;
      return error(EINVAL);
    }
    const std::size_t changed = kernel_.routes == sources ? 0 : 1;
    kernel_.routes = sources;
    kernel_.routes_changed += changed;
    return changed;
  }

  lb::RouteSources find_sources(const lb::RouteSources&) override { return kernel_.sources; }

  Result<std::size_t> flush_udp(const lb::StaleJudge& judge) override {
    if (judge.keep().empty()) return std::size_t{0};  // the sweep at startup finds no flows
    kernel_.while_flushing(judge);
    const std::scoped_lock lock{kernel_.mutex};
    if (kernel_.flushes_to_refuse > 0) {
      --kernel_.flushes_to_refuse;
      return error(EBUSY);
    }
    kernel_.flushes.push_back(judge.keep());
    return std::size_t{0};
  }

  Result<std::size_t> forget_clients(const lb::StaleJudge& judge) override {
    const std::scoped_lock lock{kernel_.mutex};
    kernel_.forgotten.push_back(judge.keep());
    return std::size_t{0};
  }

  int monitor_fd() const noexcept override { return kernel_.news(); }
  lb::ForeignChanges drain_monitor() override {
    eventfd_t count = 0;
    return {.own_state = ::eventfd_read(kernel_.news(), &count) == 0,
            .is_unconfirmed = kernel_.loses_notifications};
  }

  Result<std::vector<std::string>> cleanup() {
    const std::scoped_lock lock{kernel_.mutex};
    kernel_.state = {};
    kernel_.routes = {};
    return std::vector<std::string>{"everything"};
  }

  std::string detail() const override { return {}; }

 private:
  static ErrorCode error(int number) { return {number, boost::system::system_category()}; }
  bool fails() { return ++kernel_.calls == kernel_.fail_at; }

  bool carry_out(const lb::Command& command, lb::KernelState& next) {
    if (const auto* put = std::get_if<lb::PutHairpin>(&command)) {
      return next.hairpin.insert(put->address).second;
    }
    if (const auto* drop = std::get_if<lb::DropHairpin>(&command)) {
      return next.hairpin.erase(drop->address) == 1;
    }
    const bool poisoned = std::visit(
        [this](const auto& c) {
          if constexpr (requires { c.vip; }) return kernel_.poison.contains(c.vip);
          return false;
        },
        command);
    return !poisoned && lb::apply(command, next.vips);
  }

  FakeKernel& kernel_;
};

inline lb::DriverOpener fake_driver_opener(FakeKernel& kernel) {
  return [&kernel](const lb::DriverConfig&) -> lb::OpenResult {
    return lb::OpenedDriver{
        {.driver = kernel.driver_name, .has_separate_counters = kernel.driver_name == "nft"},
        std::make_unique<FakeDriver>(kernel),
        std::make_unique<FakeDriver>(kernel)};
  };
}

}  // namespace muster::testing
