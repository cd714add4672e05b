#include "daemon/lb/removed_task_file.hpp"

#include <spdlog/spdlog.h>
#include <utility>

#include <boost/asio/post.hpp>

#include "base/io/state_file.hpp"
#include "cluster/core/records.hpp"
#include "cluster/core/saved_state.hpp"

namespace muster::daemon {
namespace {

constexpr std::size_t kMaxRemovedTasksBytes = std::size_t{256} << 20U;  // 4,000 of the largest

void write_removed_tasks(const std::filesystem::path& path, const std::vector<Task>& tasks) {
  if (tasks.empty()) {
    std::error_code ignored;
    std::filesystem::remove(path, ignored);
  } else if (const auto done = replace_file(path, encode_removed_tasks(tasks)); !done) {
    spdlog::warn(
        "lb: cannot write {}: {}; after a restart, connections to ended tasks may stay open",
        path.string(), done.error().message());
  }
}

}  // namespace

std::vector<std::byte> encode_removed_tasks(std::span<const Task> tasks) {
  std::vector<cluster::RecordWrite> writes;
  for (const Task& task : tasks) {
    const Agent agent{
        .id = task.agent_id, .hostname = {}, .addresses = task.agent_addresses, .port = {}};
    auto agent_value = cluster::encode(agent);
    auto task_value = cluster::encode(task);
    if (!agent_value || !task_value) continue;  // both came from records, so they fit
    writes.push_back(
        {cluster::shard_of(agent), cluster::record_key(agent.id), *std::move(agent_value)});
    writes.push_back(
        {cluster::shard_of(task), cluster::record_key(key_of(task)), *std::move(task_value)});
  }
  return cluster::write_state(writes);
}

std::optional<std::vector<Task>> decode_removed_tasks(std::span<const std::byte> bytes) {
  auto reader = cluster::StateReader::open(bytes);
  if (!reader) return std::nullopt;
  std::vector<Task> tasks;
  while (reader->remaining() > 0) {
    const std::vector<cluster::RecordWrite> pair = reader->next(2);
    if (pair.size() != 2 || !pair[0].value || !pair[1].value) return std::nullopt;
    const auto agent = cluster::decode_agent(pair[0].key, *pair[0].value);
    auto task = cluster::decode_task(pair[1].shard, pair[1].key, *pair[1].value);
    if (!agent || !task) return std::nullopt;
    task->agent_addresses = agent->addresses;
    tasks.push_back(*std::move(task));
  }
  return tasks;
}

RemovedTaskFile::RemovedTaskFile(const std::filesystem::path& directory,
                                 boost::asio::any_io_executor disk, const char* name)
    : path_{directory.empty() ? directory : directory / name}, disk_{std::move(disk)} {}

std::vector<Task> RemovedTaskFile::load() const {
  if (path_.empty()) return {};
  const auto bytes = read_file(path_, kMaxRemovedTasksBytes);
  if (!bytes && bytes.error() == boost::system::errc::no_such_file_or_directory) return {};
  auto tasks = bytes ? decode_removed_tasks(*bytes) : std::nullopt;
  if (tasks) return *std::move(tasks);
  spdlog::warn("lb: cannot read {}: {}; starting without it", path_.string(),
               bytes ? "it is corrupt or from an incompatible version" : bytes.error().message());
  return {};
}

void RemovedTaskFile::store(std::vector<Task> tasks) {
  if (path_.empty()) return;
  latest_ = std::make_shared<const std::vector<Task>>(std::move(tasks));
  boost::asio::post(disk_, [path = path_, pending = std::weak_ptr{latest_}] {
    if (const auto list = pending.lock()) write_removed_tasks(path, *list);
  });
}

}  // namespace muster::daemon
