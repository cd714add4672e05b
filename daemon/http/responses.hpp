#pragma once

#include <chrono>
#include <string>
#include <type_traits>
#include <vector>

#include <boost/json/value.hpp>

#include "api/json.hpp"
#include "api/json_text.hpp"
#include "base/time.hpp"
#include "metrics/http_server.hpp"

// Helpers for route handlers.
namespace muster::daemon {

namespace json = boost::json;
using metrics::Cost;
using metrics::HttpResponse;
using metrics::Queue;
struct Runtime;

/// A handler's result: a function that builds the response, usually on another thread. It must
/// therefore own copies of its data. An empty Reply means 404.
using Reply = metrics::Work;

/// `Document` is a type of api/.
template <class Document>
HttpResponse json_response(const Document& document) {
  return {.body = api::JsonText{}.add(document).take()};
}

/// Like json_response(), for a watchable route. Changes of counters do not end a blocking query.
HttpResponse list_response(api::JsonText text);
template <class Document>
HttpResponse list_response(const Document& document) {
  return list_response(std::move(api::JsonText{}.add(document)));
}

/// A response with more tasks or backends is a list. Its handler must first wait for its turn.
inline constexpr std::size_t kMaxLookupItems = 1'000;
/// Returns the cost of serializing this many tasks or backends.
Cost cost_of(std::size_t items);

HttpResponse text_response(std::string body, unsigned status = 200);

/// Replies with one line of plain text.
Reply text_reply(unsigned status, const std::string& line);
/// Replies with 503 and the reasons. A partial list would wrongly suggest that there is no more.
Reply not_ready_reply(const Runtime& runtime);
/// Lets clients cache the response and revalidate it.
Reply cacheable(Reply reply);

/// Returns the whole seconds since `then`, or nothing if `then` is unset.
inline api::Age seconds_since(TimePoint then, TimePoint now) {
  if (then == TimePoint{}) return std::nullopt;
  return std::chrono::duration_cast<std::chrono::seconds>(now - then).count();
}

/// Returns a vector of `convert(item)` for all items.
template <class Range, class Convert>
auto convert_all(const Range& items, Convert convert) {
  std::vector<std::decay_t<decltype(convert(*items.begin()))>> list;
  list.reserve(items.size());
  for (const auto& item : items) list.push_back(convert(item));
  return list;
}

/// Formats addresses, prefixes or endpoints.
template <class Range>
api::Strings to_strings(const Range& items) {
  return convert_all(items, [](const auto& item) {
    if constexpr (requires { item.to_string(); }) {
      return item.to_string();
    } else {
      return to_string(item);
    }
  });
}

}  // namespace muster::daemon
