#include "daemon/policy/policy_api.hpp"

#include <algorithm>
#include <iterator>
#include <span>
#include <tuple>
#include <utility>

#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>

#include "base/app_name.hpp"
#include "base/problems.hpp"
#include "base/text.hpp"
#include "daemon/diagnosis/app_directory.hpp"
#include "daemon/gossip/cluster_query.hpp"
#include "daemon/http/router.hpp"
#include "daemon/policy/policy_summary.hpp"
#include "daemon/state/cluster_state.hpp"

namespace muster::daemon {
namespace {

constexpr const char* kPolicyTopic = "policy";
constexpr const char* kVerdictsTopic = "policy-verdicts";
constexpr std::size_t kMaxPolicyPartBytes = std::size_t{64} << 10;
// These limits keep a query within one datagram.
constexpr std::size_t kMaxPolicyAppBytes = 500;
constexpr std::size_t kMaxVerdictDestinations = 8;
constexpr std::size_t kMaxVerdictSources = 6;
constexpr std::size_t kMaxVerdictRequestBytes = 900;

using NodeResponses = std::vector<NodeResponse>;

/// Drops the oldest denials, and then apps, until the part fits.
std::string encode_policy_part(api::Policy part) {
  for (;;) {
    std::string text = json::serialize(api::to_json(part));
    if (text.size() <= kMaxPolicyPartBytes) return text;
    if (!part.denied.empty() || !part.local_callers.empty()) {
      part.denied.resize(part.denied.size() / 2);
      part.local_callers.resize(part.local_callers.size() / 2);
      part.truncated = true;
      continue;
    }
    part.apps.resize(part.apps.size() / 2);
    part.unprotected.resize(part.unprotected.size() / 2);
    part.problems.resize(part.problems.size() / 2);
    part.problems.emplace_back("the list of apps is incomplete; request one app at a time");
  }
}

template <class Document>
Document decode_policy_response(const NodeResponse& response) {
  ErrorCode ignored;
  return api::from_json<Document>(json::parse(response.text, ignored));
}

std::vector<api::UnreachableNode> silent_policy_nodes(const NodeResponses& responses) {
  std::vector<api::UnreachableNode> nodes;
  for (const NodeResponse& response : responses) {
    if (response.result == QueryResult::ok) continue;
    nodes.push_back({response.address, failure_reason(response)});
  }
  return nodes;
}

HttpResponse policy_response(const NodeResponses& responses, const std::string& app) {
  std::vector<api::Policy> parts;
  for (const NodeResponse& response : responses) {
    if (response.result == QueryResult::ok) {
      parts.push_back(decode_policy_response<api::Policy>(response));
      for (api::PolicyNode& node : parts.back().nodes) node.node = response.address;
    }
  }
  api::Policy policy = merge_policy_parts(parts);
  policy.unheard = silent_policy_nodes(responses);
  if (app.empty()) return json_response(policy);
  if (policy.apps.empty()) {
    return text_response("no protected app is named " + in_quotes(app) +
                             "; to observe an app, give its network the labels "
                             "MUSTER_GROUP and MUSTER_ALLOW=audit\n",
                         404);
  }
  suggest_allow_label(policy);
  return json_response(policy);
}

HttpResponse verdicts_response(const NodeResponses& responses,
                               const std::vector<Endpoint>& destinations,
                               std::size_t skipped_callers) {
  api::PolicyVerdicts all{{}, silent_policy_nodes(responses)};
  for (const NodeResponse& response : responses) {
    if (response.result != QueryResult::ok) continue;
    const auto part = decode_policy_response<api::PolicyVerdicts>(response);
    for (const api::PolicyVerdict& verdict : part.verdicts) {
      const auto is_same = [&verdict](const api::PolicyVerdict& other) {
        return std::tie(other.to, other.verdict, other.reason) ==
               std::tie(verdict.to, verdict.verdict, verdict.reason);
      };
      if (std::ranges::none_of(all.verdicts, is_same)) all.verdicts.push_back(verdict);
    }
  }
  // The caller's node denies blocked egress, whatever the destination's node would allow.
  const std::vector<api::PolicyVerdict> reported = all.verdicts;
  std::erase_if(all.verdicts, [&reported](const api::PolicyVerdict& verdict) {
    return verdict.verdict != "denied" && std::ranges::any_of(reported, [&](const auto& other) {
             return other.verdict == "denied" && other.to == verdict.to &&
                    other.source == verdict.source;
           });
  });
  for (const Endpoint& destination : destinations) {
    const std::string to = to_string(destination);
    if (std::ranges::count(all.verdicts, to, &api::PolicyVerdict::to) > 0) continue;
    if (all.unheard.empty()) {
      all.verdicts.push_back({to, "", "open", "it is not a container of a node with policy on"});
    } else {
      all.verdicts.push_back(
          {to, "", "unknown", "its node may be among those that did not respond"});
    }
  }
  if (skipped_callers > 0) {
    all.verdicts.push_back(
        {to_string(destinations.front()), "", "unknown",
         "skipped " + plural(skipped_callers, "more instance") + " of the caller"});
  }
  return json_response(all);
}

/// The format is `tcp a=ADDRESS n=AGENT d=ENDPOINT v=VIP`, in which keys may repeat.
std::string encode_verdict_request(const VerdictRequest& request) {
  std::string text{to_string(request.protocol)};
  for (std::size_t i = 0; i < kMaxVerdictSources; ++i) {
    if (i < request.addresses.size()) text += " a=" + request.addresses[i].to_string();
    if (i < request.agent_addresses.size()) text += " n=" + request.agent_addresses[i].to_string();
  }
  for (const Endpoint& destination : request.destinations) text += " d=" + to_string(destination);
  if (request.vip) text += " v=" + to_string(*request.vip);
  return text;
}

/// Returns ` c=AGENT,ADDRESS,…` for a further instance of the caller.
std::string encode_further_caller(const Task& task) {
  if (task.agent_addresses.empty()) return {};
  std::string text = " c=" + task.agent_addresses.front().to_string();
  for (const IpAddress& address : task.addresses) text += ',' + address.to_string();
  return text;
}

/// Returns one request for each instance of the caller.
std::vector<VerdictRequest> decode_verdict_requests(std::string_view text) {
  std::vector<VerdictRequest> requests(1);
  for (const std::string_view word : split(text)) {
    if (word == "udp") requests.front().protocol = Protocol::udp;
    const std::string_view value = word.substr(word.find('=') + 1);
    if (word.starts_with("c=")) requests.emplace_back();
    VerdictRequest& request = requests.back();
    for (const std::string_view item : split(value, ",")) {
      const auto address = IpAddress::parse(item);
      if (!address) continue;
      const bool is_agent =
          word.starts_with("n=") || (word.starts_with("c=") && request.agent_addresses.empty());
      (is_agent ? request.agent_addresses : request.addresses).push_back(*address);
    }
    const auto endpoint = word.starts_with("d=") ? Endpoint::parse(value) : std::nullopt;
    if (endpoint) requests.front().destinations.push_back(*endpoint);
    if (word.starts_with("v=")) requests.front().vip = Endpoint::parse(value);
  }
  for (VerdictRequest& request : std::span{requests}.subspan(1)) {
    request.protocol = requests.front().protocol;
    request.destinations = requests.front().destinations;
    request.vip = requests.front().vip;
  }
  return requests;
}

using PolicyRenderer = std::function<HttpResponse(const NodeResponses&)>;

asio::awaitable<Reply> run_policy_query(ClusterQueries* queries, ClusterQueries::Query query,
                                        PolicyRenderer render) {
  const ClusterQueries::Responses responses = co_await queries->run(std::move(query));
  constexpr std::size_t kBytesPerRow = 200;
  std::size_t bytes = 0;
  for (const NodeResponse& node : *responses) bytes += node.text.size();
  co_return Reply{[responses, render] { return render(*responses); },
                  cost_of(bytes / kBytesPerRow)};
}

Reply query_policy(ClusterQueries& queries, const char* topic, const std::string& argument,
                   const PolicyRenderer& render) {
  const ClusterQueries::Query query{
      .topic = topic, .argument = argument, .max_response_bytes = kMaxPolicyPartBytes};
  return metrics::work_after(
      [&queries, query, render] { return run_policy_query(&queries, query, render); });
}

Reply handle_verdicts(ClusterQueries& queries, const ClusterState& cluster,
                      const Request& request) {
  const std::string protocol = request.text("protocol");
  if (!protocol.empty() && protocol != "tcp" && protocol != "udp") {
    return text_reply(400, "protocol: expected tcp or udp");
  }
  VerdictRequest wanted;
  wanted.protocol = protocol == "udp" ? Protocol::udp : Protocol::tcp;
  const std::string to = request.text("to");
  const std::vector<std::string_view> items = split(to, ",");
  for (const std::string_view item : items) {
    if (const auto endpoint = Endpoint::parse(item)) wanted.destinations.push_back(*endpoint);
  }
  if (items.empty() || items.size() > kMaxVerdictDestinations ||
      wanted.destinations.size() != items.size()) {
    return text_reply(400, "to: expected 1 to 8 endpoints like 9.0.1.2:80, separated by commas");
  }
  if (const std::string vip = request.text("vip"); !vip.empty()) {
    wanted.vip = Endpoint::parse(vip);
    if (!wanted.vip) return text_reply(400, "vip: expected an endpoint like 11.0.0.1:80");
  }
  const std::string from = request.text("from");
  if (trim(from).empty()) return text_reply(400, "from: expected an app");
  const auto node = IpAddress::parse(from);
  TaskList tasks = node ? TaskList{} : tasks_of_app(cluster.task_index(), AppName{from});
  std::erase_if(tasks, [](const auto& task) { return task->state != TaskState::running; });
  if (node) {
    wanted.addresses = wanted.agent_addresses = {*node};
  } else if (tasks.empty()) {
    return text_reply(404, "the app " + in_quotes(from) + " has no running task");
  } else {
    wanted.addresses = tasks.front()->addresses;
    wanted.agent_addresses = tasks.front()->agent_addresses;
  }
  std::string argument = encode_verdict_request(wanted);
  std::size_t skipped = 0;
  for (const auto& task : std::span{tasks}.subspan(node ? 0 : 1)) {
    const std::string caller = encode_further_caller(*task);
    const bool fits = argument.size() + caller.size() <= kMaxVerdictRequestBytes;
    if (fits) argument += caller;
    if (!fits) ++skipped;
  }
  return query_policy(
      queries, kVerdictsTopic, argument,
      [destinations = wanted.destinations, skipped](const NodeResponses& responses) {
        return verdicts_response(responses, destinations, skipped);
      });
}

}  // namespace

void add_policy_routes(Router& router, ClusterQueries& queries, const ClusterState& cluster,
                       const PolicySource& source) {
  queries.add(kPolicyTopic,
              [source](const std::string& app, const ClusterQueries::Respond& respond) {
                api::Policy part = source.part();
                if (!app.empty()) keep_policy_of_app(part, app);
                respond(encode_policy_part(std::move(part)));
              });
  queries.add(kVerdictsTopic,
              [source](const std::string& text, const ClusterQueries::Respond& respond) {
                api::PolicyVerdicts part;
                for (const VerdictRequest& request : decode_verdict_requests(text)) {
                  std::ranges::move(source.verdicts(request), std::back_inserter(part.verdicts));
                }
                respond(json::serialize(api::to_json(part)));
              });
  router.get("/v1/policy", {.needs_state = true}, [&queries](const Request& request) {
    const std::string app = request.text("app");
    if (app.size() > kMaxPolicyAppBytes) return text_reply(400, "app: the name is too long");
    return query_policy(queries, kPolicyTopic, app, [app](const NodeResponses& responses) {
      return policy_response(responses, app);
    });
  });
  router.get("/v1/policy/verdicts", {.needs_state = true},
             [&](const Request& request) { return handle_verdicts(queries, cluster, request); });
}

}  // namespace muster::daemon
