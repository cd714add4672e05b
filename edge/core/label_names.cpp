#include "edge/core/label_names.hpp"

#include <algorithm>
#include <array>
#include <string>

#include "base/text.hpp"

namespace muster::edge {
namespace {

constexpr std::string_view kLabelPrefix = "HAPROXY_";

constexpr auto kAppLabels = std::to_array<std::string_view>(
    {"APP_ID", "DEPLOYMENT_ALT_PORT", "DEPLOYMENT_COLOUR", "DEPLOYMENT_GROUP",
     "DEPLOYMENT_NEW_INSTANCES", "DEPLOYMENT_SCALED_AT", "DEPLOYMENT_STARTED_AT",
     "DEPLOYMENT_TARGET_INSTANCES", "GROUP"});

constexpr auto kSettings = std::to_array<std::string_view>({"AUTH",
                                                            "BACKEND_HEALTHCHECK_PORT_INDEX",
                                                            "BACKEND_NETWORK_ALLOWED_ACL",
                                                            "BACKEND_PROTOCOL",
                                                            "BACKEND_WEIGHT",
                                                            "BALANCE",
                                                            "BIND_ADDR",
                                                            "BIND_OPTIONS",
                                                            "CANARY_PERCENT",
                                                            "ENABLED",
                                                            "GROUP",
                                                            "HTTP_BACKEND_PROXYPASS_PATH",
                                                            "HTTP_BACKEND_REDIR",
                                                            "HTTP_BACKEND_REVPROXY_PATH",
                                                            "MODE",
                                                            "PATH",
                                                            "PORT",
                                                            "REDIRECT_TO_HTTPS",
                                                            "SSL_CERT",
                                                            "SSL_PASSTHROUGH",
                                                            "STICKY",
                                                            "USE_HSTS",
                                                            "VHOST"});

constexpr auto kTemplates =
    std::to_array<std::string_view>({"BACKEND_HEAD",
                                     "BACKEND_HSTS_OPTIONS",
                                     "BACKEND_HTTP_HEALTHCHECK_OPTIONS",
                                     "BACKEND_HTTP_OPTIONS",
                                     "BACKEND_REDIRECT_HTTP_TO_HTTPS",
                                     "BACKEND_REDIRECT_HTTP_TO_HTTPS_WITH_PATH",
                                     "BACKEND_SERVER_HTTP_HEALTHCHECK_OPTIONS",
                                     "BACKEND_SERVER_OPTIONS",
                                     "BACKEND_SERVER_TCP_HEALTHCHECK_OPTIONS",
                                     "BACKEND_STICKY_OPTIONS",
                                     "BACKEND_TCP_HEALTHCHECK_OPTIONS",
                                     "FRONTEND_BACKEND_GLUE",
                                     "FRONTEND_HEAD",
                                     "HTTPS_FRONTEND_ACL",
                                     "HTTPS_FRONTEND_ACL_ONLY_WITH_PATH",
                                     "HTTPS_FRONTEND_ACL_WITH_AUTH",
                                     "HTTPS_FRONTEND_ACL_WITH_AUTH_AND_PATH",
                                     "HTTPS_FRONTEND_ACL_WITH_PATH",
                                     "HTTP_BACKEND_NETWORK_ALLOWED_ACL",
                                     "HTTP_BACKEND_PROXYPASS_GLUE",
                                     "HTTP_BACKEND_REVPROXY_GLUE",
                                     "HTTP_FRONTEND_ACL",
                                     "HTTP_FRONTEND_ACL_ONLY",
                                     "HTTP_FRONTEND_ACL_ONLY_WITH_PATH",
                                     "HTTP_FRONTEND_ACL_ONLY_WITH_PATH_AND_AUTH",
                                     "HTTP_FRONTEND_ACL_WITH_AUTH",
                                     "HTTP_FRONTEND_ACL_WITH_AUTH_AND_PATH",
                                     "HTTP_FRONTEND_ACL_WITH_PATH",
                                     "HTTP_FRONTEND_APPID_ACL",
                                     "HTTP_FRONTEND_ROUTING_ONLY",
                                     "HTTP_FRONTEND_ROUTING_ONLY_WITH_AUTH",
                                     "HTTP_FRONTEND_ROUTING_ONLY_WITH_PATH",
                                     "HTTP_FRONTEND_ROUTING_ONLY_WITH_PATH_AND_AUTH",
                                     "TCP_BACKEND_NETWORK_ALLOWED_ACL",
                                     "USERLIST_HEAD"});

struct Replacement {
  std::string_view line;
  std::string_view label;
};
constexpr auto kReplacements =
    std::to_array<Replacement>({{"bind", "BIND_OPTIONS"},
                                {"cookie", "STICKY"},
                                {"http-request replace-", "HTTP_BACKEND_PROXYPASS_PATH"},
                                {"http-request set-path", "HTTP_BACKEND_PROXYPASS_PATH"},
                                {"http-request set-uri", "HTTP_BACKEND_PROXYPASS_PATH"},
                                {"http-response replace-", "HTTP_BACKEND_REVPROXY_PATH"},
                                {"mode", "MODE"},
                                {"redirect", "HTTP_BACKEND_REDIR"},
                                {"reqirep", "HTTP_BACKEND_PROXYPASS_PATH"},
                                {"reqrep", "HTTP_BACKEND_PROXYPASS_PATH"},
                                {"rspirep", "HTTP_BACKEND_REVPROXY_PATH"},
                                {"rsprep", "HTTP_BACKEND_REVPROXY_PATH"}});

struct Requirement {
  std::string_view name_part;
  std::string_view label;
};
constexpr auto kRequirements =
    std::to_array<Requirement>({{"_AUTH", "AUTH"},
                                {"USERLIST", "AUTH"},
                                {"_PATH", "PATH"},
                                {"HSTS", "USE_HSTS"},
                                {"STICKY", "STICKY"},
                                {"REDIRECT", "REDIRECT_TO_HTTPS"},
                                {"PROXYPASS", "HTTP_BACKEND_PROXYPASS_PATH"},
                                {"REVPROXY", "HTTP_BACKEND_REVPROXY_PATH"},
                                {"NETWORK_ALLOWED", "BACKEND_NETWORK_ALLOWED_ACL"}});

}  // namespace

LabelName split_label_name(std::string_view label) {
  if (!label.starts_with(kLabelPrefix)) return {std::nullopt, label};
  label.remove_prefix(kLabelPrefix.size());
  const std::size_t end = label.find('_');
  const auto index = parse_number<std::size_t>(label.substr(0, end));
  if (!index || end == std::string_view::npos || std::to_string(*index) != label.substr(0, end)) {
    return {std::nullopt, label};
  }
  return {index, label.substr(end + 1)};
}

bool is_app_label(std::string_view label) noexcept {
  return label.starts_with(kLabelPrefix) &&
         std::ranges::contains(kAppLabels, label.substr(kLabelPrefix.size()));
}

std::string_view replacement_label(std::string_view line) noexcept {
  const auto found = std::ranges::find_if(
      kReplacements, [line](const Replacement& known) { return line.starts_with(known.line); });
  return found == kReplacements.end() ? std::string_view{} : found->label;
}

TemplateScope scope_of_template(std::string_view name) noexcept {
  if (name.starts_with("FRONTEND_")) return TemplateScope::service_port;
  if (name == "HTTP_FRONTEND_APPID_ACL") return TemplateScope::app_id_routes;
  if (name.starts_with("HTTPS_FRONTEND_")) return TemplateScope::https_routes;
  if (name.starts_with("HTTP_FRONTEND_") || name.starts_with("BACKEND_REDIRECT_")) {
    return TemplateScope::http_routes;
  }
  const bool options = name.starts_with("BACKEND_SERVER_") && name.ends_with("HEALTHCHECK_OPTIONS");
  return options ? TemplateScope::server_options : TemplateScope::backend;
}

std::vector<std::string_view> labels_required_by(std::string_view name) {
  std::vector<std::string_view> labels;
  for (const Requirement& one : kRequirements) {
    if (name.contains(one.name_part)) labels.push_back(one.label);
  }
  return labels;
}

bool is_template(std::string_view name) noexcept {
  return std::ranges::find(kTemplates, name) != kTemplates.end();
}

bool is_port_label(std::string_view name) noexcept {
  return std::ranges::find(kSettings, name) != kSettings.end() || is_template(name);
}

}  // namespace muster::edge
