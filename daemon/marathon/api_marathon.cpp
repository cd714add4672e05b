#include <algorithm>

#include "daemon/gossip/mesh.hpp"
#include "daemon/http/api_parts.hpp"
#include "daemon/marathon/marathons.hpp"

// What /v1/status says of Marathon's own health checks.
namespace muster::daemon {
namespace {

json::array servers(const marathon::Client* client, TimePoint now) {
  json::array out;
  if (client == nullptr) return out;
  for (const auto& server : client->status().servers) {
    out.push_back(json::object{{"url", server.url},
                               {"framework_id", server.framework.str()},
                               {"version", server.version},
                               {"state", server.state},
                               {"last_answer_seconds", seconds_since(server.last_answer, now)},
                               {"last_error", server.last_error}});
  }
  return out;
}

/// The node that asks a Marathon, by the name that people know.
std::string name_of(const ApiSources& from, const cluster::Checks::Marathon& marathon) {
  if (marathon.own) return "this node";
  if (from.mesh == nullptr) return "nobody";
  const auto members = from.mesh->members();
  const auto node = std::ranges::find_if(*members, [&marathon](const Member& member) {
    return member.id.str() == marathon.watcher.node && member.status == MemberStatus::alive;
  });
  if (node == members->end()) return "nobody";
  return node->endpoints.empty() ? node->id.str() : node->endpoints.front().address.to_string();
}

}  // namespace

AppName app_name(const ApiSources& from, const std::string& text) {
  AppName name{text};
  for (const auto& [id, marathon] : from.marathons.checks().marathons()) {
    if (marathon.find_app_status(name.prefix()) != nullptr) name.note_app_exists();
  }
  return name;
}

json::object marathon_part(const ApiSources& from, TimePoint now) {
  const Marathons::Status status = from.marathons.status();
  json::array known;
  for (const auto& [id, marathon] : from.marathons.checks().marathons()) {
    const auto framework = from.cluster.view().frameworks().get(id);
    const auto ill = std::ranges::count_if(
        marathon.tasks, [](const auto& task) { return task.second.health == Health::unhealthy; });
    const auto checked = std::ranges::count_if(
        marathon.tasks, [](const auto& task) { return task.second.health != Health::unchecked; });
    const std::string polling_reason =
        marathon.has_status() ? marathon.connection.connection.polling_reason : std::string{};
    known.push_back(json::object{{"framework_id", id.str()},
                                 {"framework", framework == nullptr ? "" : framework->name},
                                 {"asked_by", name_of(from, marathon)},
                                 {"apps", marathon.apps.size()},
                                 {"checked_tasks", checked},
                                 {"unhealthy_tasks", ill},
                                 {"polling_reason", polling_reason}});
  }
  return {{"wanted", status.wanted},
          {"answered", status.answered},
          {"asks", from.marathons.client() != nullptr && from.marathons.checks().is_watching()},
          {"marathons", std::move(known)},
          {"servers", servers(from.marathons.client(), now)},
          {"nodes_without", texts(status.unable, [](const std::string& at) { return at; })}};
}

}  // namespace muster::daemon
