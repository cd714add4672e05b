#include "daemon/marathon/marathon_discovery.hpp"

#include <cstddef>
#include <spdlog/spdlog.h>
#include <utility>

#include "base/task_identity.hpp"
#include "daemon/state/cluster_state.hpp"
#include "host/assigned_addresses.hpp"

namespace muster::daemon {
namespace {

/// All tasks of a Marathon have its form of ID, so a sample suffices. The limit bounds the cost of
/// other frameworks with many tasks.
constexpr std::size_t kMaxSampledTaskIds = 32;

bool has_marathon_task(const cluster::Table& view, const FrameworkId& framework) {
  auto row = view.rows().lower_bound({framework, TaskId{}});
  for (std::size_t i = 0; i < kMaxSampledTaskIds; ++i, ++row) {
    if (row == view.rows().end() || row->first.framework != framework) return false;
    if (is_marathon_task(row->first.task, row->second.value->name())) return true;
  }
  return false;
}

}  // namespace

MarathonDiscovery::MarathonDiscovery(Context context, marathon::Client::Cluster cluster)
    : context_{std::move(context)},
      clients_{context_.runtime.control(), context_.runtime.workers,
               context_.runtime.config.marathon,
               [this](const MarathonUpdate& update) {
                 context_.deliver(context_.checks.observe(update, Clock::now()));
               },
               add_discovery_callbacks(std::move(cluster))} {
  context_.checks.set_discovering();
}

marathon::Client::Cluster MarathonDiscovery::add_discovery_callbacks(
    marathon::Client::Cluster cluster) const {
  cluster.has_results = [this](const FrameworkId& framework) {
    const auto known = context_.checks.marathons().find(framework);
    return known != context_.checks.marathons().end() && known->second.results_valid;
  };
  cluster.is_master_local = [this] { return is_master_local(); };
  return cluster;
}

void MarathonDiscovery::poll(const Role& role, TaskGroup& tasks) {
  const TimePoint now = Clock::now();
  const bool follows = context_.runtime.config.marathon.discovers && role.is_publisher &&
                       !role.is_configured && context_.observer != nullptr;
  context_.checks.elect(follows);
  withdraw_stale_results(now);
  if (context_.checks.take_wants_snapshot(now)) {
    for (const auto& [framework, url] : clients_.urls()) clients_.reset(framework);
  }
  clients_.follow(follows ? select_urls() : marathon::DiscoveredClients::Urls{}, tasks);
}

/// A Marathon stays selected after its last task has ended, because its apps may be suspended.
marathon::DiscoveredClients::Urls MarathonDiscovery::select_urls() const {
  const cluster::Table& view = context_.state.view();
  const auto& marathons = context_.checks.marathons();
  marathon::DiscoveredClients::Urls urls;
  const auto consider = [&](const FrameworkId& framework, const std::string& url) {
    if (view.frameworks().get(framework) == nullptr) return;
    const auto known = marathons.find(framework);
    const bool is_watched = known != marathons.end() && known->second.results_valid;
    if (is_watched ||
        (urls.size() < cluster::Checks::kMaxMarathons && has_marathon_task(view, framework))) {
      urls.try_emplace(framework, url);
    }
  };
  for (const auto& [framework, url] : context_.observer->webui_urls()) consider(framework, url);
  // A new master lists a framework only after it or one of its agents has reregistered.
  for (const auto& [framework, url] : clients_.urls()) consider(framework, url);
  return urls;
}

/// The results of a departed watcher need no deletion, because they expire on each node.
void MarathonDiscovery::withdraw_stale_results(TimePoint now) {
  std::vector<FrameworkId> stale;
  for (const auto& [framework, marathon] : context_.checks.marathons()) {
    if (!marathon.own) {
      expiry_.forget(framework);
    } else if (expiry_.is_expired(framework, clients_.last_contact(framework), now)) {
      stale.push_back(framework);
    }
  }
  for (const FrameworkId& framework : stale) {
    spdlog::info("Marathon: discarding the outdated results of framework {}", framework.str());
    expiry_.forget(framework);
    clients_.reset(framework);
    context_.deliver(context_.checks.withdraw(framework));
  }
}

bool MarathonDiscovery::is_master_local() const {
  const std::optional<IpAddress> master = context_.observer->leader_address();
  if (!master) return false;
  if (master->is_loopback()) return true;
  auto assigned = host::AssignedAddresses::read();
  return assigned && assigned->interface_of(*master).has_value();
}

}  // namespace muster::daemon
