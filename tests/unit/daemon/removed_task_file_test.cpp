#include "daemon/lb/removed_task_file.hpp"

#include <filesystem>
#include <span>
#include <vector>

#include <boost/asio/io_context.hpp>
#include <doctest/doctest.h>

#include "base/io/state_file.hpp"
#include "tests/support/source_dir.hpp"
#include "tests/support/test_folder.hpp"

namespace muster::daemon {
namespace {

/// The tasks in tests/fixtures/removed-tasks-v1.
std::vector<Task> removed_databases() {
  std::vector<Task> tasks(2);
  for (Task& task : tasks) {
    task.framework_id = FrameworkId{"marathon"};
    task.agent_id = AgentId{"agent-1"};
    task.name = "db";
    task.discovery_name = "postgres";
    task.state = TaskState::running;
    task.agent_addresses = {*IpAddress::parse("10.0.0.1"), *IpAddress::parse("fd00::1")};
    task.addresses = {*IpAddress::parse("9.0.1.2")};
    task.edge_labels = Shared<Labels>{Labels{{"MUSTER_GROUP", "db"}}};
    task.ports = {{.name = "sql",
                   .protocol = "tcp",
                   .number = *Port::from(5432),
                   .container_port = Port::from(5432),
                   .endpoints = {*Endpoint::parse("10.0.0.1:31000")},
                   .vips = {}}};
  }
  tasks[0].id = TaskId{"db.2"};  // the order of removal is not that of the IDs
  tasks[1].id = TaskId{"db.1"};
  return tasks;
}

TEST_CASE("removed tasks: a file of version 1 opens, and a damaged one does not") {
  auto bytes = read_file(
      std::filesystem::path{testing::source_dir()} / "tests/fixtures/removed-tasks-v1", 4096);
  REQUIRE(bytes.has_value());
  CHECK((decode_removed_tasks(*bytes) == removed_databases()));
  for (std::size_t i = 0; i < bytes->size(); ++i) {
    CHECK_FALSE(decode_removed_tasks(std::span{*bytes}.first(i)).has_value());
    (*bytes)[i] ^= std::byte{1};
    CHECK_FALSE(decode_removed_tasks(*bytes).has_value());
    (*bytes)[i] ^= std::byte{1};
  }
}

TEST_CASE("removed tasks: the file has the latest list, and is deleted when that is empty") {
  const testing::TestFolder directory;
  boost::asio::io_context disk;
  RemovedTaskFile file{directory.path(), disk.get_executor()};
  CHECK(file.load().empty());
  file.store({removed_databases().front()});
  file.store(removed_databases());
  disk.run();
  CHECK((file.load() == removed_databases()));
  file.store({});
  disk.restart();
  disk.run();
  CHECK(std::filesystem::is_empty(directory.path()));
}

}  // namespace
}  // namespace muster::daemon
