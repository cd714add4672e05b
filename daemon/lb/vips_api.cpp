#include "daemon/lb/vips_api.hpp"

#include <algorithm>
#include <functional>
#include <optional>
#include <string_view>

#include "base/io/cpu_time.hpp"
#include "daemon/lb/dry_run.hpp"
#include "daemon/state/cluster_state.hpp"
#include "metrics/http_encoding.hpp"

namespace muster::daemon {
namespace {

// The interval between refreshes is a multiple of their cost. It is longer in a quiet cluster,
// where only connection counts change.
constexpr Duration kMinRefreshInterval{1'500};  // shorter than the status page's poll interval
constexpr int kRefreshFactor = 50;
constexpr int kQuietRefreshFactor = 500;
constexpr Duration kMaxQuietInterval{10'000};
/// After a change, the kernel update, slow start and related changes follow within this time.
constexpr Duration kSettleTime{5'000};
constexpr std::size_t kMaxOpenVips = 20;
/// Active clients have one of the last few versions.
constexpr std::size_t kMaxCachedResponses = 8;

/// Returns nothing unless `text` is a comma-separated list of at most kMaxOpenVips numbers.
std::optional<std::set<std::uint64_t>> parse_vip_ids(std::string_view text) {
  std::set<std::uint64_t> ids;
  while (!text.empty()) {
    const std::string_view part = text.substr(0, text.find(','));
    text.remove_prefix(std::min(part.size() + 1, text.size()));
    const auto id = parse_number<std::uint64_t>(part);
    if (!id || ids.size() == kMaxOpenVips) return std::nullopt;
    ids.insert(*id);
  }
  return ids;
}

/// Exceeds all versions of the previous run, because each version lasts over a millisecond.
std::uint64_t initial_feed_version() {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return static_cast<std::uint64_t>(std::chrono::duration_cast<Duration>(now).count());
}

/// Converts VIP by VIP, so that the whole list never exists as structs of api/.
HttpResponse vips_response(const VipFeed::Vips& vips, bool planned) {
  constexpr std::size_t kBytesPerRow = 256;  // of a VIP or a backend
  std::size_t rows = vips.size();
  for (const auto& vip : vips) rows += vip.backends.size();
  api::JsonText text;
  text.reserve(rows * kBytesPerRow);
  text.open('[');
  for (const auto& vip : vips) {
    api::Vip entry = describe_vip(vip);
    if (planned) entry.planned = true;
    text.add(entry);
  }
  text.close(']');
  return list_response(std::move(text));
}

}  // namespace

VipsApi::VipsApi(boost::asio::any_io_executor control, const ClusterState& state,
                 const lb::Balancer* balancer, lb::Policy default_policy)
    : control_{std::move(control)},
      state_{state},
      balancer_{balancer},
      default_policy_{default_policy},
      feed_{initial_feed_version()} {}

/// Without a balancer, the sample has all VIPs instead of `vips`.
VipsApi::Sample VipsApi::start_sample(std::vector<Vip> vips, VipCollector::Detail detail) const {
  if (balancer_ != nullptr) {
    return [collector = VipCollector{control_, *balancer_, state_.task_index(), std::move(vips),
                                     detail}]() mutable { return collector.take(); };
  }
  return
      [cluster = deferred_snapshot(state_.view()), policy = default_policy_,
       tasks = detail == VipCollector::Detail::with_tasks ? state_.view().list() : StoredTasks{}] {
        return VipCollector::Collected{.vips = plan_local_vips(cluster(), policy), .tasks = tasks};
      };
}

Reply VipsApi::list(const Request& request) const {
  const VipFilter filter{request.text("vip"), state_.task_index()};
  // Without a balancer, even one VIP is planned from all tasks.
  const bool visits_all = balancer_ == nullptr || filter.empty();
  Cost cost = visits_all ? cost_of(state_.view().tasks().size()) : Cost::some;
  if (cost == Cost::listing && !request.has_turn) return Queue::lists;
  std::vector<Vip> vips;
  if (balancer_ != nullptr) {
    vips = filter.select(*balancer_);
    cost = cost_of(count_backends(*balancer_, vips));
    if (cost == Cost::listing && !request.has_turn) return Queue::lists;
  }
  const bool is_summary = request.text("summary") == "true";
  const auto detail = is_summary ? VipCollector::Detail::brief : VipCollector::Detail::full;
  auto build = [sample = start_sample(std::move(vips), detail), filter, is_summary,
                is_planned = balancer_ == nullptr] {
    VipCollector::Collected all = sample();
    if (is_planned) std::erase_if(all.vips, [&](const auto& vip) { return !filter.matches(vip); });
    HttpResponse response = is_summary ? list_response(convert_all(all.vips, summarize_vip))
                                       : vips_response(all.vips, is_planned);
    response.control_time = all.control_time;
    return response;
  };
  return {std::move(build), std::max(cost, Cost::some)};  // it may wait for the kernel's counters
}

/// Returns true if a refresh is due, and then counts it as done.
bool VipsApi::start_refresh(TimePoint now) {
  const auto& history = state_.changes().all();
  const std::uint64_t latest = history.empty() ? 0 : history.front().id;
  if (std::exchange(latest_change_, latest) != latest) changed_at_ = now;
  const Duration cost = refresh_cost_.load();
  Duration interval = std::max(kMinRefreshInterval, cost * kRefreshFactor);
  if (now - changed_at_ > kSettleTime) {
    interval = std::max(interval, std::min(kMaxQuietInterval, cost * kQuietRefreshFactor));
  }
  if (now - refreshed_at_ < interval) return false;
  refreshed_at_ = now;
  return true;
}

void VipsApi::refresh_feed(const Sample& sample) {
  const auto start = thread_cpu_time();
  VipCollector::Collected all = sample();
  feed_.update(std::move(all.vips), std::move(all.tasks));
  cache_.clear();
  refresh_cost_ = std::chrono::ceil<Duration>(thread_cpu_time() - start + all.control_time);
}

HttpResponse VipsApi::feed_response(const Selection& selection) {
  const std::uint64_t since = feed_.has_history_since(selection.since) ? selection.since : 0;
  const std::size_t first = selection.since == 0 ? selection.first : 0;
  const bool shared = selection.open.empty() && selection.filter.empty();
  if (const auto cached = cache_.find({since, first}); shared && cached != cache_.end()) {
    return cached->second;
  }
  HttpResponse response{.body = first > 0 ? feed_.first_page(first, selection.filter)
                                          : feed_.changes(since, selection.open, selection.filter)};
  if (!shared || cache_.size() >= kMaxCachedResponses) return response;
  metrics::compress(response);
  return cache_.emplace(std::pair{since, first}, std::move(response)).first->second;
}

Reply VipsApi::changes(const Request& request) {
  const auto since = request.number<std::uint64_t>("since");
  const auto open = parse_vip_ids(request.text("open"));
  const auto first = request.number<std::size_t>("first");
  if (!since) return text_reply(400, "since: expected a number, 0 for everything");
  if (!open) return text_reply(400, "open: expected up to 20 VIP IDs, like 3,17");
  if (!first && request.has("first")) return text_reply(400, "first: expected a number of VIPs");
  if (!request.has_turn) return Queue::lists;  // the feed belongs to the thread of the lists
  Sample sample;
  if (start_refresh(Clock::now())) {
    sample = start_sample(balancer_ == nullptr ? std::vector<Vip>{} : balancer_->known_vips(),
                          VipCollector::Detail::with_tasks);
  }
  Selection selection{*since, first.value_or(0), *open,
                      VipFilter{request.text("vip"), state_.task_index()}};
  return {[this, sample = std::move(sample), selection = std::move(selection)] {
            if (sample) refresh_feed(sample);
            if (feed_.is_loaded()) return feed_response(selection);
            return text_response("the VIP list is still loading; retry the request\n", 503);
          },
          Cost::listing};
}

}  // namespace muster::daemon
