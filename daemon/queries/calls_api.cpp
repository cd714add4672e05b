// /v1/calls: the service map of all nodes.

#include <utility>

#include "daemon/gossip/gossip_module.hpp"
#include "daemon/http/router.hpp"
#include "daemon/queries/query_module.hpp"
#include "daemon/state/cluster_state.hpp"

namespace muster::daemon {
namespace {

constexpr const char* kCallsTopic = "calls";
/// Several viewers of the status page share one query.
constexpr Duration kCallsMaxAge{2'000};
/// A busy node may need some time to read its connections.
constexpr Duration kCallsTimeout{3'000};

HttpResponse calls_response(const std::vector<NodeResponse>& nodes, const CallNames& names,
                            const std::string& app) {
  CallTable table;
  std::vector<api::UnreachableNode> failed;
  for (const NodeResponse& node : nodes) {
    if (node.result == QueryResult::ok) {
      table.add(node.address, node.text);
    } else if (node.status != MemberStatus::left) {
      failed.push_back({.node = node.address, .why = failure_reason(node)});
    }
  }
  const NameMatches matches = app.empty() ? NameMatches{} : table.find(app, names);
  if (!app.empty() && matches.names.empty()) {
    return text_response("no app, VIP or caller is named \"" + app + '"' +
                             (matches.hint.empty() ? "" : "; did you mean " + matches.hint + '?') +
                             '\n',
                         404);
  }
  api::Calls body = table.describe(names, matches.names);
  body.unheard = std::move(failed);
  return json_response(body);
}

asio::awaitable<Reply> query_calls(ClusterQueries* queries, const LocalCalls* calls,
                                   std::string app) {
  ClusterQueries::Query query{.topic = kCallsTopic,
                              .max_response_bytes = kMaxNodeReportBytes,
                              .timeout = kCallsTimeout,
                              .max_age = kCallsMaxAge};
  const ClusterQueries::Responses responses = co_await queries->run(std::move(query));
  const auto names = calls->names();
  if (names == nullptr) {
    co_return text_reply(503, "the service map is still loading; retry the request");
  }
  co_return Reply{[responses, names, app] { return calls_response(*responses, *names, app); },
                  Cost::listing};
}

}  // namespace

void add_calls_route(Router& router, const QueryModule::Dependencies& modules, LocalCalls& calls) {
  ClusterQueries& queries = modules.gossip.queries();
  queries.add(kCallsTopic, [&modules, &calls](const std::string&, ClusterQueries::Respond respond) {
    calls.report(modules.state.view(), modules.state.revision(), std::move(respond));
  });
  router.get("/v1/calls", {.needs_state = true}, [&queries, &calls](const Request& request) {
    return metrics::work_after([&queries, &calls, app = request.text("app")] {
      return query_calls(&queries, &calls, app);
    });
  });
}

}  // namespace muster::daemon
