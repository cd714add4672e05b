#include "base/io/http/redirect.hpp"

#include <algorithm>

namespace muster::http {

bool is_redirect(unsigned status) noexcept {
  return status == 301 || status == 302 || status == 307 || status == 308;
}

bool is_auth_failure(unsigned status) noexcept {
  return status == 401 || status == 403;
}

Result<Url, std::string> redirected(const Url& from, std::string_view location) {
  std::string absolute{location};
  if (location.starts_with("//")) absolute = (from.tls ? "https:" : "http:") + absolute;
  // Mesos before 1.x appended a path and a query. The caller chooses those, so drop them.
  const std::size_t authority = absolute.find("//");
  if (authority != std::string::npos) {
    absolute.resize(std::min(absolute.find_first_of("/?#", authority + 2), absolute.size()));
  }
  auto url = Url::parse(absolute);
  if (!url) return "invalid redirect: " + url.error();
  if (*url == from)
    return std::string{"the server redirects to itself because it has not become the leader yet"};
  if (from.tls && !url->tls) return std::string{"refused an insecure redirect from https to http"};
  return url;
}

}  // namespace muster::http
