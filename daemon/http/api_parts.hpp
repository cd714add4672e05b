#pragma once

#include <chrono>
#include <string>
#include <utility>
#include <vector>

#include <boost/json.hpp>

#include "base/app_name.hpp"
#include "daemon/http/api.hpp"

/// What the files of the HTTP API share. An answer is prepared on the control thread, and made
/// where there is time.
namespace muster::daemon {

namespace json = boost::json;
using metrics::Cost;
using metrics::HttpRequest;
using metrics::HttpResponse;
using Answer = metrics::Work;

inline HttpResponse as_json(const json::value& value, unsigned status = 200) {
  return {status, "application/json", json::serialize(value) + '\n', {}};
}

inline HttpResponse as_text(std::string body, unsigned status = 200) {
  return {status, "text/plain; charset=utf-8", std::move(body), {}};
}

// Whole seconds since `then`; null if it never was.
inline json::value seconds_since(TimePoint then, TimePoint now) {
  if (then == TimePoint{}) return nullptr;
  return std::chrono::duration_cast<std::chrono::seconds>(now - then).count();
}

template <class Range, class Text>
json::array texts(const Range& range, Text text) {
  json::array list;
  for (const auto& item : range) list.emplace_back(text(item));
  return list;
}

inline json::array addresses_of(const std::vector<IpAddress>& addresses) {
  return texts(addresses, [](const IpAddress& address) { return address.to_string(); });
}

/// The same of a list that clients wait for changes of: what moves all the time, as numbers of
/// connections do, is no change.
HttpResponse as_list(const json::value& value);

/// 503 with the reason why what there is in the cluster is not known. An empty answer says that
/// there is nothing; a part of it would say that there is no more.
Answer not_known(const ApiSources&);

/// api_status.cpp: `/v1/status` and `/v1/nodes`.
Answer status_answer(const ApiSources&);
Answer nodes_answer(const ApiSources&);

/// api_marathon.cpp: a part of /v1/status.
json::object marathon_part(const ApiSources&, TimePoint now);
/// Parses an `app` parameter, taking into account Marathon apps that have no tasks.
AppName app_name(const ApiSources&, const std::string& text);

/// api_arrived.cpp: whether a deploy has arrived on all nodes.
Answer arrived_answer(const ApiSources&, const HttpRequest&);
void answer_arrived(const ApiSources&);

/// api_connections.cpp: what is open to backends, from all nodes.
Answer connections_answer(const ApiSources&, const HttpRequest&);
void answer_connections(const ApiSources&);

/// api_connectivity.cpp: every node tries every other.
Answer connectivity_answer(const ApiSources&);
void answer_reach(const ApiSources&);

/// api_calls.cpp: who calls whom, from all nodes.
Answer calls_answer(const ApiSources&, const HttpRequest&);
void answer_calls(const ApiSources&);

/// api_edge.cpp: `/v1/edge`.
Answer edge_answer(const ApiSources&);

/// api_networks.cpp: `/v1/networks`.
Answer networks_answer(const ApiSources&);

/// api_mesos_dns.cpp: all of Mesos-DNS's HTTP API; null for a path that is not of it.
Answer mesos_dns_answer(const ApiSources&, const std::string& path);

}  // namespace muster::daemon
