#pragma once

#include <string>
#include <string_view>

#include "base/io/http/url.hpp"
#include "base/result.hpp"

namespace muster::http {

bool is_redirect(unsigned status) noexcept;

/// Returns true for 401 and 403, which a retry with the same credentials does not fix.
bool is_auth_failure(unsigned status) noexcept;

/// Resolves `location`, an absolute URL or Mesos's `//host:port`, against `from`. Uses only its
/// scheme, host and port. Returns an error message for an invalid or unsafe redirect.
Result<Url, std::string> redirected(const Url& from, std::string_view location);

}  // namespace muster::http
