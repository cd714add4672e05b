// One app or file must never affect the others.

#include <algorithm>
#include <random>
#include <string>

#include <doctest/doctest.h>

#include "edge/core/culprit_search.hpp"
#include "edge/core/file_selection.hpp"
#include "edge/core/listeners.hpp"
#include "tests/support/seeds.hpp"

namespace muster::edge {
namespace {

IpAddress address(const char* text) {
  return *IpAddress::parse(text);
}

Bind bind_on(std::uint16_t number, const char* text = nullptr) {
  return {*Port::from(number), text == nullptr ? std::nullopt : IpAddress::parse(text)};
}

MainSettings node_settings() {
  MainSettings settings;
  settings.addresses = {address("0.0.0.0")};
  settings.ports = {31000, 31009};
  settings.node_listeners = {{address("0.0.0.0"), {9090, 9090}, "edge.health_port"},
                             {address("127.0.0.1"), {53, 53}, "dns.listen"}};
  settings.reserved_ports = {{22, 22}, {31000, 32000}};
  return settings;
}

TEST_CASE("edge listeners: every spelling of a wildcard address overlaps the default address") {
  const MainSettings settings = node_settings();
  for (const char* other : {"0.0.0.0", "10.0.0.1", "::", "::ffff:0.0.0.0", "::ffff:10.0.0.1"}) {
    CHECK_MESSAGE(binds_overlap(bind_on(7000), bind_on(7000, other), settings), other);
  }
  CHECK(!binds_overlap(bind_on(7000), bind_on(7001), settings));
  CHECK(!binds_overlap(bind_on(7000), bind_on(7000, "fd00::1"), settings));
  CHECK(!binds_overlap(bind_on(7000, "10.0.0.2"), bind_on(7000, "10.0.0.1"), settings));
}

TEST_CASE("edge listeners: the node's ports are reserved") {
  const MainSettings settings = node_settings();
  for (const Bind& bind :
       {bind_on(22), bind_on(80), bind_on(53), bind_on(9090, "::"), bind_on(31500)}) {
    CHECK_MESSAGE(!reservation_reason(bind, settings).empty(), bind.port.number());
  }
  for (const Bind& bind : {bind_on(23), bind_on(53, "10.0.0.1"), bind_on(31005)}) {
    CHECK_MESSAGE(reservation_reason(bind, settings).empty(), bind.port.number());
  }
}

TEST_CASE("edge listeners: a file in edge.d cannot take a port or backend name of muster") {
  const MainSettings settings = node_settings();
  for (const char* text :
       {"bind :9090", "\tbind *:9090 # stats\r\n", "bind ipv4@10.0.0.1:9000-9100", "bind :81,:80",
        "bind \"0.0.0.0:443\" ssl", "backend http_700", "bind localhost:9090",
        "stats socket ipv4@127.0.0.1:9090 level admin"}) {
    CHECK_MESSAGE(!find_file_conflict(text, settings).empty(), text);
  }
  for (const char* text : {"bind :9092", "# bind :9090", "bind [::1]:9090", "bind udp@:53",
                           "bind /run/x.sock", "bind 10.0.0.1:80", "backend old", "bind"}) {
    CHECK_MESSAGE(find_file_conflict(text, settings).empty(), text);
  }
}

TEST_CASE("edge listeners: random bind lines yield only valid port ranges") {
  muster::testing::for_each_seed(200, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    std::mt19937_64 random{seed};
    const std::vector<std::string> tokens{":",  ":80", "-",  "-70",     "-90",     "0", "65536",
                                          "[",  "]",   "::", "*",       ",",       "@", "ipv6",
                                          "\"", "\\",  " ",  "\nbind ", "10.0.0.1"};
    std::string text = "bind :80\nbind ";
    for (int i = 0; i < 40; ++i) text += tokens[random() % tokens.size()];
    const auto listeners = read_listeners(text, "a.cfg");
    CHECK(!listeners.empty());
    for (const NodeListener& listener : listeners) {
      CHECK((listener.ports.first > 0 && listener.ports.first <= listener.ports.last));
    }
  });
}

/// Rejects the text "bad", and the text "needs b" without the file b.
FileChecks checks_with_haproxy() {
  return {[](const std::string&, const std::string& text) { return text == "taken" ? text : ""; },
          [](const AdditionFiles& files) -> ValidationResult {
            const bool invalid = std::ranges::any_of(files, [&](const auto& file) {
              return file.second == "bad" || (file.second == "needs b" && !files.contains("b"));
            });
            return invalid ? "alert" : "";
          }};
}

TEST_CASE("edge files: an invalid change is reported, and the previous version stays in force") {
  struct Case {
    AdditionFiles active;
    AdditionFiles current;
    AdditionFiles expected;
    std::string rejected;
  };
  const std::vector<Case> cases{
      {{}, {{"a", "needs b"}, {"b", "1"}, {"c", "bad"}}, {{"a", "needs b"}, {"b", "1"}}, "c"},
      {{{"a", "1"}}, {{"a", "bad"}, {"b", "1"}}, {{"a", "1"}, {"b", "1"}}, "a"},
      {{{"a", "1"}}, {{"a", "taken"}}, {{"a", "1"}}, "a"},
      {{{"a", "needs b"}, {"b", "1"}}, {{"a", "needs b"}}, {{"a", "needs b"}, {"b", "1"}}, "b"},
      {{{"a", "bad"}, {"b", "1"}}, {{"a", "bad"}, {"b", "1"}}, {{"b", "1"}}, "a"},
      {{{"a", "1"}, {"b", "1"}}, {{"b", "bad"}}, {{"b", "1"}}, "b"},
  };
  for (const Case& test : cases) {
    const FileSelection selection =
        select_files({test.current, {}, test.active, {}}, checks_with_haproxy());
    CHECK(selection.active == test.expected);
    CHECK(selection.rejected.size() == 1);
    CHECK(selection.rejected.contains(test.rejected));
  }
}

TEST_CASE("edge files: a rule that cannot be read or validated stays in force") {
  const AdditionFiles rule{{"http.cfg", "deny"}};
  CHECK(select_files({{}, {{"http.cfg", "EIO"}}, rule, {}}, checks_with_haproxy()).active == rule);
  FileChecks checks = checks_with_haproxy();
  checks.validate = [](const AdditionFiles&) -> ValidationResult { return std::nullopt; };
  CHECK(select_files({rule, {}, {}, {}}, checks).active == rule);
  const FileSelection edited = select_files({{{"http.cfg", "other"}}, {}, rule, {}}, checks);
  CHECK(edited.active == rule);
  CHECK(!edited.validated);
}

TEST_CASE("edge culprit search: exactly the faulty items are blamed, in few failed reloads") {
  muster::testing::for_each_seed(50, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    std::mt19937_64 random{seed};
    const auto item = [](std::uint64_t number) {
      return ConfigItem{ConfigItem::Kind::section, std::to_string(number), {}};
    };
    ConfigItems untested;
    for (std::uint64_t i = 0; i < 64; ++i) untested.insert(item(i));
    const ConfigItems faulty{item(random() % 64), item(random() % 64)};
    CulpritSearch search;
    int failures = 0;
    for (bool more = true; more;) {
      ConfigItems tried = untested;
      std::erase_if(tried, [&](const auto& one) {
        return search.is_withheld(one) || search.is_culprit(one);
      });
      if (std::ranges::any_of(faulty, [&](const auto& one) { return tried.contains(one); })) {
        search.record_failure(tried);
        REQUIRE(++failures <= 13);
        continue;
      }
      search.record_success();
      for (const ConfigItem& one : tried) untested.erase(one);
      more = search.release_next();
    }
    CHECK(untested == faulty);
  });
}

TEST_CASE("edge culprit search: an item is cleared if the reload fails without it, too") {
  const ConfigItem item{ConfigItem::Kind::file, "a.cfg", "1"};
  CulpritSearch search;
  search.record_failure({item});
  CHECK((search.is_culprit(item) && search.needs_confirmation()));
  search.record_failure({});
  CHECK(search.record_success());
  CHECK((!search.is_culprit(item) && !search.needs_confirmation()));
}

}  // namespace
}  // namespace muster::edge
