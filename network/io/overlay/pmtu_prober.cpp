#include "network/io/overlay/pmtu_prober.hpp"

#include <algorithm>
#include <spdlog/spdlog.h>
#include <utility>

#include <boost/asio/this_coro.hpp>

#include "base/io/task_group.hpp"
#include "base/io/token.hpp"
#include "network/io/overlay/path_probe.hpp"

namespace muster::network {

namespace asio = boost::asio;

PmtuProber::PmtuProber(asio::any_io_executor control, std::function<void()> on_change)
    : control_{std::move(control)}, on_change_{std::move(on_change)}, timer_{control_} {}

void PmtuProber::set_paths(std::vector<Path> paths) {
  const bool begins = paths_.empty() && !paths.empty();
  paths_ = std::move(paths);
  const auto is_gone = [this](const IpAddress& node) {
    return std::ranges::find(paths_, node, &Path::node) == paths_.end();
  };
  std::erase_if(reduced_mtus_, [&](const auto& entry) { return is_gone(entry.first); });
  std::erase_if(verified_, is_gone);
  std::erase_if(failures_, [&](const auto& entry) { return is_gone(entry.first); });
  if (begins) timer_.cancel();
}

std::optional<bool> PmtuProber::carries_full_mtu(const IpAddress& node) const {
  if (reduced_mtus_.contains(node)) return false;
  return verified_.contains(node) ? std::optional{true} : std::nullopt;
}

bool PmtuProber::is_unresponsive(const IpAddress& node) const {
  const auto failures = failures_.find(node);
  return failures != failures_.end() && failures->second >= kMaxFailures;
}

asio::awaitable<void> PmtuProber::run() {
  co_await asio::this_coro::throw_if_cancelled(false);
  TaskGroup probes{control_};
  for (std::size_t next = 0;; ++next) {
    const auto count = static_cast<Duration::rep>(std::max<std::size_t>(paths_.size(), 1));
    timer_.expires_at(paths_.empty() ? TimePoint::max()
                                     : Clock::now() + std::max(kMinProbeInterval, kRound / count));
    (void)co_await timer_.async_wait(kToken);  // set_paths() also ends the wait
    const auto state = co_await asio::this_coro::cancellation_state;
    if (state.cancelled() != asio::cancellation_type::none) break;
    if (paths_.empty() || in_flight_.size() >= kMaxConcurrentProbes) continue;
    const Path path = paths_[next % paths_.size()];
    if (in_flight_.insert(path.node).second) probes.spawn(probe(path));
  }
  co_await asio::this_coro::reset_cancellation_state(asio::disable_cancellation());
  probes.stop();
  co_await probes.join();
}

asio::awaitable<void> PmtuProber::probe(Path path) {
  // Paths often share a bottleneck, so the last result is a good first guess.
  const auto known = reduced_mtus_.find(path.node);
  const std::uint32_t guess = known == reduced_mtus_.end() ? last_reduced_mtu_ : known->second;
  const auto size = co_await probe_path(path.from, path.to, path.mtu, guess);
  in_flight_.erase(path.node);
  if (std::ranges::find(paths_, path) != paths_.end()) record_result(path, size);
}

void PmtuProber::record_result(const Path& path, std::optional<std::uint32_t> size) {
  const auto known = reduced_mtus_.find(path.node);
  if (size) failures_.erase(path.node);
  if (!size) {
    ++failures_[path.node];
    verified_.erase(path.node);  // a reduced MTU stays in effect until the node responds
  } else if (*size >= path.mtu) {
    verified_.insert(path.node);
    if (known == reduced_mtus_.end()) return;
    reduced_mtus_.erase(known);
    spdlog::info("network: full-sized packets reach {} again", path.node.to_string());
    on_change_();
  } else if (known == reduced_mtus_.end() || known->second != *size) {
    reduced_mtus_[path.node] = last_reduced_mtu_ = *size;
    spdlog::warn(
        "network: the path to {} carries container packets of at most {} bytes instead of {}; "
        "lowering the MTU of the route",
        path.node.to_string(), *size, path.mtu);
    on_change_();
  }
}

}  // namespace muster::network
