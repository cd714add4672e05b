#include "daemon/lb/api_vip_changes.hpp"

#include <charconv>
#include <functional>
#include <optional>
#include <set>
#include <string_view>
#include <utility>

#include "daemon/lb/dry_run.hpp"
#include "dns/io/sockets.hpp"
#include "metrics/http_encoding.hpp"

namespace muster::daemon {
namespace {

// Readings of a large cluster are further apart: for so many times as long as one takes. Where
// nothing has happened only numbers of connections move, and they have more time.
constexpr Duration kLeastPause{2'000};
constexpr int kPauseFactor = 50;
constexpr int kQuietFactor = 500;
constexpr Duration kLongestQuiet{10'000};
/// After a change the kernel is yet to be told, backends warm up, and others change with it.
constexpr Duration kSettling{5'000};
constexpr std::size_t kMaxOpen = 20;
/// Answers that are kept: viewers of today know one of the last few states.
constexpr std::size_t kMaxTold = 8;

std::optional<std::uint64_t> number_in(std::string_view text) {
  std::uint64_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc{} || end != text.data() + text.size()) return std::nullopt;
  return number;
}

/// None: not a list of numbers, or too long a one.
std::optional<std::set<std::uint64_t>> numbers_in(std::string_view text) {
  std::set<std::uint64_t> numbers;
  while (!text.empty()) {
    const std::string_view one = text.substr(0, text.find(','));
    text.remove_prefix(std::min(one.size() + 1, text.size()));
    const auto number = number_in(one);
    if (!number || numbers.size() == kMaxOpen) return std::nullopt;
    numbers.insert(*number);
  }
  return numbers;
}

// A daemon's first state comes after all of the one before it: no state takes less than a
// millisecond.
std::uint64_t first_state() {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return static_cast<std::uint64_t>(
      std::chrono::duration_cast<std::chrono::milliseconds>(now).count());
}

}  // namespace

struct VipChanges::Reading {
  VipFeed::Vips vips;
  std::function<void(VipFeed::Vips&)> recount;
  VipFeed::Tasks tasks;
  std::function<ClusterDelta()> planned;  // where this node does not balance: to be rehearsed
  Duration took{0};                       // on the control thread
};

VipChanges::VipChanges() : feed_{first_state()} {}

bool VipChanges::is_due(const RecentChanges& changes, TimePoint now) {
  const auto& all = changes.all();
  const std::string newest = all.empty() ? "" : std::to_string(all.front().id) + all.front().text;
  if (newest != std::exchange(newest_, newest)) changed_ = now;
  Duration pause = std::max(kLeastPause, cost_.load() * kPauseFactor);
  if (now - changed_ > kSettling) {
    pause = std::max(pause, std::min(kLongestQuiet, cost_.load() * kQuietFactor));
  }
  if (now - read_ < pause) return false;
  read_ = now;
  return true;
}

std::shared_ptr<const VipChanges::Reading> VipChanges::read(const ApiSources& from) {
  const TimePoint began = Clock::now();
  auto reading = std::make_shared<Reading>();
  reading->tasks = from.cluster.view().list();
  if (from.balancer == nullptr) {
    reading->planned = all_of(from.cluster.view());
  } else {
    reading->vips = from.balancer->vips();
    reading->recount = from.balancer->recount();
  }
  reading->took = std::chrono::ceil<Duration>(Clock::now() - began);
  return reading;
}

void VipChanges::take(const Reading& reading) {
  VipFeed::Vips vips = reading.vips;
  if (reading.recount) reading.recount(vips);
  const TimePoint began = Clock::now();
  if (reading.planned) {
    const std::vector<IpAddress> node = dns::local_addresses();
    vips = rehearse(reading.planned(), {node.begin(), node.end()});
  }
  feed_.update(std::move(vips), reading.tasks);
  told_.clear();
  cost_ = reading.took + std::chrono::ceil<Duration>(Clock::now() - began);
}

HttpResponse VipChanges::tell(const Wanted& wanted) {
  const std::uint64_t since = feed_.remembers(wanted.since) ? wanted.since : 0;
  const std::size_t first = wanted.since == 0 ? wanted.first : 0;
  const auto make = [&] {
    return HttpResponse{200,
                        "application/json",
                        first > 0 ? feed_.first(first, wanted.filter)
                                  : feed_.changes(since, wanted.open, wanted.filter),
                        {}};
  };
  if (!wanted.open.empty() || !wanted.filter.empty()) return make();
  const auto known = told_.find({since, first});
  if (known != told_.end()) return known->second;
  if (told_.size() >= kMaxTold) return make();
  HttpResponse response = make();
  metrics::compress(response);
  return told_.emplace(std::pair{since, first}, std::move(response)).first->second;
}

Answer VipChanges::answer(const ApiSources& from, const HttpRequest& request) {
  const auto parameter = [&request](const char* name) {
    const auto found = request.query.find(name);
    return found == request.query.end() ? std::string_view{} : std::string_view{found->second};
  };
  const auto since = number_in(parameter("since"));
  const auto open = numbers_in(parameter("open"));
  const auto first = request.query.contains("first") ? number_in(parameter("first")) : 0;
  if (!since) return [] { return as_text("since: expected a number, 0 for everything\n", 400); };
  if (!open) return [] { return as_text("open: expected up to 20 VIP IDs, like 3,17\n", 400); };
  if (!first) return [] { return as_text("first: expected a number of VIPs\n", 400); };
  std::shared_ptr<const Reading> reading;
  if (is_due(from.changes, Clock::now())) reading = read(from);
  return {[self = shared_from_this(), reading = std::move(reading),
           wanted = Wanted{.since = *since,
                           .first = *first,
                           .open = *open,
                           .filter = VipFilter{parameter("vip"), from.cluster.view()}}] {
            if (reading) self->take(*reading);
            if (!self->feed_.is_filled())
              return as_text("the VIP list is still loading; retry the request\n", 503);
            return self->tell(wanted);
          },
          Cost::listing};
}

}  // namespace muster::daemon
