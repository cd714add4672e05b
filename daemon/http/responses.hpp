#pragma once

#include <chrono>
#include <string>
#include <utility>

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/value.hpp>

#include "base/time.hpp"
#include "metrics/http_server.hpp"

// Helpers for route handlers.
namespace muster::daemon {

namespace json = boost::json;
using metrics::Cost;
using metrics::HttpResponse;
struct Runtime;

/// A handler's result: a function that builds the response, usually on another thread. It must
/// therefore own copies of its data. An empty Reply means 404.
using Reply = metrics::Work;

HttpResponse json_response(const json::value& value);
/// Like json_response(), for a watchable route. Changes of counters do not end a blocking query.
HttpResponse list_response(const json::value& value);
HttpResponse text_response(std::string body, unsigned status = 200);

/// Replies with one line of plain text.
Reply text_reply(unsigned status, const std::string& line);
/// Replies with 503 and the reasons. A partial list would wrongly suggest that there is no more.
Reply not_ready_reply(const Runtime& runtime);
/// Lets clients cache the response and revalidate it.
Reply cacheable(Reply reply);

/// Returns the whole seconds since `then`, or null if `then` is unset.
inline json::value seconds_since(TimePoint then, TimePoint now) {
  if (then == TimePoint{}) return nullptr;
  return std::chrono::duration_cast<std::chrono::seconds>(now - then).count();
}

template <class Range, class Convert>
json::array json_array(const Range& range, Convert convert) {
  json::array list;
  for (const auto& item : range) list.emplace_back(convert(item));
  return list;
}

template <class Range>
json::array json_array(const Range& strings) {
  return json::array(strings.begin(), strings.end());
}

}  // namespace muster::daemon
