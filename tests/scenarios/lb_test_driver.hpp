#pragma once

#include <string>
#include <utility>
#include <vector>

#include "lb/io/balancer.hpp"
#include "lb/io/driver_choice.hpp"

namespace muster::lb {

/// Both parts of a real driver, for tests that use them from one thread.
class TestDriver {
 public:
  TestDriver(std::string name, std::string helper)
      : name_{std::move(name)}, helper_{std::move(helper)} {}

  Result<Capabilities> open(const DriverConfig& config) {
    auto opened = open_driver(name_, config, helper_);
    if (!opened) {
      open_detail_ = opened.error().detail;
      return opened.error().code;
    }
    opened_ = *std::move(opened);
    return opened_.capabilities;
  }
  std::string detail() const { return opened_.driver ? opened_.driver->detail() : open_detail_; }
  Result<std::vector<std::string>> cleanup() const {
    return lb::cleanup("muster", {}, {}, helper_);
  }

  Driver& writer() const { return *opened_.driver; }
  void adopt(const KernelState& state) const { writer().adopt(state); }
  bool untouched() const { return writer().untouched(); }
  Result<void> apply(const Transaction& transaction) const { return writer().apply(transaction); }
  ForeignChanges drain_monitor() const { return writer().drain_monitor(); }

  Result<KernelState> read() const { return opened_.reader->read(); }
  Result<std::vector<SlotCount>> read_counts() const { return opened_.reader->read_counts(); }
  Result<std::size_t> flush_udp(const StaleJudge& judge) const {
    return opened_.reader->flush_udp(judge);
  }

 private:
  std::string name_;
  std::string helper_;
  std::string open_detail_;
  OpenedDriver opened_;
};

}  // namespace muster::lb
