#include "edge/core/label_names.hpp"

#include <algorithm>
#include <array>

namespace muster::edge {
namespace {

constexpr auto kSettings = std::to_array<std::string_view>({"AUTH",
                                                            "BACKEND_HEALTHCHECK_PORT_INDEX",
                                                            "BACKEND_NETWORK_ALLOWED_ACL",
                                                            "BACKEND_WEIGHT",
                                                            "BALANCE",
                                                            "BIND_ADDR",
                                                            "BIND_OPTIONS",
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

}  // namespace

std::string_view label_instead_of(std::string_view line) noexcept {
  const auto found = std::ranges::find_if(
      kReplacements, [line](const Replacement& known) { return line.starts_with(known.line); });
  return found == kReplacements.end() ? std::string_view{} : found->label;
}

bool is_template(std::string_view name) noexcept {
  return std::ranges::find(kTemplates, name) != kTemplates.end();
}

bool is_port_label(std::string_view name) noexcept {
  return std::ranges::find(kSettings, name) != kSettings.end() || is_template(name);
}

}  // namespace muster::edge
