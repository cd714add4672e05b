#pragma once

// Translates marathon-lb templates, which are labels that contain HAProxy directives. No directive
// is copied verbatim: a known one is regenerated, and an unknown one is ignored and reported. If it
// may restrict access, the port is disabled instead.

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "edge/core/conditions.hpp"
#include "edge/core/label_names.hpp"
#include "edge/core/rules.hpp"

namespace muster::edge {

struct Template {
  std::vector<std::string> settings;           // for DedicatedSection::settings
  std::vector<std::string> frontend_settings;  // for DedicatedSection::frontend_settings
  std::vector<std::string> server_options;     // for merge_server_options()
  std::vector<VipTarget> vips;
  std::optional<Port> server_port;
  std::vector<std::string> bind;   // the arguments of a custom `bind`; not yet validated
  std::string balance;             // not yet validated
  std::vector<std::string> hosts;  // see hosts_of_test()
  bool any_host = false;           // the route does not test the host
  bool redirect_to_https = false;  // same as REDIRECT_TO_HTTPS; other redirects are in `settings`
  bool empty = true;               // there is no directive
  bool has_route = false;          // there is a `use_backend` or `default_backend`
  bool has_frontend = false;
  bool has_bind = false;

  // The first words of unsupported directives, for messages. The arguments may contain secrets.
  std::vector<std::string> ignored;
  std::vector<std::string> restricting;      // directives that may restrict access
  std::vector<std::string> invalid_headers;  // names of headers whose value is unsupported
};

/// `acls` are those of all the port's templates, because one template may use another's ACL.
Template read_template(std::string_view value, TemplateScope scope, const Acls& acls);

/// Splits a line into words as HAProxy does, removing quotes, escapes and comments. The escapes of
/// unprintable characters, such as `\n`, stay as they are.
std::vector<std::string> config_words(std::string_view line);

}  // namespace muster::edge
