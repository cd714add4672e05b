#pragma once

// Translates the address and options of `server` lines in marathon-lb templates.

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "edge/core/rules.hpp"

namespace muster::edge {

struct ServerOptions {
  std::vector<std::string> options;  // each with its argument: "ssl", "verify none"
  std::string unsupported;           // the first option that is ignored
  bool breaks_tls = false;           // a certificate or verification option is unsupported
};

/// Replaces the placeholders for cookie and health check options with spaces. They expand to text
/// with a leading space, so templates often attach them to other words.
std::string without_option_placeholders(std::string_view line);

/// Keeps the supported options, and omits those for HAProxy's own health checks and DNS lookups.
ServerOptions read_server_options(std::span<const std::string> words);

/// Returns the options for a value of BACKEND_PROTOCOL, or nothing if the value is unknown.
std::optional<std::vector<std::string>> options_of_protocol(std::string_view protocol);

/// Combines the options from all labels into a set that HAProxy accepts. If an option is repeated,
/// the last value applies.
std::vector<std::string> merge_server_options(const std::vector<std::string>& options);

/// Parses `NAME.l4lb.thisdcos.directory:PORT`.
std::optional<VipTarget> read_vip_target(std::string_view address);

}  // namespace muster::edge
