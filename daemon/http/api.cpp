#include "daemon/http/api.hpp"

#include <array>
#include <map>
#include <string_view>
#include <utility>

#include "daemon/gossip/mesh.hpp"
#include "daemon/http/api_parts.hpp"
#include "daemon/http/blocking_queries.hpp"
#include "daemon/lb/api_vip_changes.hpp"
#include "daemon/lb/dry_run.hpp"
#include "daemon/lb/listings.hpp"
#include "daemon/marathon/marathons.hpp"
#include "dns/core/listing.hpp"
#include "dns/core/zone_snapshot.hpp"
#include "dns/io/sockets.hpp"
#include "gossip/core/types.hpp"
#include "metrics/page/page.hpp"

namespace muster::daemon {
namespace {

std::string parameter(const HttpRequest& request, const std::string& name) {
  const auto found = request.query.find(name);
  return found == request.query.end() ? std::string{} : found->second;
}

/// A client may keep the answer, and asks whether it is still the same.
Answer kept(Answer answer) {
  const Cost cost = answer.cost == Cost::listing ? Cost::listing : Cost::some;
  return {[make = std::move(answer.make)] {
            HttpResponse response = make();
            response.headers.emplace_back("Cache-Control", "no-cache");
            return response;
          },
          cost};
}

json::array vips_json(const std::vector<lb::Balancer::VipStatus>& vips, const VipFilter& filter) {
  json::array list;
  for (const auto& vip : vips) {
    if (filter.takes(vip)) list.push_back(vip_json(vip));
  }
  return list;
}

// What a node that does not balance would do.
Answer planned_vips_answer(const ApiSources& from, VipFilter filter) {
  auto work = [all = all_of(from.cluster.view()), filter = std::move(filter)] {
    const std::vector<IpAddress> node = dns::local_addresses();
    json::array list = vips_json(rehearse(all(), {node.begin(), node.end()}), filter);
    for (json::value& vip : list) vip.get_object().emplace("planned", true);
    return as_list(list);
  };
  return {std::move(work), Cost::listing};
}

Answer vips_answer(const ApiSources& from, const HttpRequest& request) {
  VipFilter filter{parameter(request, "vip"), from.cluster.view()};
  if (from.balancer == nullptr) return planned_vips_answer(from, std::move(filter));
  std::vector<lb::Balancer::VipStatus> vips = from.balancer->vips();
  auto work = [vips = std::move(vips), recount = from.balancer->recount(),
               filter = std::move(filter)]() mutable {
    if (recount) recount(vips);
    return as_list(vips_json(vips, filter));
  };
  return {std::move(work), Cost::listing};
}

Answer tasks_answer(const ApiSources& from, const HttpRequest& request) {
  auto work = [tasks = from.cluster.view().list(), unseen = from.cluster.view().unseen(),
               reasons = from.marathons.reasons(std::chrono::system_clock::now()),
               filter = TaskFilter{.vip = VipFilter{parameter(request, "vip"), from.cluster.view()},
                                   .node = parameter(request, "node"),
                                   .app = app_name(from, parameter(request, "app")),
                                   .id = parameter(request, "id")}]() mutable {
    for (const auto& kept : tasks) filter.app.note(kept->id());
    std::string body = "[";  // task by task: a tree of 100,000 tasks would be many times its text
    std::uint64_t content = 0;
    for (const auto& kept : tasks) {
      // Each blocking query rebuilds its list after every change, so skip other apps cheaply.
      if (!filter.app.matches(kept->id(), kept->name())) continue;
      const Task task = kept->task();
      if (!filter.takes(task)) continue;
      if (body.size() > 1) body += ",\n";
      const auto reason = reasons.find(key_of(task));
      json::object one = task_json(task, unseen.contains(task.agent_id));
      const std::size_t begin = body.size();
      body += json::serialize(one);
      content =
          gossip::mix(content, std::hash<std::string_view>{}(std::string_view{body}.substr(begin)));
      if (reason == reasons.end()) continue;
      // It says how long ago, which is another one every second.
      one["health_reason"] = reason->second;
      body.replace(begin, std::string::npos, json::serialize(one));
    }
    HttpResponse response{200, "application/json", body + "]\n", {}};
    response.content = content;
    return response;
  };
  return kept({std::move(work), Cost::listing});
}

Answer changes_answer(const ApiSources& from, const HttpRequest&) {
  json::array list;
  for (const auto& change : from.changes.all()) {
    const std::chrono::duration<double> at = change.at.time_since_epoch();
    list.push_back(json::object{
        {"id", change.id}, {"at", at.count()}, {"what", change.what}, {"text", change.text}});
  }
  return kept([list = std::move(list)] { return as_json(json::object{{"changes", list}}); });
}

Answer records_answer(const ApiSources& from, const HttpRequest& request) {
  if (from.dns == nullptr)
    return [] { return as_text("DNS is disabled on this node (dns.enabled = false)\n", 404); };
  const auto limit = record_limit(parameter(request, "limit"));
  if (!limit) return [] { return as_text("limit: expected a number\n", 400); };
  const auto zones = from.dns->snapshot();
  if (!zones->complete()) return not_known(from);
  auto work = [zones, part = parameter(request, "contains"), limit = *limit] {
    const dns::Listing found = dns::list_records(*zones, part, limit);
    const auto row = [](const dns::RecordView& record) {
      return json::object{{"name", record.name}, {"type", record.type}, {"data", record.data}};
    };
    return as_list(json::object{
        {"serial", zones->serial()}, {"more", found.more}, {"records", texts(found.records, row)}});
  };
  return {std::move(work), Cost::listing};
}

Answer healthz_answer(const ApiSources&, const HttpRequest&) {
  return {[] { return as_text("ok\n"); }, Cost::none};
}

Answer readyz_answer(const ApiSources& from, const HttpRequest&) {
  std::string body;
  for (const std::string& reason : not_ready(from)) body += reason + '\n';
  return {
      [body = std::move(body)] { return body.empty() ? as_text("ready\n") : as_text(body, 503); },
      Cost::none};
}

Answer metrics_answer(const ApiSources& from, const HttpRequest&) {
  return [&exposition = from.exposition] { return exposition.render(); };
}

Answer nothing_at(const std::string& path) {
  return {[path] { return as_text("not found: " + path + "\n", 404); }, Cost::none};
}

struct Route {
  Answer (*answer)(const ApiSources&, const HttpRequest&);
  bool of_cluster = false;  // and so an answer only once that is known
  bool is_list = false;     // whose changes clients may wait for
};

const std::map<std::string, Route, std::less<>>& routes() {
  static const std::map<std::string, Route, std::less<>> all{
      {"/healthz", {healthz_answer}},
      {"/readyz", {readyz_answer}},
      {"/v1/status",
       {[](const ApiSources& from, const HttpRequest&) { return status_answer(from); }}},
      {"/v1/nodes",
       {[](const ApiSources& from, const HttpRequest&) { return kept(nodes_answer(from)); }, false,
        true}},
      {"/v1/vips", {vips_answer, true, true}},
      {"/v1/tasks", {tasks_answer, true, true}},
      {"/v1/records", {records_answer, false, true}},
      {"/v1/edge",
       {[](const ApiSources& from, const HttpRequest&) { return edge_answer(from); }, true, true}},
      {"/v1/networks",
       {[](const ApiSources& from, const HttpRequest&) { return networks_answer(from); }, false,
        true}},
      {"/v1/calls", {calls_answer, true}},
      {"/v1/changes", {changes_answer, false, true}},
      {"/v1/arrived", {arrived_answer, true}},
      {"/v1/connections", {connections_answer, true}},
      {"/v1/connectivity",
       {[](const ApiSources& from, const HttpRequest&) { return connectivity_answer(from); }}},
  };
  return all;
}

/// Moves with nearly all that lists tell; looked at often while somebody waits.
std::uint64_t pulse_of(const ApiSources& from) {
  std::uint64_t pulse = from.deltas;
  const auto add = [&pulse](std::uint64_t number) { pulse = gossip::mix(pulse, number); };
  if (!from.changes.all().empty()) add(from.changes.all().front().id);
  if (from.balancer != nullptr) add(from.balancer->is_settled() ? 1 : 0);
  if (from.dns != nullptr) add(from.dns->snapshot()->serial());
  if (from.mesh != nullptr) {
    const Mesh::Status& mesh = from.mesh->status();
    add(mesh.alive);
    add(mesh.known);
    add(gossip::hash_text(mesh.publisher.str()));
  }
  return pulse;
}

/// Of this process: grows from one start to the next.
const std::string& start_id() {
  static const std::string id = std::to_string(
      std::chrono::duration_cast<Duration>(std::chrono::system_clock::now().time_since_epoch())
          .count());
  return id;
}

/// Every answer says how old its state is, and which start it comes from.
Answer stamped(const ApiSources& from, Answer answer) {
  if (answer.wait) {
    answer.wait = [from, wait = std::move(answer.wait)]() -> boost::asio::awaitable<Answer> {
      Answer found = co_await wait();
      co_return stamped(from, std::move(found));
    };
  } else if (answer.make) {
    std::string age;
    if (from.known_at != TimePoint{}) {
      const auto since = std::chrono::floor<std::chrono::seconds>(Clock::now() - from.known_at);
      age = std::to_string(since.count());
    }
    answer.make = [make = std::move(answer.make), age = std::move(age)] {
      HttpResponse response = make();
      response.headers.emplace_back("Muster-Start", start_id());
      if (!age.empty()) response.headers.emplace_back("Muster-Age", age);
      return response;
    };
  }
  return answer;
}

/// The paths below /v1, but for those that page and scripts follow by other means.
class Api {
 public:
  explicit Api(const ApiSources& from)
      : from_{from},
        vip_changes_{std::make_shared<VipChanges>()},
        lists_{std::make_shared<WatchedLists>(from.answers, [from] { return pulse_of(from); })} {}

  /// Empty: there is no such path.
  Answer answer(const HttpRequest& request) const {
    const auto route = routes().find(request.path);
    if (route == routes().end()) return mesos_dns(request);
    const bool follows = request.path == "/v1/vips" && request.query.contains("since");
    if (!route->second.is_list || follows) return once(route->second, request, follows);
    return lists_->answer(
        request, [this, &route = route->second, request] { return once(route, request, false); });
  }

  Answer mesos_dns(const HttpRequest& request) const {
    const bool is_list = request.path != "/v1/version" && request.path != "/v1/config";
    const auto make = [this, path = request.path] { return mesos_dns_answer(from_, path); };
    return is_list ? lists_->answer(request, make) : make();
  }

 private:
  Answer once(const Route& route, const HttpRequest& request, bool follows) const {
    const bool known = !route.of_cluster || from_.cluster.status(Clock::now()).complete;
    if (!known) return not_known(from_);
    return follows ? vip_changes_->answer(from_, request) : route.answer(from_, request);
  }

  ApiSources from_;
  std::shared_ptr<VipChanges> vip_changes_;
  std::shared_ptr<WatchedLists> lists_;
};

Answer or_nothing(const ApiSources& from, Answer answer, const std::string& path) {
  return answer ? stamped(from, std::move(answer)) : nothing_at(path);
}

/// What moves all the time, and is no change of a list.
constexpr std::array<std::string_view, 9> kMoving{
    "connections", "sessions", "open_sessions",       "responses", "connect_errors",
    "retries",     "serial",   "last_reload_seconds", "more"};

std::uint64_t content_of(const json::value& value) {
  std::uint64_t content = 0;
  const auto add = [&content](std::uint64_t part) { content = gossip::mix(content, part); };
  if (const json::object* object = value.if_object()) {
    for (const auto& [key, part] : *object) {
      const std::string_view name{key.data(), key.size()};
      if (std::ranges::find(kMoving, name) != kMoving.end()) continue;
      add(std::hash<std::string_view>{}(name));
      add(content_of(part));
    }
  } else if (const json::array* array = value.if_array()) {
    for (const json::value& part : *array) add(content_of(part) + 1);
  } else if (const json::string* text = value.if_string()) {
    add(std::hash<std::string_view>{}({text->data(), text->size()}));
  } else {
    add(std::hash<std::string>{}(json::serialize(value)));
  }
  return content;
}

}  // namespace

HttpResponse as_list(const json::value& value) {
  HttpResponse response = as_json(value);
  response.content = content_of(value);
  return response;
}

void answer_others(const ApiSources& from) {
  answer_arrived(from);
  answer_calls(from);
  answer_connections(from);
  answer_reach(from);
}

Answer not_known(const ApiSources& from) {
  std::string line = "this node is not ready";
  for (const std::string& reason : not_ready(from)) line += ": " + reason;
  return {[line = std::move(line) + '\n'] { return as_text(line, 503); }, Cost::none};
}

metrics::Handler make_api(ApiSources from) {
  return [from, api = std::make_shared<const Api>(from)](const HttpRequest& request) -> Answer {
    if (auto page = metrics::page_response(request.path)) {
      return [page = *std::move(page)] { return page; };
    }
    if (request.path == "/metrics") return metrics_answer(from, request);
    return or_nothing(from, api->answer(request), request.path);
  };
}

metrics::Handler make_mesos_dns_api(ApiSources from) {
  return [from, api = std::make_shared<const Api>(from)](const HttpRequest& request) -> Answer {
    return or_nothing(from, api->mesos_dns(request), request.path);
  };
}

}  // namespace muster::daemon
