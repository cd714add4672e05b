#include "marathon/core/hints.hpp"

#include <algorithm>

#include "base/json/scan.hpp"

namespace muster::marathon {
namespace {

constexpr std::size_t kMaxAppId = 1024;
constexpr std::size_t kMaxDeploymentApps = 100;  // with more, the app list is fetched

/// Removes the quotes of a JSON string. IDs and event types contain no escapes.
std::string_view unquoted(std::string_view json) noexcept {
  const bool quoted = json.size() >= 2 && json.front() == '"' && json.back() == '"';
  return quoted ? json.substr(1, json.size() - 2) : std::string_view{};
}

void add_app(Hint& hint, std::string_view id) {
  if (!is_app_id(id) || std::find(hint.apps.begin(), hint.apps.end(), id) != hint.apps.end()) {
    return;
  }
  hint.apps.emplace_back(id);
  hint.all = hint.all || hint.apps.size() > kMaxDeploymentApps;
}

/// A step is `{"app":"/a"}` or `{"actions":[{"app":"/a"}]}`, depending on the Marathon version.
void read_step(JsonScan& scan, Hint& hint) {
  scan.object([&](std::string_view key) {
    if (key == "app") {
      add_app(hint, unquoted(scan.skip()));
    } else if (key == "actions") {
      scan.array([&] { read_step(scan, hint); });
    }
  });
}

/// Reads only the steps, because a plan's group trees can be large.
void read_plan(JsonScan& scan, Hint& hint) {
  scan.object([&](std::string_view key) {
    if (key == "steps") scan.array([&] { read_step(scan, hint); });
  });
}

void read_definition(JsonScan& scan, Hint& hint) {
  scan.object([&](std::string_view key) {
    if (key == "id") add_app(hint, unquoted(scan.skip()));
  });
}

}  // namespace

bool is_app_id(std::string_view id) noexcept {
  const auto is_allowed = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || (c >= 'A' && c <= 'Z') || c == '-' ||
           c == '.' || c == '_' || c == '/';
  };
  return id.size() > 1 && id.size() <= kMaxAppId && id.front() == '/' && id.back() != '/' &&
         !id.contains("//") && !id.contains("/.") && std::all_of(id.begin(), id.end(), is_allowed);
}

bool has_reserved_segment(std::string_view id) {
  const std::string path = std::string{id} + '/';
  return std::ranges::any_of(std::array{"/tasks/", "/versions/", "/restart/"},
                             [&path](const char* segment) { return path.contains(segment); });
}

Hint parse_hint(const SseEvent& event) {
  Hint hint;
  std::string_view type = event.type;
  JsonScan scan{event.data};
  scan.object([&](std::string_view key) {
    if (key == "appId" || key == "runSpecId") {
      add_app(hint, unquoted(scan.skip()));
    } else if (key == "eventType") {
      type = unquoted(scan.skip());
    } else if (key == "id") {
      hint.deployment = unquoted(scan.skip());
    } else if (key == "appDefinition") {
      read_definition(scan, hint);
    } else if (key == "plan") {
      read_plan(scan, hint);
    }
  });
  const bool wanted = std::find(kEventTypes.begin(), kEventTypes.end(), type) != kEventTypes.end();
  if (!wanted) return {};
  hint.type = type;
  // A deployment without app IDs may have changed any app.
  const bool ends_deployment = type == "deployment_success" || type == "deployment_failed";
  if (!ends_deployment) hint.deployment.clear();
  hint.all = hint.all || (ends_deployment && hint.apps.empty());
  if (hint.all) hint.apps.clear();
  return hint;
}

}  // namespace muster::marathon
