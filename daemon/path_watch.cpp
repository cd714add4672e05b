#include "daemon/path_watch.hpp"

#include <algorithm>
#include <spdlog/spdlog.h>
#include <utility>

#include <boost/asio/this_coro.hpp>

#include "base/io/task_group.hpp"
#include "base/io/token.hpp"
#include "network/io/path_probe.hpp"

namespace muster::daemon {

namespace asio = boost::asio;

PathWatch::PathWatch(asio::any_io_executor control, std::function<void()> on_news)
    : control_{std::move(control)}, on_news_{std::move(on_news)}, timer_{control_} {}

void PathWatch::want(std::vector<Path> paths) {
  const bool begins = paths_.empty() && !paths.empty();
  paths_ = std::move(paths);
  const auto is_gone = [this](const IpAddress& node) {
    return std::ranges::find(paths_, node, &Path::node) == paths_.end();
  };
  std::erase_if(smaller_, [&](const auto& entry) { return is_gone(entry.first); });
  std::erase_if(whole_, is_gone);
  if (begins) timer_.cancel();
}

std::optional<bool> PathWatch::is_whole(const IpAddress& node) const {
  if (smaller_.contains(node)) return false;
  return whole_.contains(node) ? std::optional{true} : std::nullopt;
}

asio::awaitable<void> PathWatch::run() {
  co_await asio::this_coro::throw_if_cancelled(false);
  TaskGroup probes{control_};
  for (std::size_t next = 0;; ++next) {
    const auto count = static_cast<Duration::rep>(std::max<std::size_t>(paths_.size(), 1));
    timer_.expires_at(paths_.empty() ? TimePoint::max()
                                     : Clock::now() + std::max(kFastest, kRound / count));
    (void)co_await timer_.async_wait(kToken);  // want() ends it, too
    const auto state = co_await asio::this_coro::cancellation_state;
    if (state.cancelled() != asio::cancellation_type::none) break;
    if (paths_.empty() || under_way_.size() >= kAtOnce) continue;
    const Path path = paths_[next % paths_.size()];
    if (under_way_.insert(path.node).second) probes.spawn(probe(path));
  }
  co_await asio::this_coro::reset_cancellation_state(asio::disable_cancellation());
  probes.stop();
  co_await probes.join();
}

asio::awaitable<void> PathWatch::probe(Path path) {
  // Paths through one switch or tunnel are mostly alike.
  const auto known = smaller_.find(path.node);
  const std::uint32_t guess = known == smaller_.end() ? found_last_ : known->second;
  const auto size = co_await network::probe_path(path.from, path.to, path.mtu, guess);
  under_way_.erase(path.node);
  if (std::ranges::find(paths_, path) != paths_.end()) note(path, size);
}

void PathWatch::note(const Path& path, std::optional<std::uint32_t> size) {
  const auto known = smaller_.find(path.node);
  if (!size) {
    whole_.erase(path.node);  // what was known of a smaller one holds until it answers
  } else if (*size >= path.mtu) {
    whole_.insert(path.node);
    if (known == smaller_.end()) return;
    smaller_.erase(known);
    spdlog::info("network: full-sized packets reach {} again", path.node.to_string());
    on_news_();
  } else if (known == smaller_.end() || known->second != *size) {
    smaller_[path.node] = found_last_ = *size;
    spdlog::warn(
        "network: the path to {} carries container packets of at most {} bytes instead of {}; "
        "lowering the MTU of the route",
        path.node.to_string(), *size, path.mtu);
    on_news_();
  }
}

}  // namespace muster::daemon
