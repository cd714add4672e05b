#include "daemon/marathon/marathon_status.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "daemon/http/responses.hpp"
#include "marathon/core/discovery.hpp"

namespace muster::daemon {
namespace {

std::vector<api::MarathonServer> describe_servers(
    const std::vector<marathon::Client::Server>& servers, TimePoint now) {
  return convert_all(servers, [now](const auto& server) {
    return api::MarathonServer{.url = server.url,
                               .framework_id = server.framework.str(),
                               .version = server.version,
                               .state = server.state,
                               .last_answer_seconds = seconds_since(server.last_answer, now),
                               .last_error = server.last_error};
  });
}

/// Returns the address of the node that is connected to this Marathon.
std::string watcher_name(const cluster::Checks::Marathon& marathon,
                         const std::vector<Member>& members) {
  if (marathon.own) return "this node";
  const auto node = std::ranges::find_if(members, [&marathon](const Member& member) {
    return member.id.str() == marathon.watcher.node && member.epoch == marathon.watcher.epoch &&
           member.status == MemberStatus::alive;
  });
  return node == members.end() ? "nobody" : node->address();
}

}  // namespace

bool is_reachable(const cluster::Checks::Marathon& marathon) {
  if (marathon.gone_since) return false;
  return !marathon.has_status() || marathon.is_connected();  // a new watcher has no status yet
}

bool is_in_use(const cluster::Checks::Marathon& marathon) {
  return !marathon.apps.empty() || !marathon.tasks.empty();
}

api::MarathonStatus marathon_status(const MarathonStatus& status, const cluster::Checks& checks,
                                    const std::vector<marathon::Client::Server>& servers,
                                    const cluster::Table& view, const std::vector<Member>& members,
                                    TimePoint now) {
  std::vector<api::MarathonFramework> marathons;
  for (const auto& [id, marathon] : checks.marathons()) {
    if (!marathon.results_valid) continue;
    const auto framework = view.frameworks().get(id);
    const auto unhealthy = std::ranges::count_if(marathon.impaired, [](const auto& task) {
      return marathon::failure_cause(task.second).has_value();
    });
    const std::string polling_reason =
        marathon.has_status() ? marathon.connection.connection.polling_reason : std::string{};
    marathons.push_back(
        {.framework_id = id.str(),
         .framework = framework == nullptr ? "" : framework->name,
         .asked_by = watcher_name(marathon, members),
         .apps = marathon.has_app_list ? marathon.apps.size() : marathon.app_statuses.size(),
         .checked_tasks = marathon.checked_tasks,
         .unhealthy_tasks = static_cast<std::size_t>(unhealthy),
         .polling_reason = polling_reason});
  }
  return {.wanted = status.configured,
          .answered =
              status.reachable || std::ranges::any_of(servers, &marathon::Client::Server::answers),
          .asks = !servers.empty() && checks.is_watching(),
          .marathons = std::move(marathons),
          .servers = describe_servers(servers, now)};
}

void check_marathon(const MarathonStatus& status, HealthReport& report) {
  if (!status.configured) return;
  std::string text;
  if (!status.access_error.empty()) {
    text = "This node cannot access Marathon: " + status.access_error;
  } else if (!status.reachable) {
    text = "Marathon is unreachable, so its health check results are stale" +
           reason_suffix(status.error);
  } else if (!status.unreachable.empty()) {
    text = "The Marathon of framework " + some_of(status.unreachable, kMaxListed) +
           " is unreachable, so its health check results are stale" + reason_suffix(status.error);
  }
  if (text.empty()) return;
  const bool is_rejected =
      !status.access_error.empty() || (!status.reachable && status.error.contains(": 401: "));
  report.warn("marathon", std::move(text), is_rejected ? Gate::closed : Gate::open);
}

}  // namespace muster::daemon
