#pragma once

// HAProxy accepts or rejects a configuration as a whole. Dedicated sections are the only text that
// comes from an app's labels, so they are validated before they are written, and bisected if
// validation fails.

#include <cstddef>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>

#include "edge/core/config_text.hpp"
#include "edge/core/routes.hpp"

namespace muster::edge {

/// The configuration that one app port adds, without its instances.
struct ConfigFragment {
  AppPort port;
  std::string backend;         // name of the backend
  std::string frontend_rules;  // lines for the HTTP frontends
  std::string text;            // the sections
};

/// HAProxy's error for a configuration: empty if it is valid, unset if validation did not run.
using ValidationResult = std::optional<std::string>;
using FragmentValidator = std::function<ValidationResult(std::span<const ConfigFragment>)>;

/// Limits the validation runs of one search, which blocks the disk thread. The next search
/// continues with the undecided fragments.
inline constexpr std::size_t kMaxValidationRuns = 100;

/// Why an app port is omitted from the configuration.
struct ExcludedPort {
  std::string backend;  // changes with the labels, which ends the exclusion
  std::string reason;
  friend bool operator==(const ExcludedPort&, const ExcludedPort&) = default;
};
/// The result of find_rejected_fragments().
struct Rejections {
  std::map<AppPort, ExcludedPort> fragments;
  std::set<AppPort> undecided;  // because the search reached kMaxValidationRuns
  std::string base_error;       // the error for the configuration without any fragment
};
/// Finds the invalid fragments by bisection. Rejects none if validation cannot be run.
Rejections find_rejected_fragments(std::span<const ConfigFragment> fragments,
                                   const FragmentValidator& validator);

/// Returns the lines of `config` that HAProxy ignores according to its `output`, with the reasons.
std::map<std::string, std::string> ignored_lines(std::string_view config, std::string_view output);

/// Returns a configuration with only these fragments, for `haproxy -c` in the daemon's sandbox. It
/// uses the file `certificate` instead of private keys, and omits regular expressions, which need
/// writable and executable memory.
std::string validation_config_text(const MainSettings&, std::span<const ConfigFragment> fragments,
                                   const std::string& certificate);

}  // namespace muster::edge
