#include "api/json.hpp"

#include <limits>
#include <string>

#include <boost/json.hpp>
#include <doctest/doctest.h>

#include "api/cluster.hpp"
#include "api/control.hpp"
#include "api/edge.hpp"
#include "api/json_text.hpp"
#include "api/status.hpp"

namespace muster::api {
namespace {

template <class Document>
Document parse(std::string_view text) {
  return from_json<Document>(boost::json::parse(text));
}

template <class Document>
std::string serialize(const Document& document) {
  return boost::json::serialize(to_json(document));
}

TEST_CASE("api: members are written as keys, in the order of their declaration") {
  CHECK(serialize(Changes{{{7, 1.5, "joined", "a \"quoted\" text"}}}) ==
        R"({"changes":[{"id":7,"at":1.5E0,"what":"joined","text":"a \"quoted\" text"}]})");
  CHECK(serialize(Vips{}) == "[]");
}

TEST_CASE("api: the text of a document is that of its tree") {
  const auto check = [](const auto& document) {
    CHECK(JsonText{}.add(document).take() == serialize(document) + '\n');
  };
  Task task;
  task.ports.resize(2);
  task.ports[1].vips = {"", "x"};
  for (int byte = 0; byte < 256; ++byte) {
    task.id = {'a', static_cast<char>(byte), 'b'};
    check(task);
  }
  check(Changes{
      {{7, 0.1, "joined", ""}, {std::numeric_limits<std::uint64_t>::max(), -2e300, "", ""}}});
  check(Status{});
  Edge edge;
  edge.apps.emplace_back().responses = {{"2xx", 1}, {"5xx", 2}};
  check(edge);
}

TEST_CASE("api: the content hash ignores counters, and nothing else") {
  const auto hash_of = [](const Vip& vip) { return JsonText{}.add(vip).content_hash(); };
  Vip vip;
  vip.backend.resize(1);
  const std::uint64_t first = hash_of(vip);
  vip.connections = vip.backend[0].connections = 1'000;
  CHECK(hash_of(vip) == first);
  for (std::string* const text : {&vip.vip, &vip.backend[0].ip, &vip.policy}) {
    const std::uint64_t before = hash_of(vip);
    *text += 'x';
    CHECK(hash_of(vip) != before);
  }
}

TEST_CASE("api: an empty optional is null, and an Omittable without a value is omitted") {
  CHECK(to_json(Task{}).at("made_at").is_null());
  CHECK(serialize(ControlResult{true}) == R"({"ok":true})");
  CHECK(serialize(ControlResult{false, std::string{}}) == R"({"ok":false,"error":""})");

  Status status;
  CHECK_FALSE(to_json(status).at("lb").as_object().contains("last_reconcile_seconds"));
  status.lb.last_reconcile_seconds = Age{};
  CHECK(to_json(status).at("lb").at("last_reconcile_seconds").is_null());
}

TEST_CASE("api: reading distinguishes null from an omitted key") {
  CHECK_FALSE(parse<Status>(R"({"lb": {}})").lb.namespaces.has_value());
  const auto null = parse<Status>(R"({"lb": {"namespaces": null}})").lb.namespaces;
  CHECK(null.has_value());
  CHECK_FALSE(null->has_value());
  CHECK(parse<Status>(R"({"lb": {"namespaces": {"served": 2}}})").lb.namespaces->value().served ==
        2);
}

TEST_CASE("api: missing keys keep their defaults, and unknown keys are ignored") {
  const auto task = parse<Task>(R"({"id": "web.1", "added_later": {"id": "other"}})");
  CHECK(task.id == "web.1");
  CHECK(task.exclusion == "none");
  CHECK(task.ports.empty());
}

TEST_CASE("api: a value of the wrong type is treated as missing") {
  const std::string defaults = serialize(Task{});
  for (const char* text :
       {"null", "3", "[]", R"("text")", R"({"id": 3, "exclusion": null, "host_down": "true"})",
        R"({"made_at": "now", "ports": {}, "addresses": "10.0.0.1"})"}) {
    CAPTURE(text);
    CHECK(serialize(parse<Task>(text)) == defaults);
  }
  CHECK(parse<Tasks>("{}").empty());
  CHECK_FALSE(parse<Vip>(R"({"planned": 1})").planned.has_value());
}

TEST_CASE("api: elements of the wrong type are skipped") {
  CHECK(parse<Task>(R"({"addresses": ["a", 1, null, "b"]})").addresses == Strings{"a", "b"});
  const auto tasks = parse<Tasks>(R"([1, {"id": "a"}, []])");
  REQUIRE(tasks.size() == 1);
  CHECK(tasks[0].id == "a");
  const auto edge = parse<Edge>(R"({"apps": [{"responses": {"2xx": "many", "5xx": 3}}]})");
  CHECK(edge.apps.at(0).responses == std::map<std::string, std::uint64_t>{{"5xx", 3}});
}

TEST_CASE("api: a number is read only if the member can represent it") {
  const auto serial = [](const std::string& number) {
    return parse<Records>(R"({"serial": )" + number + '}').serial;
  };
  CHECK(serial("3.0") == 3);
  CHECK(serial("18446744073709551615") == std::numeric_limits<std::uint64_t>::max());
  CHECK(serial("-1") == 0);
  CHECK(serial("1.5") == 0);
  CHECK(serial("1e30") == 0);
  CHECK(parse<Changes>(R"({"changes": [{"at": 2}]})").changes.at(0).at == 2.0);
}

TEST_CASE("api: dns.listen is a list or a string") {
  for (const std::string dns : {R"({"listen":"off"})", R"({"listen":["127.0.0.1:53"]})"}) {
    const auto status = parse<Status>(R"({"dns": )" + dns + '}');
    CHECK(boost::json::serialize(to_json(status).at("dns")) == dns);
  }
}

TEST_CASE("api: a trailing underscore is not part of the key") {
  CHECK(serialize(ControlRequest{"keys"}) == R"({"do":"keys"})");
  CHECK(parse<ControlRequest>(R"({"do": "drain"})").do_ == "drain");
}

}  // namespace
}  // namespace muster::api
