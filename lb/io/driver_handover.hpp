#pragma once

#include "lb/io/kernel.hpp"

namespace muster::lb {

/// Removes the kernel state of the previous driver and guard, which serve until the current driver
/// has the whole state (docs/adr/012-changing-drivers.md). Control thread only.
class DriverHandover {
 public:
  /// `worker` has one thread, and is joined before this is destroyed.
  DriverHandover(Shared& shared, asio::thread_pool& worker, const Capabilities& current,
                 const OpenedDriver::Host& host);

  /// While the previous driver serves, an empty table would refuse the VIPs that it does not have
  /// yet. A missing table is therefore reported as another schema, which waits for the whole state.
  void defer_missing_table(Result<KernelState>& state) const;
  /// Starts an attempt. Call it only when all VIPs and routes are in place.
  void remove_previous();
  bool has_started() const noexcept { return has_started_; }

 private:
  /// The kernel state that still needs removal. The worker changes a copy.
  struct Remains {
    std::string driver;  // the current one
    std::string table;
    std::string ipset_helper;
    std::string current_guard;  // empty once no other guard remains
    bool has_previous_driver = false;

    Result<std::size_t> remove();
    Result<std::size_t> remove_driver();
  };

  Shared& shared_;
  asio::thread_pool& worker_;
  Remains remains_;
  BackgroundJob job_{shared_.control};
  bool has_started_ = false;
};

}  // namespace muster::lb
