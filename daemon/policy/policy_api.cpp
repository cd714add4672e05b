#include "daemon/policy/policy_api.hpp"

#include <algorithm>
#include <utility>

#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>

#include "base/app_name.hpp"
#include "base/problems.hpp"
#include "daemon/cluster_state.hpp"
#include "daemon/gossip/cluster_query.hpp"
#include "daemon/http/router.hpp"
#include "daemon/policy/policy_summary.hpp"

namespace muster::daemon {
namespace {

constexpr const char* kPolicyTopic = "policy";
constexpr const char* kVerdictsTopic = "policy-verdicts";
constexpr std::size_t kMaxPolicyPartBytes = std::size_t{64} << 10;
// These limits keep a query within one datagram.
constexpr std::size_t kMaxPolicyAppBytes = 500;
constexpr std::size_t kMaxVerdictDestinations = 8;
constexpr std::size_t kMaxVerdictSources = 6;

using NodeResponses = std::vector<NodeResponse>;

/// Drops the oldest denials, and then apps, until the part fits.
std::string encode_policy_part(api::Policy part) {
  for (;;) {
    std::string text = json::serialize(api::to_json(part));
    if (text.size() <= kMaxPolicyPartBytes) return text;
    if (!part.denied.empty()) {
      part.denied.resize(part.denied.size() / 2);
      continue;
    }
    part.apps.resize(part.apps.size() / 2);
    part.problems.resize(part.problems.size() / 2);
    part.problems.emplace_back("the list of apps is incomplete; request one app at a time");
  }
}

template <class Document>
Document decode_policy_response(const NodeResponse& response) {
  ErrorCode ignored;
  return api::from_json<Document>(json::parse(response.text, ignored));
}

/// Nodes of older releases are not listed, because they certainly have no policy.
std::vector<api::UnreachableNode> silent_policy_nodes(const NodeResponses& responses) {
  std::vector<api::UnreachableNode> nodes;
  for (const NodeResponse& response : responses) {
    if (response.result == QueryResult::ok || response.result == QueryResult::unsupported) continue;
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
    } else if (response.result == QueryResult::unsupported) {
      parts.emplace_back().nodes.push_back({response.address, "unsupported", 0});
    }
  }
  api::Policy policy = merge_policy_parts(parts);
  policy.unheard = silent_policy_nodes(responses);
  if (app.empty()) return json_response(api::to_json(policy));
  if (policy.apps.empty()) {
    return text_response("no protected app is named " + in_quotes(app) +
                             "; to observe an app, set policy.mode and give its network the labels "
                             "MUSTER_GROUP and MUSTER_ALLOW=audit\n",
                         404);
  }
  suggest_allow_label(policy);
  return json_response(api::to_json(policy));
}

HttpResponse verdicts_response(const NodeResponses& responses,
                               const std::vector<Endpoint>& destinations) {
  api::PolicyVerdicts all{{}, silent_policy_nodes(responses)};
  for (const NodeResponse& response : responses) {
    if (response.result != QueryResult::ok) continue;
    const auto part = decode_policy_response<api::PolicyVerdicts>(response);
    all.verdicts.insert(all.verdicts.end(), part.verdicts.begin(), part.verdicts.end());
  }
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
  return json_response(api::to_json(all));
}

/// The format is `tcp a=ADDRESS n=AGENT d=ENDPOINT`, in which each key may repeat.
std::string encode_verdict_request(const VerdictRequest& request) {
  std::string text{to_string(request.protocol)};
  for (std::size_t i = 0; i < kMaxVerdictSources; ++i) {
    if (i < request.addresses.size()) text += " a=" + request.addresses[i].to_string();
    if (i < request.agent_addresses.size()) text += " n=" + request.agent_addresses[i].to_string();
  }
  for (const Endpoint& destination : request.destinations) text += " d=" + to_string(destination);
  return text;
}

VerdictRequest decode_verdict_request(std::string_view text) {
  VerdictRequest request;
  for (const std::string_view word : split(text)) {
    if (word == "udp") request.protocol = Protocol::udp;
    const std::string_view value = word.substr(word.find('=') + 1);
    const auto address = IpAddress::parse(value);
    if (address && word.starts_with("a=")) request.addresses.push_back(*address);
    if (address && word.starts_with("n=")) request.agent_addresses.push_back(*address);
    if (const auto endpoint = Endpoint::parse(value)) request.destinations.push_back(*endpoint);
  }
  return request;
}

std::shared_ptr<const Task> find_running_task(const ClusterState& cluster, const std::string& app) {
  AppName name{app};
  std::vector<std::shared_ptr<const Task>> candidates;
  for (const auto& entry : cluster.view().tasks()) {
    name.note(entry.second->id);
    if (entry.second->state == TaskState::running &&
        name.matches(entry.second->id, entry.second->name)) {
      candidates.push_back(entry.second);
    }
  }
  const auto found = std::ranges::find_if(
      candidates, [&name](const auto& task) { return name.matches(task->id, task->name); });
  return found == candidates.end() ? nullptr : *found;
}

using PolicyRenderer = std::function<HttpResponse(const NodeResponses&)>;

asio::awaitable<Reply> run_policy_query(ClusterQueries* queries, ClusterQueries::Query query,
                                        PolicyRenderer render) {
  const ClusterQueries::Responses responses = co_await queries->run(std::move(query));
  co_return Reply{[responses, render] { return render(*responses); }, Cost::listing};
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
  const std::string from = request.text("from");
  if (trim(from).empty()) return text_reply(400, "from: expected an app");
  const auto task = find_running_task(cluster, from);
  if (task == nullptr)
    return text_reply(404, "the app " + in_quotes(from) + " has no running task");
  wanted.addresses = task->addresses;
  wanted.agent_addresses = task->agent_addresses;
  return query_policy(queries, kVerdictsTopic, encode_verdict_request(wanted),
                      [destinations = wanted.destinations](const NodeResponses& responses) {
                        return verdicts_response(responses, destinations);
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
                const api::PolicyVerdicts part{source.verdicts(decode_verdict_request(text))};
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
