#include "dev/marathon/marathon_write_api.hpp"

#include <algorithm>
#include <array>
#include <map>
#include <utility>

#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>

#include "base/text.hpp"
#include "dev/apps/app_validation.hpp"
#include "dev/json_writer.hpp"
#include "dev/marathon/marathon_json.hpp"

namespace muster::dev {

namespace json = boost::json;

namespace {

/// An update that sets one field of such a pair removes the other.
constexpr std::array<std::pair<std::string_view, std::string_view>, 3> kAlternativeFields{
    {{"cmd", "args"}, {"ports", "portDefinitions"}, {"ipAddress", "networks"}}};

/// Returns the current definition with the top-level fields of `update`.
json::object merged_definition(const App& current, const json::object& update) {
  json::object merged = json::parse(current.source.json).as_object();
  merged["instances"] = current.instances;
  for (const auto& [first, second] : kAlternativeFields) {
    if (update.contains(first)) merged.erase(second);
    if (update.contains(second)) merged.erase(first);
  }
  for (const auto& field : update) {
    if (!field.value().is_null()) merged[field.key()] = field.value();
  }
  return merged;
}

/// Returns true if the update sets `key`, and no other field except the ID.
bool sets_only(const json::object& update, std::string_view key) {
  const json::value* value = update.if_contains(key);
  return value != nullptr && !value->is_null() &&
         std::ranges::all_of(update, [key](const auto& field) {
           return field.key() == key || field.key() == "id" || field.value().is_null();
         });
}

/// Returns the app or pod whose ID would also be a group's if `added` were created, or null.
const App* find_group_conflict(const Marathon& marathon, const App& added) {
  for (const auto& [id, record] : marathon.apps()) {
    if (record.deleted) continue;
    if (added.id.starts_with(id + "/")) return &record.app();
    if (id.starts_with(added.id + "/")) return &added;
  }
  return nullptr;
}

ApiResponse invalid_response(int status, const std::string& path, const std::string& error) {
  const Rejection rejection{.status = status,
                            .message = status == 400 ? "Invalid JSON" : "Object is not valid",
                            .violations = {{path, error}}};
  return json_response(status, rejection_json(rejection));
}

ApiResponse conflict_response(const Conflict& conflict) {
  JsonWriter out;
  out.begin_object().text("message", kLockedMessage).begin_array("deployments");
  out.begin_object().text("id", conflict.deployment_id).end_object().end_array();
  return json_response(409, std::move(out.end_object()).str());
}

/// An empty `body` stands for the usual one, which names the deployment and the version.
ApiResponse change_response(const ChangeResult& change, int status, std::string body = {}) {
  if (!change) return conflict_response(change.error());
  if (body.empty()) {
    JsonWriter out;
    out.begin_object().text("deploymentId", change->deployment_id).text("version", change->version);
    body = std::move(out.end_object()).str();
  }
  ApiResponse response = json_response(status, std::move(body));
  response.headers.emplace_back("Marathon-Deployment-Id", change->deployment_id);
  response.delivery.delay_ms = kStoreMilliseconds;  // so that the client can read its own change
  return response;
}

/// Handles one request.
class WriteRequest {
 public:
  WriteRequest(const ApiRequest& request, Marathon& marathon, bool stand_ins, WallTime now)
      : request_{request},
        marathon_{marathon},
        stand_ins_{stand_ins},
        path_{path_of(request.target)},
        is_pod_{path_.starts_with("/v2/pods")},
        change_{.now = now,
                .force = ascii_lower(query_value(request.target, "force")) == "true",
                .client = request.peer} {}

  ApiResponse respond() {
    constexpr std::string_view kDeployments = "/v2/deployments/";
    constexpr std::string_view kRestart = "/restart";
    const std::string& method = request_.method;
    if (method == "DELETE" && path_.starts_with(kDeployments)) {
      return cancel(path_.substr(kDeployments.size()));
    }
    if (method == "POST" && path_ == "/v2/tasks/delete" &&
        ascii_lower(query_value(request_.target, "scale")) == "true") {
      return kill_and_scale();
    }
    const std::string collection = is_pod_ ? "/v2/pods" : "/v2/apps";
    if (method == "POST" && path_ == collection) return put("");
    if (path_.starts_with(collection + "/")) {
      const std::string id = path_.substr(collection.size());
      if (method == "PUT") return put(id);
      const bool kills_tasks = find(id) == nullptr && is_app_resource(marathon_, id, "tasks");
      if (method == "DELETE" && !kills_tasks) return remove(id);
      if (method == "POST" && !is_pod_ && id.ends_with(kRestart)) {
        return restart(id.substr(0, id.size() - kRestart.size()));
      }
    }
    return unsupported_response(405, method + " " + path_);
  }

 private:
  /// Returns null unless the ID belongs to the requested collection.
  const AppRecord* find(const std::string& id) const {
    const AppRecord* record = marathon_.find_app(id);
    return record != nullptr && record->app().containers.empty() != is_pod_ ? record : nullptr;
  }

  /// `id` is empty for a POST, which only creates.
  Result<App, ApiResponse> read_definition(const std::string& id) const {
    json::error_code error;
    json::value body = json::parse(request_.body, error);
    if (error || !body.is_object()) return invalid_response(400, "/", "expected a JSON object");
    const AppRecord* record = find(id);
    if (record != nullptr && sets_only(body.get_object(), "version")) {
      return unsupported_response(422, "deploying a stored version, so send the full definition");
    }
    const bool is_partial = record != nullptr && !is_pod_ &&
                            ascii_lower(query_value(request_.target, "partialUpdate")) != "false";
    // An app from a file may break Marathon's rules, and can still be scaled.
    const bool is_scaling = is_partial && sets_only(body.get_object(), "instances");
    if (is_partial) body = merged_definition(record->app(), body.get_object());
    if (!id.empty()) body.get_object()["id"] = id;
    body.get_object().erase("version");
    if (const auto rejection = is_scaling ? std::nullopt : marathon_rejection(body)) {
      return json_response(rejection->status, rejection_json(*rejection));
    }
    auto file = parse_apps(json::serialize(body), stand_ins_, Typos::ignore);
    if (!file) return invalid_response(422, file.error().where, file.error().what);
    App& app = file->apps.front();
    if (file->apps.size() > 1 || app.containers.empty() == is_pod_ ||
        (!id.empty() && app.id != id)) {
      return invalid_response(422, "/", is_pod_ ? "expected one pod" : "expected one app");
    }
    return std::move(app);
  }

  ApiResponse put(const std::string& path_id) {
    auto app = read_definition(path_id);
    if (!app) return app.error();
    const std::string id = app->id;
    const bool exists = marathon_.find_app(id) != nullptr;
    if (exists && (path_id.empty() || find(id) == nullptr)) {
      return message_response(409, "An app with id [" + id + "] already exists.");
    }
    if (const App* conflict = exists ? nullptr : find_group_conflict(marathon_, *app)) {
      const std::string kind = conflict->containers.empty() ? "Applications" : "Pods";
      return invalid_response(422, "/",
                              "Groups and " + kind + " may not have the same identifier.");
    }
    change_.uri = path_;
    const ChangeResult change = marathon_.put(std::move(*app), change_);
    const int status = exists ? 200 : 201;
    if (!change || (!is_pod_ && !path_id.empty())) return change_response(change, status);
    const AppRecord& record = *marathon_.find_app(id);
    return change_response(change, status,
                           is_pod_ ? marathon_pod(record.app()) : marathon_created_app(record));
  }

  ApiResponse kill_and_scale() {
    json::error_code error;
    const json::value body = json::parse(request_.body, error);
    const json::value* const ids = body.find_pointer("/ids", error);
    if (ids == nullptr || !ids->is_array()) return invalid_response(400, "/ids", "expected a list");
    std::map<std::string, std::vector<std::string>> tasks;  // by app
    for (const auto& [app_id, record] : marathon_.apps()) {
      for (const Instance& instance : record.instances) {
        if (find(app_id) != nullptr && instance.is_wanted() && instance.task &&
            std::ranges::count(ids->get_array(), json::value(instance.task->id)) > 0) {
          tasks[app_id].push_back(instance.task->id);
        }
      }
    }
    if (tasks.size() != 1)
      return unsupported_response(422, "killing the tasks of no or several apps");
    const auto& [app_id, task_ids] = *tasks.begin();
    return change_response(marathon_.kill_and_scale(app_id, task_ids, change_), 200);
  }

  ApiResponse restart(const std::string& id) {
    if (find(id) == nullptr) return not_found_response(id, is_pod_);
    return change_response(marathon_.restart(id, change_), 200);
  }

  ApiResponse remove(const std::string& id) {
    if (find(id) == nullptr) return not_found_response(id, is_pod_);
    if (is_pod_) change_.uri = path_;
    return change_response(marathon_.remove(id, change_), is_pod_ ? 202 : 200);
  }

  ApiResponse cancel(const std::string& deployment_id) {
    if (change_.force) {
      if (marathon_.stop_deployment(deployment_id, change_.now)) return {.status = 202};
    } else if (const auto rollback = marathon_.roll_back(deployment_id, change_.now)) {
      return change_response(*rollback, 200);
    }
    return message_response(404, "DeploymentPlan " + deployment_id + " does not exist");
  }

  const ApiRequest& request_;
  Marathon& marathon_;
  bool stand_ins_;
  std::string path_;
  bool is_pod_;
  ChangeRequest change_;
};

}  // namespace

ApiResponse marathon_write_response(const ApiRequest& request, Marathon& marathon,
                                    const MarathonIdentity& identity, WallTime now) {
  return WriteRequest{request, marathon, identity.stand_ins, now}.respond();
}

}  // namespace muster::dev
