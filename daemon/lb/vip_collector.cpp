#include "daemon/lb/vip_collector.hpp"

#include <algorithm>
#include <future>
#include <memory>
#include <ranges>
#include <utility>

#include <boost/asio/post.hpp>

#include "base/io/bulk.hpp"
#include "base/io/cpu_time.hpp"
#include "daemon/lb/listings.hpp"
#include "lb/core/vip_table.hpp"

namespace muster::daemon {
namespace {

/// A slice takes some milliseconds.
constexpr std::size_t kSliceBackends = 4'000;
/// For fewer VIPs, the balancer would query the kernel for each VIP's open connections.
constexpr std::size_t kMinSliceVips = 65;

}  // namespace

VipCollector::VipCollector(boost::asio::any_io_executor control, const lb::Balancer& balancer,
                           const TaskIndex& index, std::vector<Vip> vips, Detail detail)
    : control_{std::move(control)},
      balancer_{balancer},
      index_{index},
      vips_{std::move(vips)},
      detail_{detail} {
  if (detail == Detail::with_tasks) first_revisions_.assign_range(index.revisions());
  statuses_.reserve(vips_.size());
  add_slice();
  recount_ = balancer_.recount();
}

VipCollector::Collected VipCollector::take() {
  StoredTasks tasks;
  while (statuses_.size() < vips_.size()) on_control_thread([this] { add_slice(); });
  if (detail_ == Detail::with_tasks) {
    on_control_thread([this, &tasks] {
      update_changed();
      tasks = index_.all();
    });
  }
  std::erase_if(statuses_,
                [](const auto& vip) { return vip.name.empty() && vip.backends.empty(); });
  recount_(statuses_);
  return {.vips = std::move(statuses_), .tasks = std::move(tasks), .control_time = control_time_};
}

void VipCollector::on_control_thread(const std::function<void()>& step) {
  auto task = std::make_shared<std::packaged_task<void()>>([this, &step] {
    const auto start = thread_cpu_time();
    step();
    control_time_ += thread_cpu_time() - start;
  });
  std::future<void> done = task->get_future();
  boost::asio::post(control_, [control = control_, task = std::move(task)] {
    post_bulk(control, [task] { (*task)(); });
  });
  done.get();  // the HTTP server keeps the control thread running until its work has ended
}

VipCollector::Statuses VipCollector::read(const std::vector<Vip>& vips) const {
  return detail_ == Detail::brief ? balancer_.brief_statuses_of(vips) : balancer_.statuses_of(vips);
}

void VipCollector::add_slice() {
  std::vector<Vip> slice;
  std::size_t backends = 0;
  for (std::size_t next = statuses_.size(); next < vips_.size(); ++next) {
    const bool is_full = backends >= kSliceBackends && slice.size() >= kMinSliceVips;
    if (is_full && vips_.size() - next >= kMinSliceVips) break;
    slice.push_back(vips_[next]);
    backends += 1 + balancer_.table().count_backends(vips_[next]);
  }
  statuses_.append_range(read(slice) | std::views::as_rvalue);
}

/// Reads those VIPs again whose tasks may have changed since the first slice.
void VipCollector::update_changed() {
  if (std::ranges::equal(index_.revisions(), first_revisions_)) return;
  std::vector<Vip> changed;
  std::vector<lb::VipStatus*> outdated;
  for (lb::VipStatus& status : statuses_) {
    if (!index_.has_vip_changed(first_revisions_, label_host(status))) continue;
    changed.push_back(status.vip);
    outdated.push_back(&status);
  }
  for (Statuses current = read(changed); auto&& [old, fresh] : std::views::zip(outdated, current)) {
    *old = std::move(fresh);
  }
}

}  // namespace muster::daemon
