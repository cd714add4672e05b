#include "lb/io/driver_handover.hpp"

#include "lb/io/bpf/driver.hpp"
#include "lb/io/bpf/pins.hpp"
#include "lb/io/ipvs/cleanup.hpp"
#include "lb/io/nft/driver.hpp"

namespace muster::lb {

DriverHandover::DriverHandover(Shared& shared, asio::thread_pool& worker,
                               const Capabilities& current, const OpenedDriver::Host& host)
    : shared_{shared},
      worker_{worker},
      remains_{current.driver, shared.options.table, host.ipset_helper, current.guard,
               host.has_previous_driver} {}

void DriverHandover::defer_missing_table(Result<KernelState>& state) const {
  if (state && state->schema == KernelState::Schema::absent && remains_.has_previous_driver) {
    state->schema = KernelState::Schema::other;
  }
}

void DriverHandover::remove_previous() {
  if (job_.is_running()) return;
  has_started_ = true;
  const auto remove = [remains = remains_] mutable {
    const auto removed = remains.remove();
    return std::pair{removed, remains};
  };
  job_.start(worker_, remove, [this](const std::pair<Result<std::size_t>, Remains>& result) {
    const auto& [removed, remains] = result;
    remains_ = remains;
    if (!removed) {
      shared_.metrics.error("handover");
      shared_.log.warn("lb: cannot remove the previous driver's kernel state: " +
                       removed.error().message());
    } else if (*removed > 0) {
      shared_.log.warn("lb: switched to driver " + remains.driver +
                       " and removed the previous driver's kernel state");
    }
  });
}

Result<std::size_t> DriverHandover::Remains::remove() {
  if (!current_guard.empty()) {
    const auto done = ipvs::remove_guards({ipvs::guard_table(table), ipset_helper}, current_guard);
    if (!done) return done.error();
    current_guard.clear();
  }
  if (driver == "bpf" || !bpf::pinned(table)) return remove_driver();
  const auto unpinned = retire_bpf(table);  // its TCP connections do not depend on the programs
  if (!unpinned) return unpinned.error();
  const auto rest = remove_driver();
  return rest ? Result<std::size_t>{*rest + unpinned->size()} : rest;
}

/// IPVS's connections need its services, so those stay for as long as one is open. They accept no
/// new connections, because another task may have taken over a removed backend's address.
Result<std::size_t> DriverHandover::Remains::remove_driver() {
  if (!has_previous_driver) return 0U;
  const ipvs::Layout layout{ipvs::guard_table(table), ipset_helper};
  const bool was_ipvs = driver != "ipvs";
  const auto open = was_ipvs ? ipvs::drain(layout) : 0U;
  if (!open) return open.error();
  if (*open > 0) return 0U;
  const auto removed = was_ipvs ? ipvs::cleanup(layout) : clean_up_nft(table);
  if (!removed) return removed.error();
  has_previous_driver = false;
  return removed->size();
}

}  // namespace muster::lb
