#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <string>

#include <boost/asio/io_context.hpp>
#include <boost/asio/thread_pool.hpp>
#include <doctest/doctest.h>
#include <prometheus/registry.h>

#include "base/io/task_group.hpp"
#include "edge/io/edge.hpp"
#include "tests/support/test_folder.hpp"

namespace muster::edge {
namespace {

namespace asio = boost::asio;
namespace fs = std::filesystem;

/// An edge whose HAProxy rejects configurations that refer to a missing file.
class Rig {
 public:
  Rig() {
    const std::string program = directory_.put(
        "haproxy",
        "#!/bin/sh\n[ \"$1\" = -c ] || exit 1\necho >>\"${0%/*}/trials\"\n"
        "for file in $(sed -n 's/^ *errorfile 503 //p' \"$3\"); do\n"
        "  [ -e \"$file\" ] || { echo \"[ALERT] (1) : no file $file\"; exit 1; }\ndone\n");
    fs::permissions(program, fs::perms{0755});
    path_ = std::getenv("PATH");
    ::setenv("PATH", (directory_.path().string() + ':' + path_).c_str(), 1);
    fs::create_directories(directory_.path() / "edge.d");
  }
  Rig(const Rig&) = delete;
  Rig& operator=(const Rig&) = delete;
  ~Rig() { ::setenv("PATH", path_.c_str(), 1); }

  std::string put(const std::string& name, const std::string& text) const {
    return directory_.put(name, text);
  }
  std::string path(const std::string& name) const { return (directory_.path() / name).string(); }
  std::size_t trials() const {
    std::error_code none;
    const auto size = fs::file_size(directory_.path() / "trials", none);
    return none ? 0 : size;
  }

  /// Runs until `done`. Returns false after a timeout of 20 s.
  bool run(const std::function<bool(const Edge&)>& done) {
    asio::io_context context;
    asio::thread_pool disk{1};
    prometheus::Registry registry;
    EdgeOptions options;
    options.settings.directory = path("edge");
    options.settings.stats_socket = path("stats.sock");
    options.master_socket = path("master.sock");
    options.crt_list = path("crt-list");
    options.additions = path("edge.d");
    options.permissions = {false,
                           [](const std::string& file) { return !file.ends_with(".secret"); },
                           [](const std::string&) { return true; }};
    options.settings_check_interval = options.rejected_retry_interval = Duration{10};
    Edge edge{context.get_executor(), disk, options, registry};
    TaskGroup tasks{context.get_executor()};
    tasks.spawn(edge.run());
    const auto end = std::chrono::steady_clock::now() + std::chrono::seconds{20};
    bool seen = false;
    while (!(seen = done(edge)) && std::chrono::steady_clock::now() < end) {
      context.run_for(std::chrono::milliseconds{10});
    }
    asio::post(context, [&] { tasks.stop(); });
    tasks_end(context, tasks);
    disk.join();
    return seen;
  }

 private:
  static void tasks_end(asio::io_context& context, TaskGroup& tasks) {
    asio::co_spawn(context, tasks.join(), [](const std::exception_ptr&) {});
    context.run();
  }

  muster::testing::TestFolder directory_;
  std::string path_;
};

TEST_CASE("an operator's file that HAProxy cannot read is reported without validation") {
  Rig rig;
  rig.put("edge.d/defaults.cfg", "errorfile 503 /etc/503.secret\n");
  rig.put("edge.d/global.cfg", "maxconn 7\n");
  CHECK(rig.run([](const Edge& edge) {
    const auto& refused = edge.status().rejected_files;
    return refused.size() == 1 && refused.begin()->first == "defaults.cfg" &&
           refused.begin()->second.contains("/etc/503.secret") &&
           edge.proxy().settings().additions.global.contains("maxconn 7");
  }));
}

TEST_CASE("an operator's rejected file is validated again, even if unchanged") {
  Rig rig;
  rig.put("edge.d/defaults.cfg", "errorfile 503 " + rig.path("503.http") + '\n');
  bool refused = false;
  CHECK(rig.run([&](const Edge& edge) {
    const auto& additions = edge.proxy().settings().additions;
    if (!refused && edge.status().rejected_files.contains("defaults.cfg")) {
      refused = true;
      CHECK(additions.defaults.empty());
      rig.put("503.http", "x");
    }
    return refused && edge.status().rejected_files.empty() && !additions.defaults.empty();
  }));
  const std::size_t trials = rig.trials();
  CHECK(trials > 1);
}

}  // namespace
}  // namespace muster::edge
