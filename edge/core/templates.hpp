#pragma once

// Translates marathon-lb templates, which are labels that contain HAProxy directives. No directive
// is copied verbatim: a known one is regenerated, and an unknown one is ignored and reported. If it
// may restrict access, the port is disabled instead.

#include <string>
#include <string_view>
#include <vector>

namespace muster::edge {

struct Template {
  std::vector<std::string> settings;  // for OwnSection::settings
  std::string balance;                // not yet validated
  bool redirect_to_https = false;
  bool subdomains = false;  // the hosts also match their subdomains

  // The first words of unsupported directives, for messages. The arguments may contain secrets.
  std::vector<std::string> left_out;
  std::vector<std::string> guards;  // directives that may restrict access
};

Template read_template(std::string_view value);

/// Splits a line into words as HAProxy does, removing quotes, escapes and comments.
std::vector<std::string> config_words(std::string_view line);

}  // namespace muster::edge
