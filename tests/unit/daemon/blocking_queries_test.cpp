#include "daemon/http/blocking_queries.hpp"

#include <atomic>
#include <functional>
#include <string>
#include <thread>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <doctest/doctest.h>

using namespace muster;
using namespace muster::daemon;
namespace asio = boost::asio;

namespace {

/// A list that tests change, and a client that waits for it.
struct WatchedList {
  asio::io_context control;
  asio::thread_pool pool{1};
  asio::thread_pool list_pool{1};
  RouteOptions route;
  std::string body = "one";
  std::uint64_t revision = 0;
  std::atomic<int> builds = 0;
  std::shared_ptr<BlockingQueries> lists = std::make_shared<BlockingQueries>(
      metrics::Workers{pool, list_pool}, [this] { return revision; });

  ~WatchedList() {
    pool.join();
    list_pool.join();
  }
  metrics::Work get(std::map<std::string, std::string> query) {
    return lists->serve({{.method = "GET", .path = "/v1/x", .query = std::move(query)}}, route,
                        [this](const Request&) {
                          return metrics::Work{[this, text = body] {
                            ++builds;
                            return metrics::HttpResponse{.body = text};
                          }};
                        });
  }
  /// Starts a blocking query, whose body arrives in `received`.
  void start(const metrics::Work& pending, std::string& received) {
    asio::co_spawn(control, pending.wait(),
                   [&received](const std::exception_ptr&, const metrics::Work& work) {
                     received = work.make().body;
                   });
  }
  void run_until(const std::function<bool()>& is_done) {
    const TimePoint deadline = Clock::now() + std::chrono::seconds{20};
    control.restart();
    while (!is_done() && Clock::now() < deadline) control.run_for(std::chrono::milliseconds{1});
  }
  static std::string index_of(const metrics::HttpResponse& response) {
    for (const auto& [name, value] : response.headers) {
      if (name == "Muster-Index") return value;
    }
    return "";
  }
};

}  // namespace

TEST_CASE("`wait` accepts Consul's durations, up to ten minutes") {
  using namespace std::chrono_literals;
  CHECK(parse_wait("60s") == 60s);
  CHECK(parse_wait("5m") == 5min);
  CHECK(parse_wait("1m30s") == 90s);
  CHECK(parse_wait("0.5s") == 500ms);
  CHECK(parse_wait("250ms") == 250ms);
  CHECK(parse_wait("10") == 10s);
  CHECK(parse_wait("87600h") == kMaxWait);  // ten years
  CHECK(parse_wait("99999999999999999999999999h") == kMaxWait);
  for (const char* const invalid :
       {"", "s", "soon", "-5s", "5x", "5s5", "nan", "inf", "1e9s", " 5s"}) {
    CAPTURE(invalid);
    CHECK_FALSE(parse_wait(invalid));
  }
}

TEST_CASE("a blocking query returns when its list changes, and not before") {
  WatchedList watched;
  const auto first = watched.get({}).make();
  const std::string index = WatchedList::index_of(first);
  CHECK(std::stoull(index) > 1'000'000'000'000);
  CHECK(WatchedList::index_of(watched.get({}).make()) == index);
  CHECK(WatchedList::index_of(watched.get({{"index", "1"}}).make()) ==
        index);  // an index of an earlier run
  CHECK(watched.get({{"index", "soon"}}).make().status == 400);
  CHECK(watched.get({{"index", index}, {"wait", "soon"}}).make().status == 400);

  const metrics::Work pending = watched.get({{"index", index}, {"wait", "60s"}});
  REQUIRE(pending.wait);
  metrics::HttpResponse received;
  asio::co_spawn(
      watched.control, pending.wait(),
      [&](const std::exception_ptr&, const metrics::Work& work) { received = work.make(); });
  const auto run = [&](int milliseconds) {
    watched.control.restart();
    watched.control.run_for(std::chrono::milliseconds{milliseconds});
  };
  run(300);
  CHECK(received.body.empty());
  const int builds = watched.builds;
  run(300);
  CHECK(watched.builds == builds);  // no rebuild without a new revision
  ++watched.revision;               // a change that does not affect this list
  for (int turn = 0; turn < 50 && watched.builds == builds; ++turn) run(200);
  CHECK(watched.builds > builds);
  CHECK(received.body.empty());
  watched.body = "two";
  ++watched.revision;
  for (int turn = 0; turn < 50 && received.body.empty(); ++turn) run(200);
  CHECK(received.body == "two");
  CHECK(std::stoull(WatchedList::index_of(received)) > std::stoull(index));
}

TEST_CASE("a blocking query that times out returns the unchanged list") {
  WatchedList watched;
  const std::string index = WatchedList::index_of(watched.get({}).make());
  const metrics::Work pending = watched.get({{"index", index}, {"wait", "150ms"}});
  metrics::HttpResponse received;
  asio::co_spawn(
      watched.control, pending.wait(),
      [&](const std::exception_ptr&, const metrics::Work& work) { received = work.make(); });
  watched.control.run_for(std::chrono::seconds{5});
  CHECK(received.body == "one");
  CHECK(WatchedList::index_of(received) == index);
}

TEST_CASE("a list with its own revision is rebuilt at its changes, and at no others") {
  WatchedList watched;
  std::uint64_t own_revision = 0;
  int reads = 0;
  watched.route.revision_of = [&](const Request&) -> Revision {
    return [&] {
      ++reads;
      return own_revision;
    };
  };
  const std::string index = WatchedList::index_of(watched.get({}).make());
  const metrics::Work pending = watched.get({{"index", index}});
  std::string received;
  watched.start(pending, received);
  watched.run_until([&] { return reads >= 2; });  // before and after the first rebuild
  const int builds = watched.builds;
  ++watched.revision;
  watched.lists->wake();
  watched.control.run_for(std::chrono::milliseconds{250});
  CHECK(watched.builds == builds);

  watched.body = "two";
  ++own_revision;
  watched.lists->wake();
  const int reads_before = reads;
  watched.control.poll();  // no timer has to expire
  CHECK(reads > reads_before);
  watched.run_until([&] { return !received.empty(); });
  CHECK(received == "two");
}

TEST_CASE("a blocking query for a short list does not wait for the rebuild of a long one") {
  std::atomic<bool> may_build = true;
  std::atomic<bool> is_building = false;
  WatchedList watched;
  const auto long_list = [&](const Request& request) -> metrics::Work {
    if (!request.has_turn) return Queue::lists;
    return {[&, text = watched.body] {
              is_building = true;
              may_build.wait(false);
              return HttpResponse{.body = text};
            },
            Cost::listing};
  };
  Request request{{.method = "GET", .path = "/v1/all", .query = {}, .has_turn = true}};
  request.query["index"] =
      WatchedList::index_of(watched.lists->serve(request, {}, long_list).make());
  request.has_turn = false;
  const metrics::Work all = watched.lists->serve(request, {}, long_list);
  const metrics::Work one = watched.get({{"index", WatchedList::index_of(watched.get({}).make())}});
  may_build = is_building = false;
  watched.body = "two";
  std::string received_all;
  std::string received_one;
  watched.start(all, received_all);
  watched.run_until([&] { return is_building.load(); });
  watched.start(one, received_one);
  watched.run_until([&] { return !received_one.empty(); });
  CHECK(received_one == "two");
  CHECK(received_all.empty());
  may_build = true;
  may_build.notify_all();
  watched.run_until([&] { return !received_all.empty(); });
  CHECK(received_all == "two");
}

TEST_CASE("a list in use keeps its index while others are forgotten") {
  WatchedList watched;
  const auto index_of = [&watched](std::size_t app) {
    return WatchedList::index_of(watched.get({{"app", std::to_string(app)}}).make());
  };
  const std::string used = index_of(0);
  const std::string unused = index_of(1);
  for (std::size_t app = 2; app < 2 * BlockingQueries::kMaxLists; ++app) {
    index_of(app);
    if (app % 500 == 0) CHECK(index_of(0) == used);
  }
  CHECK(index_of(1) != unused);
}
