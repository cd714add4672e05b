#include "base/io/either.hpp"
#include "base/io/http/redirect.hpp"
#include "base/io/worker.hpp"
#include "marathon/core/documents.hpp"
#include "marathon/io/follower.hpp"

// GCC 12 does not see that a coroutine frame's new and delete are a pair.
#pragma GCC diagnostic ignored "-Wmismatched-new-delete"

// Determines the Mesos framework of the follower's server.

namespace muster::marathon {
namespace asio = boost::asio;
namespace {

/// Task IDs to look up in Mesos. One suffices, but Mesos may not have reported all of them.
constexpr std::size_t kMaxSampledTasks = 100;

/// Returns nothing if the response is not an app list.
std::optional<std::vector<TaskId>> sample_task_ids(std::string_view body) {
  const auto apps = parse_apps(body);
  if (!apps) return std::nullopt;
  std::vector<TaskId> ids;
  for (const App& app : apps->list) {
    for (const AppTask& task : app.tasks) {
      if (ids.size() < kMaxSampledTasks) ids.push_back(task.id);
    }
  }
  return ids;
}

}  // namespace

/// Sets the server's framework ID, or returns an error.
asio::awaitable<Follower::Outcome> Follower::identify() {
  auto getting = get("/v2/info");
  const Response response = co_await std::move(getting);
  // The account, or a proxy, may allow only apps and events.
  if (response.status == 403 || response.status == 404) {
    auto identifying = identify_by_tasks();
    co_return co_await std::move(identifying);
  }
  if (!response.error.empty()) {
    co_return Outcome{response.error, http::is_auth_failure(response.status)
                                          ? Attempt::denied
                                          : Attempt::unavailable};
  }
  const auto info = parse_info(response.body);
  if (!info) {
    co_return Outcome{sentence(url_, "/v2/info is " + std::string{to_string(info.error())})};
  }
  server().version = info->version;
  server().framework = info->framework;
  if (info->framework.empty()) {
    co_return Outcome{sentence(
        url_,
        "Marathon has no framework ID because it has not registered with a Mesos master yet")};
  }
  if (!info->is_leader) {
    co_return Outcome{
        sentence(url_, "this Marathon server is not the leader and knows of no leader")};
  }
  co_return Outcome{};
}

/// Polls the app list until Mesos reports one of the listed tasks. The wait is not an outage,
/// because no health check result could apply to a task yet.
asio::awaitable<Follower::Outcome> Follower::identify_by_tasks() {
  using Sample = std::optional<std::vector<TaskId>>;
  for (;;) {
    auto getting = get("/v2/apps?embed=apps.tasks");
    Response response = co_await std::move(getting);
    if (!response.error.empty()) {
      co_return Outcome{response.error, http::is_auth_failure(response.status)
                                            ? Attempt::denied
                                            : Attempt::unavailable};
    }
    auto parse = [body = std::move(response.body)] { return sample_task_ids(body); };
    auto parsing = on_worker<Sample>(shared_.workers, std::move(parse));
    const Sample tasks = co_await std::move(parsing);
    if (!tasks) co_return Outcome{sentence(url_, "/v2/apps did not return an app list")};
    const FrameworkId framework = shared_.find_framework(*tasks);
    if (!framework.empty()) server().framework = framework;
    if (!server().framework.empty()) co_return Outcome{};
    server().state = "connecting";
    server().last_error = sentence(url_,
                                   "cannot identify this Marathon until Mesos reports one of its "
                                   "tasks, because /v2/info is not readable");
    co_await sleep_for(shared_.options.poll_interval);
  }
}

}  // namespace muster::marathon
