#include "dns/core/listing.hpp"

#include "dns/core/catalog.hpp"
#include "dns_support.hpp"

using namespace muster;
using namespace muster::dns;
using namespace muster::dns::testing;

TEST_SUITE_BEGIN("dns/listing");

namespace {

std::shared_ptr<const ZoneSnapshot> zones_with(int tasks) {
  Catalog catalog{CatalogOptions{}};
  ClusterDelta delta;
  delta.complete = true;
  for (int i = 0; i < tasks; ++i) {
    Task task = make_task("web." + std::to_string(i), "web");
    task.agent_addresses = {ip("10.0.0." + std::to_string(i + 1))};
    task.addresses = task.agent_addresses;
    delta.tasks.push_back({nullptr, std::make_shared<const Task>(std::move(task))});
  }
  return catalog.apply(delta);
}

}  // namespace

TEST_CASE("a listing has what is served, in order, and nothing else") {
  const auto zones = zones_with(3);
  const Listing all = list_records(*zones, "", 1'000'000);
  CHECK_FALSE(all.more);
  CHECK(std::is_sorted(all.records.begin(), all.records.end(),
                       [](const auto& a, const auto& b) { return a.name < b.name; }));
  std::vector<std::string> data;
  for (const RecordView& record : list_records(*zones, "WEB.marathon.mesos.", 100).records) {
    if (record.name == "web.marathon.mesos.") data.push_back(record.type + ' ' + record.data);
  }
  CHECK(data == std::vector<std::string>{"A 10.0.0.1", "A 10.0.0.2", "A 10.0.0.3"});
  for (const RecordView& record : all.records) CHECK(record.type != "SOA");
  CHECK(list_records(*zones, "no-such-name", 100).records.empty());
}

TEST_CASE("a listing stops at its limit and says so") {
  const auto zones = zones_with(3);
  const std::size_t all = list_records(*zones, "", 1'000'000).records.size();
  CHECK(list_records(*zones, "", all).more == false);
  const Listing cut = list_records(*zones, "", all - 1);
  CHECK(cut.records.size() == all - 1);
  CHECK(cut.more);
  CHECK(list_records(*zones, "", 0).more);
}

TEST_CASE("a limited listing is a prefix of the complete one") {
  const auto zones = zones_with(20);
  const auto all = list_records(*zones, "", 1'000'000).records;
  const auto first = list_records(*zones, "", 10).records;
  REQUIRE(first.size() == 10);
  for (std::size_t i = 0; i < first.size(); ++i) CHECK(first[i].name == all.at(i).name);
}

TEST_CASE("repeated searches equal a scan while tasks start and end") {
  Catalog catalog{CatalogOptions{}};
  RecordSearch search;
  const auto check = [&search](const std::shared_ptr<const ZoneSnapshot>& zones) {
    for (const char* part : {"", "7", "APP7.marathon", "p1-", "._tcp.", "mesos.\n", "unknown"}) {
      for (const std::size_t limit : {0U, 3U, 500U}) {
        const Listing expected = list_records(*zones, part, limit);
        const Listing found = search.list(zones, part, limit);
        CHECK(found.records == expected.records);
        CHECK(found.more == expected.more);
      }
    }
  };
  std::vector<std::shared_ptr<const Task>> tasks;
  std::shared_ptr<const ZoneSnapshot> previous;
  for (const std::size_t count : {5U, 9U, 6U, 500U, 499U, 0U}) {  // 500 need more shards
    ClusterDelta delta;
    delta.complete = true;
    for (; tasks.size() > count; tasks.pop_back()) delta.tasks.push_back({tasks.back(), nullptr});
    while (tasks.size() < count) {
      const std::string app = "app" + std::to_string(tasks.size());
      Task task = make_task(app + ".1", app);
      task.addresses = task.agent_addresses = {ip("10.0.0.1")};
      delta.tasks.push_back({nullptr, tasks.emplace_back(std::make_shared<const Task>(task))});
    }
    const auto zones = catalog.apply(delta);
    check(zones);
    if (count == 6) check(previous);  // a request that has waited
    previous = zones;
  }
}

TEST_CASE("the name index follows changes, and compares few names") {
  std::vector<std::string> names;
  names.reserve(20'000);
  for (int i = 0; i < 20'000; ++i) names.push_back("app" + std::to_string(i) + ".mesos.");
  NameIndex index;
  index.update({}, {names.begin(), names.begin() + 5'000});
  index.update({names.begin() + 2'000, names.begin() + 4'000},
               {names.begin() + 5'000, names.end()});
  names.erase(names.begin() + 2'000, names.begin() + 4'000);
  std::ranges::sort(names);
  std::vector<std::string> found;
  const auto collect = [&found](std::string_view name) {
    found.emplace_back(name);
    return true;
  };
  index.search("", collect);
  CHECK(found == names);
  found.clear();
  CHECK(index.search("pp7.mesos", collect) < names.size() / 10);
  CHECK(found == std::vector<std::string>{"app7.mesos."});
  CHECK(index.search("", [](std::string_view) { return false; }) == 1);
}

TEST_SUITE_END();
