#include <algorithm>
#include <set>

#include <boost/json/parser.hpp>
#include <boost/json/serialize.hpp>

#include "base/file_text.hpp"
#include "base/text.hpp"
#include "base/utf8.hpp"
#include "dev/apps/app.hpp"
#include "dev/apps/app_fields.hpp"
#include "dev/apps/app_reader.hpp"
#include "dev/apps/app_recovery.hpp"
#include "dev/apps/app_validation.hpp"

namespace muster::dev {

namespace json = boost::json;

namespace {

constexpr unsigned kMaxGroupDepth = 16;  // groups in groups

void check_fields(const JsonPlace& app) {
  app.only(
      {"musterDev", "id", "cmd", "args", "env", "instances", "cpus", "mem", "disk", "gpus", "ports",
       "portDefinitions", "requirePorts", "networks", "ipAddress", "container", "labels",
       "healthChecks", "readinessChecks", "taskKillGracePeriodSeconds", "backoffSeconds",
       "backoffFactor", "maxLaunchDelaySeconds", "killSelection", "unreachableStrategy",
       "upgradeStrategy", "version", "versionInfo", "role", "check",
       // What Marathon's answers add: how the app is, not what it is.
       "tasksStaged", "tasksRunning", "tasksHealthy", "tasksUnhealthy", "tasks", "taskStats",
       "lastTaskFailure", "deployments", "readinessCheckResults"},
      {"constraints", "acceptedResourceRoles", "fetch", "uris", "storeUrls", "dependencies",
       "secrets", "user", "executor", "executorResources", "residency", "tty", "resourceLimits"});
}

void read_container(const JsonPlace& container, App& into) {
  container.only({"type", "docker", "portMappings", "volumes"}, {"linuxInfo", "appc"});
  AppContainer& box = into.container.emplace();
  const auto docker = container.find("docker");
  const auto type = container.find_filled("type");
  box.docker = type ? type->one_of({"MESOS", "DOCKER"}) == "DOCKER" : docker.has_value();
  if (!docker) return;
  docker->only({"image", "network", "portMappings"},
               {"privileged", "parameters", "forcePullImage", "pullConfig", "credential"});
  if (const auto image = docker->find_filled("image")) box.image = image->text();
}

void read_command(const JsonPlace& app, bool stand_ins, App& into) {
  if (const auto cmd = app.find_filled("cmd")) into.cmd = cmd->text();
  const auto args = app.find_filled("args");
  if (args) {
    for (const JsonPlace& arg : args->items()) into.args.push_back(arg.text());
    if (!into.cmd.empty()) args->fail("set either cmd or args, not both");
  }
  const bool image = into.container && !into.container->image.empty();
  // With an image, args are what its own command gets.
  into.stand_in = stand_ins || (into.cmd.empty() && (into.args.empty() || image));
  if (image) {
    const JsonPlace place = *app.find("container")->find("docker")->find("image");
    place.notice(into.stand_in ? "image not pulled: a stand-in server listens on the app's ports"
                               : "image not pulled: cmd runs as a local process; use --stand-ins "
                                 "to run a stand-in server instead");
  } else if (into.stand_in && !stand_ins) {
    app.notice("no cmd or args: a stand-in server listens on the app's ports");
  }
}

void read_sizes(const JsonPlace& app, App& into) {
  if (const auto n = app.find("instances")) {
    into.instances = static_cast<unsigned>(n->integer(0, kMaxInstances));
  }
  if (const auto n = app.find("cpus")) into.cpus = n->number(0, 1e6);
  if (const auto n = app.find("mem")) into.mem = n->number(0, 1e9);
  if (const auto n = app.find("disk")) into.disk = n->number(0, 1e12);
  if (const auto n = app.find("gpus")) into.gpus = static_cast<unsigned>(n->integer(0, 1000));
  if (into.gpus > 0) app.find("gpus")->notice("development cluster nodes have no GPUs");
}

void read_timing(const JsonPlace& app, App& into) {
  const auto seconds = [&](std::string_view key, double& value) {
    if (const auto field = app.find(key)) value = field->number(0, kMaxSeconds);
  };
  seconds("taskKillGracePeriodSeconds", into.kill_grace_seconds);
  into.has_kill_grace = app.find("taskKillGracePeriodSeconds").has_value();
  seconds("backoffSeconds", into.backoff_seconds);
  seconds("maxLaunchDelaySeconds", into.max_launch_delay_seconds);
  if (const auto field = app.find("backoffFactor")) into.backoff_factor = field->number(1, 1000);
}

/// What else has an id in DC/OS, by a field that tells it from an app.
void refuse_others(const JsonPlace& place) {
  constexpr std::pair<std::string_view, std::string_view> kOthers[] = {
      {"run", "Metronome jobs"}, {"affectedApps", "deployments"}, {"appId", "tasks"}};
  for (const auto& [field, what] : kOthers) {
    if (place.find(field)) place.fail(std::string{what} + " are not supported by muster-dev");
  }
}

/// Marathon's responses give each app a version, and may list apps of any group.
bool is_api_response(const JsonPlace& group) {
  const auto apps = group.find("apps");
  return apps && apps->value().is_array() &&
         std::ranges::all_of(apps->items(), [](const JsonPlace& app) {
           return app.value().is_object() && app.find("version").has_value();
         });
}

class FileReader {
 public:
  FileReader(bool stand_ins, Typos typos) : stand_ins_{stand_ins}, context_{.typos = typos} {}

  AppFile read(const json::value& document) {
    const JsonPlace root{document, "", context_};
    read_all(root, "", 0);
    if (out_.apps.empty()) root.fail("the file defines no apps");
    std::set<std::string> ids;
    for (const App& app : out_.apps) {
      if (!ids.insert(app.id).second) root.fail("app " + app.id + " is defined twice");
    }
    out_.notices = std::move(context_.notices);
    out_.warnings = std::move(context_.warnings);
    return std::move(out_);
  }

 private:
  void read_all(const JsonPlace& place, const std::string& group, unsigned depth) {
    if (depth > kMaxGroupDepth) place.fail("groups are nested too deeply");
    if (place.value().is_array()) {
      for (const JsonPlace& item : place.items()) read_all(item, group, depth + 1);
      return;
    }
    if (!place.value().is_object()) {
      place.expected("an app, a list of apps or a group with \"apps\"");
    }
    // One app, as /v2/apps/ID answers, the waiting ones of /v2/queue, or a pod's status.
    for (const std::string_view key : {"app", "queue", "spec"}) {
      if (const auto held = place.find(key)) return read_all(*held, group, depth + 1);
    }
    if (place.find("apps") || place.find("groups") || place.find("pods"))
      return read_group(place, group, depth);
    const App& app = out_.apps.emplace_back(read_app(place, group));
    if (const auto rejection = marathon_rejection(place.value())) {
      place.warn("Marathon would reject " + app.id + ": " + rejection_text(*rejection));
    }
  }

  void read_group(const JsonPlace& place, const std::string& group, unsigned depth) {
    place.only({"id", "apps", "groups", "version", "pods"},
               {"dependencies", "enforceRole", "scaleBy"});
    const auto id = place.find("id");
    const std::string path = id ? path_field(*id, group) : group;
    const auto rejection = group_rejection(place.value(), path);
    if (rejection && !is_api_response(place)) {
      place.warn("Marathon would reject this group: " + rejection_text(*rejection) +
                 "; nest the apps in groups, or send them as an array to PUT /v2/apps");
    }
    for (const std::string_view key : {"apps", "pods", "groups"}) {
      if (const auto list = place.find(key)) read_all(*list, path, depth + 1);
    }
  }

  App read_app(const JsonPlace& place, const std::string& group) const {
    const auto id = place.find_filled("id");
    if (!id) {
      if (const auto message = place.find_filled("message")) {
        message->fail("expected an app definition, got a Marathon error response: " +
                      message->text());
      }
      place.fail("\"id\" is missing; set it to an app ID such as \"/web\"");
    }
    refuse_others(place);
    App out;
    out.source.json = json::serialize(place.value());
    out.id = path_field(*id, group);
    if (out.id.empty()) id->expected(kWantedId);
    place.read_if_valid("role", [&out](const JsonPlace& role) {
      if (!role.text().empty()) out.role = role.text();
    });
    if (place.find("containers")) {
      read_pod(place, stand_ins_, out);
      return out;
    }
    check_fields(place);
    if (const auto container = place.find("container")) read_container(*container, out);
    read_command(place, stand_ins_, out);
    read_sizes(place, out);
    read_network(place, out);
    read_ports(place, out);
    if (const auto labels = place.find("labels")) out.labels = labels_field(*labels);
    if (const auto env = place.find("env")) out.env = environment_field(*env);
    if (const auto version = place.find_filled("version")) out.version = version->text();
    read_health(place, out);
    read_readiness(place, out);
    read_general_check(place, out);
    read_timing(place, out);
    read_task_style(place, out);
    read_recovery(place, out);
    return out;
  }

  bool stand_ins_;
  ReadContext context_;
  AppFile out_;
};

std::string line_and_column(std::string_view text, std::size_t at) {
  const std::string_view before = text.substr(0, at);
  const auto line = std::ranges::count(before, '\n') + 1;
  const std::size_t start = before.rfind('\n') + 1;  // 0 in the first line
  return "line " + std::to_string(line) + ", column " + std::to_string(before.size() - start + 1);
}

/// What people's files have that JSON has not, by where the parser stopped.
std::string why_no_json(std::string_view text, std::size_t at) {
  constexpr std::string_view kBlanks = " \t\r\n";
  if (text.find_first_not_of(kBlanks) == std::string_view::npos)
    return "invalid JSON: the file is empty";
  const std::string_view rest = text.substr(at);
  if (rest.find_first_not_of(kBlanks) == std::string_view::npos)
    return "invalid JSON: unexpected end of file";
  const std::size_t before = text.substr(0, at).find_last_not_of(kBlanks);
  const bool closes = rest.starts_with('}') || rest.starts_with(']');
  if (closes && before != std::string_view::npos && text[before] == ',') {
    return "invalid JSON: trailing comma";
  }
  if (rest.starts_with('/') || rest.starts_with('#'))
    return "invalid JSON: comments are not allowed";
  return "invalid JSON: unexpected " +
         std::string{cut_text(rest.substr(0, rest.find_first_of(kBlanks)), 20)};
}

}  // namespace

Result<AppFile, AppError> parse_apps(std::string_view octets, bool stand_ins, Typos typos) {
  const auto utf8 = text_of_file(octets);
  if (!utf8) return AppError{.where = "encoding", .what = utf8.error()};
  const std::string_view text = *utf8;
  json::parser parser;
  json::error_code error;
  const std::size_t read = parser.write_some(text.data(), text.size(), error);
  if (error) return AppError{.where = line_and_column(text, read), .what = why_no_json(text, read)};
  if (text.find_first_not_of(" \t\r\n", read) != std::string_view::npos) {
    return AppError{.where = "end of document", .what = "expected one JSON document, found more"};
  }
  const json::value document = parser.release();
  try {
    return FileReader{stand_ins, typos}.read(document);
  } catch (const AppFault& fault) {
    return fault.error;
  }
}

std::string marathon_name(std::string_view id) {
  std::vector<std::string_view> parts = split(id, "/");
  std::ranges::reverse(parts);
  return join(parts, ".");
}

}  // namespace muster::dev
