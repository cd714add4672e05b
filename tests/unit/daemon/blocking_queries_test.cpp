#include "daemon/http/blocking_queries.hpp"

#include <atomic>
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
  std::string body = "one";
  std::uint64_t revision = 0;
  std::atomic<int> builds = 0;
  std::shared_ptr<BlockingQueries> lists =
      std::make_shared<BlockingQueries>(pool, [this] { return revision; });

  ~WatchedList() { pool.join(); }
  metrics::Work get(std::map<std::string, std::string> query) {
    return lists->serve({{.method = "GET", .path = "/v1/x", .query = std::move(query)}}, [this] {
      return metrics::Work{[this, text = body] {
        ++builds;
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
