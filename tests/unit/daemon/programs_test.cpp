// What programs go by that are written against the HTTP API.

#include <atomic>
#include <set>
#include <string>
#include <thread>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <doctest/doctest.h>

#include "daemon/http/blocking_queries.hpp"
#include "daemon/queries/rollout.hpp"
#include "tests/unit/daemon/message_checks.hpp"

using namespace muster;
using namespace muster::daemon;
namespace asio = boost::asio;

namespace {

std::shared_ptr<const Task> task(const std::string& id, TaskState state = TaskState::running,
                                 Health health = Health::unchecked) {
  Task out;
  out.id = TaskId{id};
  out.name = id.substr(0, id.find('.'));
  out.state = state;
  out.health = health;
  return std::make_shared<const Task>(std::move(out));
}

/// A list that tests change, and a client that waits for it.
struct Watched {
  asio::io_context control;
  asio::thread_pool pool{1};
  std::string body = "one";
  std::uint64_t pulse = 0;
  std::atomic<int> made = 0;
  std::shared_ptr<WatchedLists> lists =
      std::make_shared<WatchedLists>(pool, [this] { return pulse; });

  ~Watched() { pool.join(); }
  metrics::Work ask(std::map<std::string, std::string> query) {
    return lists->answer({.method = "GET", .path = "/v1/x", .query = std::move(query)}, [this] {
      return metrics::Work{[this, text = body] {
        ++made;
        return metrics::HttpResponse{.body = text};
      }};
    });
  }
  static std::string index_of(const metrics::HttpResponse& response) {
    for (const auto& [name, value] : response.headers) {
      if (name == "Muster-Index") return value;
    }
    return "";
  }
};

}  // namespace

TEST_CASE("a wait is a time as Consul has it, and ten minutes at most") {
  using namespace std::chrono_literals;
  CHECK(parse_wait("60s") == 60s);
  CHECK(parse_wait("5m") == 5min);
  CHECK(parse_wait("1m30s") == 90s);
  CHECK(parse_wait("0.5s") == 500ms);
  CHECK(parse_wait("250ms") == 250ms);
  CHECK(parse_wait("10") == 10s);
  CHECK(parse_wait("87600h") == kMaxWait);  // ten years
  CHECK(parse_wait("99999999999999999999999999h") == kMaxWait);
  for (const char* const wrong :
       {"", "s", "soon", "-5s", "5x", "5s5", "nan", "inf", "1e9s", " 5s"}) {
    CAPTURE(wrong);
    CHECK_FALSE(parse_wait(wrong));
  }
}

TEST_CASE("when a task was made stands in its id, if it is Marathon's") {
  CHECK(made_at(TaskId{"calico.01cffedd-61b2-11e6-9ba0-70b3d5800001"}) == 1471132784);
  CHECK(made_at(TaskId{"a-b.instance-2cb50f32-3df0-11ea-a2b1-0242ac110002._app.3"}) == 1579791233);
  for (const char* const other :
       {"web.instance-7f9c2f0e-2b6f-4f0a-9d1b-3c1d2e4f5a6b._app.1", "web-1", "", "-", "a-b-c-d-e",
        "01cffedd-61b2-11e6-9ba0-70b3d58000", "01cffedd-61b2-11e6-9ba0-70b3d580000x"}) {
    CAPTURE(other);
    CHECK_FALSE(made_at(TaskId{other}));
  }
}

TEST_CASE("a deploy is done when all tasks are as expected, and else the first reason is named") {
  const std::string old_id = "web.01cffedd-61b2-11e6-9ba0-70b3d5800001";
  CHECK(unfinished({task("web.1")}, "web", {}).empty());
  testing::check_mentions(unfinished({}, "web", {}), {"web"});
  CHECK(unfinished({}, "web", {.instances = 0}).empty());
  testing::check_mentions(unfinished({task("web.1")}, "web", {.instances = 2}),
                          {"web", " 1 ", " 2"});
  testing::check_mentions(unfinished({task("web.1"), task("web.2", TaskState::staging)}, "web", {}),
                          {"web.2", "1 of 2"});
  testing::check_mentions(unfinished({task("web.1", TaskState::running, Health::pending),
                                      task("web.2", TaskState::killing)},
                                     "web", {}),
                          {"web.1", "2 of 2"});
  CHECK(unfinished({task(old_id)}, "web", {.since = 1471132786}).empty());  // clocks differ
  const std::string too_old = unfinished({task(old_id)}, "web", {.since = 1471132787});
  REQUIRE(too_old.starts_with(old_id));

  // Each cause has a distinct reason after the task ID.
  std::set<std::string> reasons{too_old.substr(old_id.size())};
  for (const auto& blocked :
       {task("web.1"), task("web.1", TaskState::staging), task("web.1", TaskState::killing),
        task("web.1", TaskState::running, Health::pending),
        task("web.1", TaskState::running, Health::unhealthy)}) {
    const std::string reason = unfinished({blocked}, "web", {.since = 1});
    REQUIRE(reason.starts_with("web.1"));
    CHECK(reasons.insert(reason.substr(blocked->id.str().size())).second);
  }
}

TEST_CASE("what nodes compare differs as soon as a task does") {
  const std::string first = digest_of({task("web.1"), task("web.2")});
  CHECK(first == digest_of({task("web.1"), task("web.2")}));
  CHECK(first != digest_of({task("web.1")}));
  CHECK(first != digest_of({task("web.1"), task("web.2", TaskState::killing)}));
  CHECK(first != digest_of({task("web.1"), task("web.2", TaskState::running, Health::healthy)}));
}

TEST_CASE("whoever waits for a list is told once it has changed, and not before") {
  Watched watched;
  const auto first = watched.ask({}).make();
  const std::string index = Watched::index_of(first);
  CHECK(std::stoull(index) > 1'000'000'000'000);
  CHECK(Watched::index_of(watched.ask({}).make()) == index);
  CHECK(Watched::index_of(watched.ask({{"index", "1"}}).make()) == index);  // of another start
  CHECK(watched.ask({{"index", "soon"}}).make().status == 400);
  CHECK(watched.ask({{"index", index}, {"wait", "soon"}}).make().status == 400);

  const metrics::Work waits = watched.ask({{"index", index}, {"wait", "60s"}});
  REQUIRE(waits.wait);
  metrics::HttpResponse told;
  asio::co_spawn(watched.control, waits.wait(),
                 [&](const std::exception_ptr&, const metrics::Work& work) { told = work.make(); });
  const auto run = [&](int milliseconds) {
    watched.control.restart();
    watched.control.run_for(std::chrono::milliseconds{milliseconds});
  };
  run(300);
  CHECK(told.body.empty());
  const int made = watched.made;
  run(300);
  CHECK(watched.made == made);  // nothing has moved: nothing is made
  ++watched.pulse;              // something has, but not this list
  for (int turn = 0; turn < 50 && watched.made == made; ++turn) run(200);
  CHECK(watched.made > made);
  CHECK(told.body.empty());
  watched.body = "two";
  ++watched.pulse;
  for (int turn = 0; turn < 50 && told.body.empty(); ++turn) run(200);
  CHECK(told.body == "two");
  CHECK(std::stoull(Watched::index_of(told)) > std::stoull(index));
}

TEST_CASE("whoever waits in vain has the same list again") {
  Watched watched;
  const std::string index = Watched::index_of(watched.ask({}).make());
  const metrics::Work waits = watched.ask({{"index", index}, {"wait", "150ms"}});
  metrics::HttpResponse told;
  asio::co_spawn(watched.control, waits.wait(),
                 [&](const std::exception_ptr&, const metrics::Work& work) { told = work.make(); });
  watched.control.run_for(std::chrono::seconds{5});
  CHECK(told.body == "one");
  CHECK(Watched::index_of(told) == index);
}
