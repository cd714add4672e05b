// What the Balancer says of its Vips: what is declared, beside what the kernel has of it.

#include <algorithm>
#include <functional>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include <boost/asio/post.hpp>

#include "lb/io/balancer_impl.hpp"

namespace muster::lb {
namespace {

/// Counts that are not older are good enough.
constexpr Duration kLeastCounterAge{500};
/// After a reading the kernel is left alone for so many times as long as it took.
constexpr int kCounterPause = 20;
/// Somebody waits for a reading, which may have to wait for other work.
constexpr Duration kCounterPatience{300};

/// Who gets new connections, sorted.
std::vector<Endpoint> taking(const AppliedTable& table, const Vip& vip) {
  std::vector<Endpoint> found;
  const auto applied = table.find(vip);
  if (applied == table.end() || !applied->second.selector) return found;
  const FoundSlots& slots = applied->second.slots;
  for (std::size_t i = 0; i < applied->second.selector->size && i < slots.size(); ++i) {
    if (slots[i]) found.push_back(*slots[i]);
  }
  std::sort(found.begin(), found.end());
  found.erase(std::unique(found.begin(), found.end()), found.end());
  return found;
}

void fill_in(const ConnectionTotals& totals, std::vector<Balancer::VipStatus>& vips) {
  for (Balancer::VipStatus& status : vips) {
    const auto total = totals.vips.find(status.vip);
    if (total == totals.vips.end()) continue;
    status.connections = total->second.connections;
    for (Balancer::VipStatus::B& backend : status.backends) {
      const auto count = total->second.backends.find(backend.endpoint);
      if (count != total->second.backends.end()) backend.connections = count->second.connections;
    }
  }
}

}  // namespace

Balancer::VipStatus Balancer::Impl::vip_status(const Vip& vip) const {
  const VipTable& table = shared_.table;
  const Programmer& programmer = host_->programmer();
  VipStatus status{.name = table.name_of(vip),
                   .vip = vip,
                   .backends = {},
                   .connections = 0,
                   .quarantined = programmer.is_quarantined(vip)};
  const auto resting = table.outliers().resting(vip);
  const auto out = table.probes().ejections(vip);
  const auto starting = table.slow_start().starting(vip);
  const auto standby = table.standby(vip);
  const auto service = table.warmed_up(vip);
  if (service) {
    status.policy = service->policy;
    status.affinity_seconds = service->affinity_seconds;
  }
  std::vector<Endpoint> in_kernel = taking(programmer.applied(), vip);
  for (const Backend& backend : service ? service->backends : std::vector<Backend>{}) {
    const auto found = std::lower_bound(in_kernel.begin(), in_kernel.end(), backend.endpoint);
    const bool takes = found != in_kernel.end() && *found == backend.endpoint;
    if (takes) in_kernel.erase(found);
    const std::uint16_t weight = takes ? std::max<std::uint16_t>(backend.weight, 1) : 0;
    // Not all may be left out at a time.
    const bool rests = backend.weight == 0 &&
                       (resting.contains(backend.endpoint) || out.contains(backend.endpoint));
    status.backends.push_back({.endpoint = backend.endpoint,
                               .weight = weight,
                               .rests = rests,
                               .starts = starting.contains(backend.endpoint),
                               .stands_by = std::ranges::binary_search(standby, backend.endpoint),
                               .pending = weight != backend.weight});
  }
  for (const Endpoint& endpoint : in_kernel) {
    status.backends.push_back({.endpoint = endpoint, .weight = 1, .pending = true});
  }
  return status;
}

std::vector<Balancer::VipStatus> Balancer::Impl::vips() {
  count();
  connections_->note_look();
  std::vector<Vip> known = shared_.table.vips();
  const auto declared = static_cast<std::ptrdiff_t>(known.size());
  for (const auto& [vip, applied] : host_->programmer().applied()) {
    if (applied.selector && !std::binary_search(known.begin(), known.begin() + declared, vip)) {
      known.push_back(vip);
    }
  }
  std::vector<VipStatus> all;
  all.reserve(known.size());
  for (const Vip& vip : known) all.push_back(vip_status(vip));
  if (totals_) fill_in(*totals_, all);
  return all;
}

void Balancer::Impl::count_on_scrape() {
  connections_->on_scrape([weak = weak_from_this(), control = control_] {
    asio::post(control, [weak] {
      if (const auto self = weak.lock()) self->count();
    });
  });
}

/// Somebody looks. The counters alone cost little; IPVS has them among all the rest.
void Balancer::Impl::count() {
  if (!has_separate_counters()) {
    if (!std::exchange(counters_wanted_, true)) wake_.cancel();
    return;
  }
  if (counting_ || Clock::now() < count_due_) return;
  counting_ = std::make_shared<Reading>();
  asio::post(worker_, [this, weak = weak_from_this(), control = control_, reading = counting_,
                       &driver = host_->driver()] {
    const TimePoint began = Clock::now();
    std::shared_ptr<const ConnectionTotals> totals;
    const auto counts = driver.read_counts();
    if (counts) totals = counter_.update(*counts, driver.take_removed_counts());
    const auto took = std::chrono::ceil<Duration>(Clock::now() - began);
    {
      const std::scoped_lock lock{reading->mutex};
      reading->totals = totals;
    }
    reading->done.notify_all();
    asio::post(control, [weak, totals = std::move(totals), took]() mutable {
      const auto self = weak.lock();
      if (!self) return;
      self->counting_.reset();
      self->count_due_ = Clock::now() + std::max(kLeastCounterAge, took * kCounterPause);
      if (totals) self->publish_counts(std::move(totals));
    });
  });
}

std::function<void(std::vector<Balancer::VipStatus>&)> Balancer::Impl::recount() const {
  return [reading = counting_](std::vector<VipStatus>& vips) {
    if (!reading) return;
    std::unique_lock lock{reading->mutex};
    reading->done.wait_for(lock, kCounterPatience, [&] { return reading->totals != nullptr; });
    if (reading->totals) fill_in(*reading->totals, vips);
  };
}

}  // namespace muster::lb
