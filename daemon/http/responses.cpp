#include "daemon/http/responses.hpp"

#include <algorithm>
#include <array>
#include <string_view>

#include <boost/json/serialize.hpp>

#include "base/hash.hpp"
#include "daemon/runtime.hpp"

namespace muster::daemon {
namespace {

/// Keys whose values change constantly and do not count as a change of a list.
constexpr std::array<std::string_view, 9> kCounterKeys{
    "connections", "sessions", "open_sessions",       "responses", "connect_errors",
    "retries",     "serial",   "last_reload_seconds", "more"};

std::uint64_t hash_without_counters(const json::value& value) {
  std::uint64_t hash = 0;
  const auto add = [&hash](std::uint64_t part) { hash = mix(hash, part); };
  if (const json::object* object = value.if_object()) {
    for (const auto& [key, part] : *object) {
      const std::string_view name{key.data(), key.size()};
      if (std::ranges::find(kCounterKeys, name) != kCounterKeys.end()) continue;
      add(std::hash<std::string_view>{}(name));
      add(hash_without_counters(part));
    }
  } else if (const json::array* array = value.if_array()) {
    for (const json::value& part : *array) add(hash_without_counters(part) + 1);
  } else if (const json::string* text = value.if_string()) {
    add(std::hash<std::string_view>{}({text->data(), text->size()}));
  } else {
    add(std::hash<std::string>{}(json::serialize(value)));
  }
  return hash;
}

}  // namespace

HttpResponse json_response(const json::value& value) {
  return {200, "application/json", json::serialize(value) + '\n', {}};
}

HttpResponse list_response(const json::value& value) {
  HttpResponse response = json_response(value);
  response.content = hash_without_counters(value);
  return response;
}

HttpResponse text_response(std::string body, unsigned status) {
  return {status, "text/plain; charset=utf-8", std::move(body), {}};
}

Reply text_reply(unsigned status, const std::string& line) {
  return {[status, body = line + '\n'] { return text_response(body, status); }, Cost::none};
}

Reply not_ready_reply(const Runtime& runtime) {
  std::string line = "this node is not ready";
  for (const std::string& reason : runtime.readiness_failures()) line += ": " + reason;
  return text_reply(503, line);
}

Reply cacheable(Reply reply) {
  reply.make = [make = std::move(reply.make)] {
    HttpResponse response = make();
    response.headers.emplace_back("Cache-Control", "no-cache");
    return response;
  };
  return reply;
}

}  // namespace muster::daemon
