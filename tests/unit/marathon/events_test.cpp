#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "base/rng.hpp"
#include "marathon/core/hints.hpp"
#include "marathon/core/sse.hpp"
#include "tests/support/seeds.hpp"

using namespace muster;
using namespace muster::marathon;

namespace {

using Lines = std::vector<std::string>;

/// Returns each event as `type|data`. Feeds the stream in pieces of at most `piece` bytes.
Lines decode(std::string_view stream, std::size_t piece, SseDecoder decoder = SseDecoder{}) {
  Lines out;
  for (std::size_t at = 0; at < stream.size(); at += piece) {
    decoder.feed(stream.substr(at, piece));
    while (const auto event = decoder.next()) {
      out.push_back(event->type + (event->oversized ? "|cut" : "|" + event->data));
    }
  }
  return out;
}

std::string shown(const Hint& hint) {
  std::string out = hint.type + (hint.all ? ": all" : ":");
  for (const std::string& app : hint.apps) out += " " + app;
  return out;
}

}  // namespace

TEST_SUITE_BEGIN("marathon/core/events");

TEST_CASE("events are parsed wherever the stream is split") {
  struct Row {
    const char* stream;
    Lines events;
  };
  const Row rows[] = {
      {"event: a\r\ndata: {\"x\":1}\r\n\r\n", {"a|{\"x\":1}"}},
      {"\r\n\r\n\r\nevent: a\r\ndata: 1\r\n\r\n\r\n\r\n", {"a|1"}},  // heartbeats around it
      {"event: a\ndata: 1\n\nevent: b\ndata: 2\n\n", {"a|1", "b|2"}},
      {"event: a\rdata: 1\r\revent: b\rdata: 2\r\r", {"a|1", "b|2"}},
      {"data: 1\r\n\r\ndata: 2\r\n\r\n", {"|1", "|2"}},  // 0.9 and 0.10
      {"event:a\r\ndata:1\r\ndata: 2\r\n\r\n", {"a|1\n2"}},
      {"event: a\r\n\r\ndata: 1\r\n\r\n", {"|1"}},
      {": a comment\r\nid: 7\r\nretry: 1\r\nevent: a\r\ndata: 1\r\n\r\n", {"a|1"}},
      {"event: a\r\ndata: 1\r\n", {}},  // incomplete
      {"event: a\r\ndata\r\n\r\n", {"a|"}},
      {"nonsense\r\n\r\n", {}},
      {"", {}},
  };
  for (const Row& row : rows) {
    CAPTURE(row.stream);
    for (std::size_t piece = 1; piece < 40; ++piece) CHECK(decode(row.stream, piece) == row.events);
  }
}

TEST_CASE("an oversized event is dropped without being buffered") {
  const std::string stream = "event: a\r\ndata: " + std::string(100, 'x') + "\r\n\r\n" +
                             "event: b\r\ndata: " + std::string(20, 'y') + "\r\n\r\n" +
                             "event: c\r\ndata: 12345678901\r\ndata: 1234567890\r\n\r\n";
  for (std::size_t piece = 1; piece < 200; piece += 7) {
    CHECK(decode(stream, piece, SseDecoder{20}) ==
          Lines{"a|cut", "b|" + std::string(20, 'y'), "c|cut"});
  }
  CHECK(decode("event: " + std::string(1000, 'e') + "\r\ndata: 1\r\n\r\n", 7).at(0).size() ==
        SseDecoder::kMaxType + 2);
}

TEST_CASE("any stream gives the same events in any pieces") {
  muster::testing::for_each_seed(50, [](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    Rng rng{seed};
    const char* const parts[] = {"\r", "\n", "\r\n", "event", "data", ":", " ", "x", "\r\n\r\n"};
    std::string stream;
    for (int i = 0; i < 200; ++i) stream += parts[rng.below(std::size(parts))];
    Lines pieces;
    SseDecoder decoder{10};
    for (std::size_t at = 0; at < stream.size();) {
      const std::string piece = stream.substr(at, 1 + rng.below(9));
      at += piece.size();
      decoder.feed(piece);
      while (const auto event = decoder.next()) {
        pieces.push_back(event->type + (event->oversized ? "|cut" : "|" + event->data));
        CHECK(event->data.size() <= 10);
      }
    }
    CHECK(pieces == decode(stream, stream.size(), SseDecoder{10}));
  });
}

TEST_CASE("an event lists the apps to refresh, in every version's format") {
  struct Row {
    SseEvent event;
    const char* hint;
  };
  const Row rows[] = {
      {{"event_stream_attached", R"({"remoteAddress":"10.0.0.1"})"}, "event_stream_attached:"},
      {{"", R"({"eventType":"event_stream_attached"})"}, "event_stream_attached:"},
      {{"status_update_event", R"({"appId":"/a/b","taskStatus":"TASK_RUNNING"})"},
       "status_update_event: /a/b"},
      {{"", R"({"appId":"/a","eventType":"health_status_changed_event"})"},
       "health_status_changed_event: /a"},
      {{"instance_changed_event", R"({"instanceId":"a.marathon-1","runSpecId":"/a"})"},
       "instance_changed_event: /a"},
      {{"app_terminated_event", R"({"appId":"/a"})"}, "app_terminated_event: /a"},
      {{"deployment_success",
        R"({"plan":{"original":{"apps":[{"app":"/no"}]},"steps":[{"actions":[{"action":"X","app":"/a"},{"action":"Y","app":"/b"}]},{"actions":[{"app":"/a"}]}]}})"},
       "deployment_success: /a /b"},
      {{"deployment_success", R"({"plan":{"steps":[{"action":"X","app":"/a"}]}})"},
       "deployment_success: /a"},
      {{"deployment_success", R"({"id":"867ed450"})"}, "deployment_success: all"},  // 0.9
      {{"deployment_success", "", true}, "deployment_success: all"},
      {{"subscribe_event", R"({"appId":"/a"})"}, ":"},
      {{"instance_health_changed_event", R"({"runSpecId":"/a"})"},
       "instance_health_changed_event: /a"},
      {{"api_post_event", R"({"uri":"/v2/apps/b","appDefinition":{"id":"/a","cmd":"x"}})"},
       "api_post_event: /a"},
      {{"group_change_success", R"({"groupId":"/"})"}, "group_change_success:"},
      {{"deployment_failed", R"({"id":"d","plan":{"id":"d","steps":[{"app":"/a"}]}})"},
       "deployment_failed: /a"},
      {{"status_update_event", R"({"appId":7})"}, "status_update_event:"},
      {{"status_update_event", R"({"appId":"/a?x=1"})"}, "status_update_event:"},
      {{"status_update_event", R"({"appId":"/a\r\nX: y"})"}, "status_update_event:"},
      {{"status_update_event", R"({"appId":"/../v2/leader"})"}, "status_update_event:"},
      {{"status_update_event", R"({"appId":)"}, "status_update_event:"},
      {{"status_update_event", "no JSON"}, "status_update_event:"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.event.data);
    CHECK(shown(parse_hint(row.event)) == row.hint);
  }
}

TEST_CASE("a deployment of very many apps refreshes all apps") {
  std::string steps;
  for (int i = 0; i < 200; ++i)
    steps += (i > 0 ? "," : "") + (R"({"app":"/a)" + std::to_string(i)) + "\"}";
  const Hint hint = parse_hint({"deployment_success", R"({"plan":{"steps":[)" + steps + "]}}"});
  CHECK(shown(hint) == "deployment_success: all");
}

TEST_SUITE_END();
