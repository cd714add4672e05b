#include "daemon/lb/vip_feed.hpp"

#include <memory>
#include <string>
#include <vector>

#include <boost/json.hpp>
#include <doctest/doctest.h>

#include "cluster/core/records.hpp"
#include "tests/support/lb_samples.hpp"

namespace muster::daemon {
namespace {

namespace json = boost::json;
using namespace testing;
using Status = lb::Balancer::VipStatus;

constexpr std::uint64_t kFirst = 1000;

Status vip(const std::string& name, std::string_view address, std::uint64_t connections = 0) {
  return {.name = name,
          .vip = tcp(address),
          .backends = {{.endpoint = at("10.0.0.1:31000"), .weight = 1, .connections = connections}},
          .connections = connections};
}

cluster::StoredTask::Ptr stored(const Task& one) {
  const auto agent = std::make_shared<const Agent>(
      Agent{.id = one.agent_id, .hostname = {}, .addresses = one.agent_addresses, .port = {}});
  return cluster::StoredTask::join(
      cluster::StoredTask::from_record(one, *cluster::encode(one)),
      {.id = one.id,
       .placement = new cluster::StoredTask::Placement{agent, std::make_shared<const Framework>()},
       .app_data = {}});
}

/// A client that polls the feed and keeps its own copy.
class FeedClient {
 public:
  /// Returns the number of VIPs that the response includes in full.
  std::size_t poll(const VipFeed& feed) {
    const json::value response = json::parse(feed.changes(since, {}));
    if (response.at("all").as_bool()) vips.clear();
    for (const json::value& one : response.at("vips").as_array()) {
      vips[one.at("id").to_number<std::uint64_t>()] = std::string{one.at("vip").as_string()};
    }
    for (const json::value& id : response.at("gone").as_array()) {
      vips.erase(id.to_number<std::uint64_t>());
      connections.erase(id.to_number<std::uint64_t>());
    }
    const json::array& counts = response.at("connections").as_array();
    std::uint64_t id = 0;
    for (std::size_t i = 0; i + 1 < counts.size(); i += 2) {
      id += counts[i].to_number<std::uint64_t>();
      connections[id] = counts[i + 1].to_number<std::uint64_t>();
    }
    since = response.at("since").to_number<std::uint64_t>();
    return response.at("vips").as_array().size();
  }

  std::uint64_t since = 0;
  std::map<std::uint64_t, std::string> vips;
  std::map<std::uint64_t, std::uint64_t> connections;
};

TEST_CASE("a client receives all VIPs once, and then only changes") {
  VipFeed feed{kFirst};
  CHECK_FALSE(feed.is_loaded());
  feed.update({vip("a", "11.0.0.1:80"), vip("b", "11.0.0.2:80", 5), vip("c", "11.0.0.3:80")}, {});
  CHECK(feed.is_loaded());
  FeedClient client;
  CHECK(client.poll(feed) == 3);
  CHECK(client.poll(feed) == 0);
  CHECK(client.connections == std::map<std::uint64_t, std::uint64_t>{{1, 0}, {2, 5}, {3, 0}});

  SUBCASE("a changed connection count does not resend the VIP") {
    feed.update({vip("a", "11.0.0.1:80"), vip("b", "11.0.0.2:80", 9), vip("c", "11.0.0.3:80", 2)},
                {});
    CHECK(client.poll(feed) == 0);
    CHECK(client.connections == std::map<std::uint64_t, std::uint64_t>{{1, 0}, {2, 9}, {3, 2}});
  }
  SUBCASE("a draining backend resends its VIP") {
    Status draining_vip = vip("b", "11.0.0.2:80", 5);
    draining_vip.backends.front().weight = 0;
    feed.update({vip("a", "11.0.0.1:80"), draining_vip, vip("c", "11.0.0.3:80")}, {});
    CHECK(client.poll(feed) == 1);
  }
  SUBCASE("a removed VIP is reported, and gets a new ID if it returns") {
    feed.update({vip("a", "11.0.0.1:80")}, {});
    feed.update({vip("a", "11.0.0.1:80"), vip("b", "11.0.0.2:80")}, {});
    CHECK(client.poll(feed) == 1);
    CHECK(client.vips.size() == 2);
    CHECK(client.vips.contains(4));
  }
  SUBCASE("a client with an unknown version receives the full list") {
    for (const std::uint64_t since : {std::uint64_t{0}, kFirst - 3, kFirst, kFirst + 50}) {
      CAPTURE(since);
      FeedClient other;
      other.since = since;
      other.vips[77] = "from the previous daemon";
      CHECK(other.poll(feed) == 3);
      CHECK(other.vips.size() == 3);
    }
  }
}

TEST_CASE("a client that missed too many removals receives the full list") {
  VipFeed feed{kFirst};
  feed.update({vip("a", "11.0.0.1:80")}, {});
  FeedClient late;
  late.poll(feed);
  VipFeed::Vips many;
  for (std::size_t i = 0; i <= VipFeed::kMaxRemoved; ++i) {
    const std::string address =
        "11.1." + std::to_string(i / 250) + '.' + std::to_string(i % 250 + 1) + ":80";
    many.push_back(vip("m", address));
  }
  feed.update(many, {});
  feed.update({}, {});
  CHECK(late.poll(feed) == 0);
  CHECK(late.vips.empty());
}

TEST_CASE("a VIP lists its apps and nodes, and is resent when they change") {
  Task web = task("web.1", {named("a", 80)}, {"10.0.0.1:31000"});
  web.agent_addresses = {ip("10.0.0.1")};
  Task api = task("api.1", {named("a", 80)}, {"10.0.0.2:31000"});
  api.name = "<b>api</b>";
  api.agent_addresses = {ip("10.0.0.2")};
  const VipFeed::Vips vips{vip("a", "11.0.0.1:80"), vip("b", "11.0.0.2:80")};
  VipFeed feed{kFirst};
  feed.update(vips, {stored(web)});
  const std::uint64_t before = kFirst + 1;
  feed.update(vips, {stored(web), stored(api)});
  const json::value response = json::parse(feed.changes(before, {}));
  REQUIRE(response.at("vips").as_array().size() == 1);
  const json::value& entry = response.at("vips").at(0);
  CHECK(entry.at("apps") == json::array{"<b>api</b>", "web"});
  CHECK(entry.at("nodes") == json::array{"10.0.0.2"});  // the other node has the backend's address
  CHECK(entry.at("backend") ==
        json::array{json::object{{"endpoint", "10.0.0.1:31000"}, {"weight", 1}}});
}

TEST_CASE("a partial list starts with the unhealthy VIPs") {
  VipFeed feed{kFirst};
  Status draining_vip = vip("c", "11.0.0.3:80", 9);
  draining_vip.backends.push_back({.endpoint = at("10.0.0.2:31000"), .weight = 0});
  Status standby_vip = vip("d", "11.0.0.4:80");
  standby_vip.backends.push_back(
      {.endpoint = at("10.0.0.2:31000"), .weight = 0, .rests = false, .stands_by = true});
  Status empty = vip("e", "11.0.0.5:80");
  empty.backends.clear();
  const Task serving = task("1", {named("a", 80), named("b", 80), named("c", 80), named("d", 80)},
                            {"10.0.0.1:31000"});
  Task unhealthy = task("2", {named("c", 80)}, {"10.0.0.2:31000"});
  unhealthy.health = Health::unhealthy;
  const Task standby = task("3", {named("d", 80)}, {"10.0.0.2:31000"});
  feed.update({vip("b", "11.0.0.1:80"), vip("a", "11.0.0.2:80"), draining_vip, standby_vip, empty},
              {stored(serving), stored(unhealthy), stored(standby)});
  const json::value response = json::parse(feed.first_page(3));
  std::string order;
  for (const json::value& one : response.at("vips").as_array())
    order += one.at("vip").as_string()[0];
  CHECK(order == "eca");
  CHECK(response.at("more") == 2);
  CHECK(response.at("since") == 0);
  CHECK(response.at("connections") == json::array{2, 0, 1, 9, 2, 0});
  CHECK(json::parse(feed.first_page(5)) == json::parse(feed.changes(0, {})));
}

TEST_CASE("an open VIP is always sent in full, with its backends' connection counts") {
  VipFeed feed{kFirst};
  feed.update({vip("a", "11.0.0.1:80", 7), vip("b", "11.0.0.2:80", 8)}, {});
  const json::value response = json::parse(feed.changes(kFirst + 1, {2, 99}));
  CHECK(response.at("vips").as_array().empty());
  REQUIRE(response.at("open").as_array().size() == 1);
  CHECK(response.at("open").at(0).at("id") == 2);
  CHECK(response.at("open").at(0).at("backend").at(0).at("connections") == 8);
}

}  // namespace
}  // namespace muster::daemon
