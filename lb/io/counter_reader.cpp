#include "lb/io/counter_reader.hpp"

#include <algorithm>
#include <utility>

#include <boost/asio/post.hpp>

namespace muster::lb {
namespace {

/// The pause after a read is this multiple of its duration, and at least kMinCounterPause.
constexpr int kCounterPause = 20;
constexpr Duration kMinCounterPause{500};
/// How long a response waits for a read, which may be queued behind other work.
constexpr Duration kCounterTimeout{300};

}  // namespace

CounterReader::Totals CounterReader::read(Duration min_age) {
  if (Clock::now() - last_read_ < min_age) return nullptr;
  last_read_ = Clock::now();
  DriverReader& reader = host_.reader();
  auto counts = reader.read_counts();
  return counts ? counter_.update(std::move(*counts), reader.take_removed_counts()) : nullptr;
}

void CounterReader::refresh() {
  if (running_read_.valid() || Clock::now() < next_refresh_) return;
  std::promise<Totals> result;
  running_read_ = result.get_future();
  asio::post(worker_, [this, weak = weak_from_this(), result = std::move(result)]() mutable {
    result.set_value(read());
    asio::post(shared_.control, [weak, took = Clock::now() - last_read_] {
      const auto self = weak.lock();
      if (!self) return;
      self->next_refresh_ =
          Clock::now() + std::max<Clock::duration>(kMinCounterPause, took * kCounterPause);
      self->publish(std::exchange(self->running_read_, {}).get());
    });
  });
}

void CounterReader::refresh_on_scrape() {
  metrics_->on_scrape([weak = weak_from_this(), control = shared_.control] {
    asio::post(control, [weak] {
      if (const auto self = weak.lock()) self->refresh();
    });
  });
}

void CounterReader::publish(Totals totals) {
  if (!totals) return;
  totals_ = std::move(totals);
  auto names = std::make_shared<std::map<Vip, std::string>>();
  for (const auto& [vip, total] : totals_->vips) {
    if (total.shown) names->emplace(vip, shared_.table.name_of(vip));
  }
  metrics_->show(totals_, std::move(names));
}

void CounterReader::fill_in(const Totals& totals, Statuses& vips) {
  if (!totals) return;
  for (VipStatus& status : vips) {
    const auto total = totals->vips.find(status.vip);
    if (total == totals->vips.end()) continue;
    status.connections = total->second.connections;
    for (VipStatus::B& backend : status.backends) {
      const auto count = total->second.backends.find(backend.endpoint);
      if (count != total->second.backends.end()) backend.connections = count->second.connections;
    }
  }
}

std::function<void(CounterReader::Statuses&)> CounterReader::recount() const {
  return [totals = running_read_](Statuses& vips) {
    if (!totals.valid() || totals.wait_for(kCounterTimeout) != std::future_status::ready) return;
    fill_in(totals.get(), vips);
  };
}

}  // namespace muster::lb
