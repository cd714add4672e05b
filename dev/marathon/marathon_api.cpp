#include "dev/marathon/marathon_api.hpp"

#include <algorithm>
#include <cstdlib>

#include <boost/url/parse.hpp>
#include <boost/url/url_view.hpp>

#include "dev/marathon/marathon_json.hpp"
#include "dev/marathon/marathon_write_api.hpp"
#include "dev/mesos/master_state.hpp"

namespace muster::dev {

namespace {

constexpr std::string_view kApps = "/v2/apps";
constexpr std::string_view kPods = "/v2/pods";
constexpr double kMaxElectionSeconds = 86400;

/// Returns the decoded values of all query parameters called `name`.
std::vector<std::string> parameters(const std::string& target, std::string_view name) {
  std::vector<std::string> out;
  const auto url = boost::urls::parse_origin_form(target);
  if (!url) return out;
  for (const auto& parameter : url->params()) {
    if (parameter.key == name) out.push_back(parameter.value);
  }
  return out;
}

/// Marathon accepts both `embed=app.PART` and `embed=apps.PART` on either route.
bool embeds(const std::string& target, const std::string& part) {
  return std::ranges::any_of(parameters(target, "embed"), [&part](const std::string& value) {
    return value == "apps." + part || value == "app." + part;
  });
}

bool is_authorized(const MarathonIdentity& identity, const ApiRequest& request) {
  return identity.credentials.empty() ||
         request.authorization == "Basic " + base64(identity.credentials);
}

ApiResponse event_stream_response(const ApiRequest& request) {
  if (request.accept != "text/event-stream") {
    return jetty_error(405, "/v2/events", "HTTP method GET is not supported by this URL");
  }
  ApiResponse out;
  out.stream = true;
  out.wants = [target = request.target](std::string_view event) {
    return wants_event(target, event);
  };
  return out;
}

ApiResponse app_list_response(const std::string& target, const Marathon& marathon) {
  for (const std::string filter : {"id", "label", "cmd"}) {
    if (!query_value(target, filter).empty()) {
      return unsupported_response(400, "the filter '" + filter + "' of GET /v2/apps");
    }
  }
  return json_answer(marathon_apps(marathon, embeds(target, "tasks"), embeds(target, "readiness")));
}

ApiResponse app_response(const std::string& path, const Marathon& marathon, bool with_readiness) {
  constexpr std::string_view kTasks = "/tasks";
  std::string id = path.substr(kApps.size());
  const bool tasks = id.ends_with(kTasks) && !marathon.apps().contains(id);
  if (tasks) id.resize(id.size() - kTasks.size());
  const auto found = marathon.apps().find(id);
  if (found == marathon.apps().end() || !found->second.is_listed()) {
    return is_app_resource(marathon, id, "versions") ? unsupported_response(405, "GET " + path)
                                                     : not_found_response(id, false);
  }
  return json_answer(tasks ? marathon_tasks(marathon, id)
                           : marathon_app(found->second, with_readiness));
}

ApiResponse pod_response(const std::string& id, const Marathon& marathon) {
  const auto found = marathon.apps().find(id);
  const Definition pod = found == marathon.apps().end() ? nullptr : found->second.stored;
  if (!pod || pod->app.containers.empty()) return not_found_response(id, true);
  return json_answer(marathon_pod(pod->app));
}

ApiResponse abdication_response(const ApiRequest& request, Marathon& marathon, WallTime now) {
  if (!election_seconds(request.target)) {
    return message_response(400, "seconds: expected a number from 0 to 86400");
  }
  marathon.abdicate(now);
  return json_answer(R"({"message":"Leadership abdicated","details":[]})");
}

ApiResponse route(const ApiRequest& request, Marathon& marathon, const MarathonIdentity& identity,
                  WallTime now) {
  const std::string path = path_of(request.target);
  if (path == "/ping") {
    ApiResponse out = plain_answer(200, "pong\n");
    out.content_type = "text/plain;charset=iso-8859-1";
    return out;
  }
  if (request.method == "DELETE" && path == "/v2/leader")
    return abdication_response(request, marathon, now);
  if (request.method != "GET") return marathon_write_response(request, marathon, identity, now);
  if (path == "/v2/info") {
    return json_answer(marathon_info(identity.framework_id, identity.leader, marathon.options()));
  }
  if (path == "/v2/deployments") return json_answer(marathon_deployments(marathon));
  if (path == kPods) return json_answer(marathon_pods(marathon));
  if (path.starts_with(std::string{kPods} + "/")) {
    return pod_response(path.substr(kPods.size()), marathon);
  }
  if (path == "/v2/leader") return json_answer("{\"leader\":\"" + identity.leader + "\"}");
  if (path == "/v2/events") return event_stream_response(request);
  if (path == "/v2/tasks") return json_answer(marathon_tasks(marathon, ""));
  if (path == kApps) return app_list_response(request.target, marathon);
  if (path.starts_with(std::string{kApps} + "/"))
    return app_response(path, marathon, embeds(request.target, "readiness"));
  return message_response(500, "HTTP 404 Not Found");  // as in Marathon 1.6 and later
}

}  // namespace

std::string query_value(const std::string& target, std::string_view name) {
  const std::vector<std::string> values = parameters(target, name);
  return values.empty() ? std::string{} : values.front();
}

std::optional<double> election_seconds(const std::string& target) {
  const std::string text = query_value(target, "seconds");
  if (text.empty()) return kElectionSeconds;
  char* end = nullptr;
  const double seconds = std::strtod(text.c_str(), &end);
  const bool is_valid = *end == '\0' && seconds >= 0 && seconds <= kMaxElectionSeconds;
  return is_valid ? std::optional{seconds} : std::nullopt;
}

ApiResponse json_response(int status, std::string body) {
  ApiResponse out = json_answer(std::move(body));
  out.status = status;
  return out;
}

ApiResponse message_response(int status, std::string_view text) {
  return json_response(status, marathon_message(text));
}

ApiResponse not_found_response(const std::string& id, bool is_pod) {
  return message_response(404, (is_pod ? "Pod '" : "App '") + id + "' does not exist");
}

ApiResponse unsupported_response(int status, const std::string& feature) {
  return message_response(status, "muster-dev's Marathon does not support " + feature +
                                      "; see docs/guides/development-cluster.md");
}

bool is_app_resource(const Marathon& marathon, const std::string& path,
                     const std::string& resource) {
  const std::size_t id_size = (path + "/").rfind("/" + resource + "/");
  return id_size != std::string::npos && marathon.find_app(path.substr(0, id_size)) != nullptr;
}

ApiResponse jetty_error(int status, const std::string& target, const std::string& reason) {
  ApiResponse out{.status = status, .content_type = "text/html;charset=iso-8859-1"};
  const std::string code = std::to_string(status);
  out.body =
      "<html>\n<head>\n<meta http-equiv=\"Content-Type\" "
      "content=\"text/html;charset=ISO-8859-1\"/>\n<title>Error " +
      code + " </title>\n</head>\n<body>\n<h2>HTTP ERROR: " + code +
      "</h2>\n<p>Problem accessing " + target + ". Reason:\n<pre>    " + reason +
      "</pre></p>\n<hr />\n</body>\n</html>\n";
  return out;
}

bool wants_event(const std::string& target, std::string_view event) {
  const std::vector<std::string> wanted = parameters(target, "event_type");
  return wanted.empty() || std::ranges::any_of(wanted, [&](const std::string& type) {
           return event.starts_with("event: " + type + "\r\n");
         });
}

ApiResponse unauthorized(const ApiRequest& request) {
  ApiResponse out = jetty_error(401, path_of(request.target), "Unauthorized");
  out.headers.emplace_back("WWW-Authenticate", "Basic realm=\"Mesosphere\"");
  return out;
}

ApiResponse standby_response(const ApiRequest& request, Marathon& marathon,
                             const MarathonIdentity& identity, const std::string& self,
                             WallTime now) {
  if (is_authorized(identity, request) && path_of(request.target) == "/v2/events") {
    ApiResponse out{.status = 302};
    out.headers.emplace_back("Location", "http://" + identity.leader + request.target);
    return out;
  }
  ApiResponse out = marathon_response(request, marathon, identity, now);
  out.headers.emplace_back("X-Marathon-Via", "1.1 " + self);
  return out;
}

ApiResponse marathon_response(const ApiRequest& request, Marathon& marathon,
                              const MarathonIdentity& identity, WallTime now) {
  if (!is_authorized(identity, request)) return unauthorized(request);
  marathon.advance(now);
  ApiResponse out = route(request, marathon, identity, now);
  out.headers.emplace_back("X-Marathon-Leader", "http://" + identity.leader);
  return out;
}

}  // namespace muster::dev
