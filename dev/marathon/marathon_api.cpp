#include "dev/marathon/marathon_api.hpp"

#include <algorithm>

#include <boost/url/parse.hpp>
#include <boost/url/url_view.hpp>

#include "dev/marathon/marathon_json.hpp"
#include "dev/mesos/master_state.hpp"

namespace muster::dev {

namespace {

constexpr std::string_view kApps = "/v2/apps";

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

ApiResponse message_response(int status, std::string_view text) {
  ApiResponse out = json_answer(marathon_message(text));
  out.status = status;
  return out;
}

ApiResponse app_response(const std::string& path, const Marathon& marathon, bool with_readiness) {
  constexpr std::string_view kTasks = "/tasks";
  std::string id = path.substr(kApps.size());
  const bool tasks = id.ends_with(kTasks) && !marathon.apps().contains(id);
  if (tasks) id.resize(id.size() - kTasks.size());
  const auto found = marathon.apps().find(id);
  if (found == marathon.apps().end())
    return message_response(404, "App '" + id + "' does not exist");
  return json_answer(tasks ? marathon_tasks(marathon, id)
                           : marathon_app(found->second, with_readiness));
}

ApiResponse route(const ApiRequest& request, const Marathon& marathon,
                  const MarathonIdentity& identity) {
  const std::string path = path_of(request.target);
  if (path == "/ping") {
    ApiResponse out = plain_answer(200, "pong\n");
    out.content_type = "text/plain;charset=iso-8859-1";
    return out;
  }
  if (request.method != "GET") {
    return message_response(405, "muster-dev's Marathon is read-only; see muster-dev --help");
  }
  if (path == "/v2/info") return json_answer(marathon_info(identity.framework_id, identity.leader));
  if (path == "/v2/leader") return json_answer("{\"leader\":\"" + identity.leader + "\"}");
  if (path == "/v2/events") return event_stream_response(request);
  if (path == "/v2/tasks") return json_answer(marathon_tasks(marathon, ""));
  const bool with_readiness = embeds(request.target, "readiness");
  if (path == kApps) {
    return json_answer(marathon_apps(marathon, embeds(request.target, "tasks"), with_readiness));
  }
  if (path.starts_with(std::string{kApps} + "/"))
    return app_response(path, marathon, with_readiness);
  return message_response(500, "HTTP 404 Not Found");  // as in Marathon 1.6 and later
}

}  // namespace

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

ApiResponse standby_response(const ApiRequest& request, const Marathon& marathon,
                             const MarathonIdentity& identity, const std::string& self) {
  if (is_authorized(identity, request) && path_of(request.target) == "/v2/events") {
    ApiResponse out{.status = 302};
    out.headers.emplace_back("Location", "http://" + identity.leader + request.target);
    return out;
  }
  ApiResponse out = marathon_response(request, marathon, identity);
  out.headers.emplace_back("X-Marathon-Via", "1.1 " + self);
  return out;
}

ApiResponse marathon_response(const ApiRequest& request, const Marathon& marathon,
                              const MarathonIdentity& identity) {
  if (!is_authorized(identity, request)) return unauthorized(request);
  ApiResponse out = route(request, marathon, identity);
  out.headers.emplace_back("X-Marathon-Leader", "http://" + identity.leader);
  return out;
}

}  // namespace muster::dev
