// Replays the recorded histories of a real Marathon to the daemon's own clients, in virtual time.

#include <string>

#include <doctest/doctest.h>

#include "tests/replay/judge.hpp"
#include "tests/replay/recorded_servers.hpp"
#include "tests/replay/replayed_node.hpp"
#include "tests/support/histories.hpp"
#include "tests/support/virtual_time.hpp"

namespace muster::testing::replay {
namespace {

/// By this time, every history has recorded the first response of each URL, and nothing has
/// changed.
constexpr Duration kDaemonStart{1'000};
constexpr Duration kStep{10};
constexpr std::size_t kWorkerThreads = 2;  // of daemon::Runtime::workers

daemon::Config node_config(const std::string& master_url, const std::string& marathon_url) {
  return config::parse_config("[mesos]\nmasters = [\"" + master_url +
                                  "\"]\n[marathon]\nurls = [\"" + marathon_url +
                                  "\"]\n[state]\ndirectory = \"\"\n",
                              "muster.toml");
}

/// The hosts stay up in all histories, even if their Mesos agents are killed.
void add_hosts(const History& history, ReplayedNode& node) {
  for (const Line& line : history.lines) {
    if (line.kind == "truth") node.add_live_host(Endpoint::parse(line.text("address"))->address);
  }
}

Judge replay(const History& history) {
  set_virtual_system_time(history.started);
  daemon::Runtime runtime{daemon::Config{}};
  RecordedMaster master{runtime.control()};
  RecordedMarathon marathon{runtime.control()};
  runtime.config = node_config(master.url(), marathon.url());
  ReplayedNode node{runtime};
  add_hosts(history, node);

  Judge judge;
  auto line = history.lines.begin();
  for (Duration now{0}; line != history.lines.end(); now += kStep) {
    if (now == kDaemonStart) node.start();
    run_until_idle(runtime.context, runtime.workers, kWorkerThreads);
    for (; line != history.lines.end() && line->time <= now; ++line) {
      master.apply(*line);
      marathon.apply(*line);
      judge.apply(*line);
      run_until_idle(runtime.context, runtime.workers, kWorkerThreads);
    }
    judge.check(node.backends(history.vip), now);
    advance_virtual_time(kStep);
  }

  boost::asio::post(runtime.context, [&] {
    node.stop();
    master.http().close();
    marathon.http().close();
  });
  run_until_idle(runtime.context, runtime.workers, kWorkerThreads);
  return judge;
}

TEST_CASE("replay: the backends follow the truth in each history of a real Marathon") {
  const std::vector<std::string> names = history_names();
  CHECK(names.size() == 24);
  for (const std::string& name : names) {
    const Judge judge = replay(load_history(name));
    INFO(name, judge.report());
    CHECK(judge.violations().empty());
    CHECK(judge.checks_with_good_backend() > 0);
  }
}

TEST_CASE("replay: a node that misses Marathon's events breaks the rules") {
  History history = load_history("crash-relaunch");
  std::erase_if(history.lines, [](const Line& line) {
    return line.kind == "marathon_event" || line.kind == "marathon_other_event";
  });
  CHECK(replay(history).violations().contains("a4ed31fd: an unhealthy task is a backend"));
}

}  // namespace
}  // namespace muster::testing::replay
