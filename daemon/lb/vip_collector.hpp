#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <vector>

#include <boost/asio/any_io_executor.hpp>

#include "daemon/queries/task_index.hpp"
#include "lb/io/balancer.hpp"

namespace muster::daemon {

/// Copies the status of VIPs from the balancer in slices, so that the control thread applies
/// changes between them. A VIP that disappears before its slice is omitted.
///
/// The constructor runs on the control thread, and takes the first slice. take() runs
/// on a worker, while the control thread keeps running.
class VipCollector {
 public:
  using Statuses = std::vector<lb::VipStatus>;

  enum class Detail : std::uint8_t {
    brief,  // see Balancer::brief_statuses_of()
    full,
    with_tasks,  // also all tasks, which the statuses then reflect exactly
  };
  struct Collected {
    Statuses vips;
    StoredTasks tasks = {};
    std::chrono::nanoseconds control_time{0};  // the CPU time of the later slices
  };

  VipCollector(boost::asio::any_io_executor control, const lb::Balancer& balancer,
               const TaskIndex& index, std::vector<Vip> vips, Detail detail);

  /// Completes the list, and adds the latest connection counts.
  Collected take();

 private:
  void on_control_thread(const std::function<void()>& step);
  Statuses read(const std::vector<Vip>& vips) const;
  void add_slice();
  void update_changed();

  boost::asio::any_io_executor control_;
  const lb::Balancer& balancer_;
  const TaskIndex& index_;
  std::vector<Vip> vips_;
  Detail detail_;
  Statuses statuses_;                           // of the first `vips_`
  std::vector<std::uint32_t> first_revisions_;  // only with Detail::with_tasks
  std::function<void(Statuses&)> recount_;
  std::chrono::nanoseconds control_time_{0};
};

}  // namespace muster::daemon
