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
struct OwnPart {
  AppPort port;
  std::string backend;  // name of the backend
  std::string guard;    // lines for the HTTP frontends
  std::string text;     // the sections
};

/// HAProxy's objection to a configuration: empty if it is valid, unset if validation did not run.
using Verdict = std::optional<std::string>;
using TryParts = std::function<Verdict(std::span<const OwnPart>)>;

/// Limits the validation runs of one search, which blocks the disk thread. The next search
/// continues with the undecided parts.
inline constexpr std::size_t kMostTries = 100;

struct LeftOut {
  std::string backend;  // changes with the labels, which ends the exclusion
  std::string why;
  friend bool operator==(const LeftOut&, const LeftOut&) = default;
};
struct Refused {
  std::map<AppPort, LeftOut> parts;
  std::set<AppPort> undecided;  // because the search reached kMostTries
  std::string rest;             // the objection to the configuration without any part
};
/// Blames no part if validation cannot be run.
Refused find_refused(std::span<const OwnPart> parts, const TryParts& attempt);

/// Returns a configuration with only these parts, for `haproxy -c` in the daemon's sandbox. It uses
/// the file `certificate` instead of private keys, and omits regular expressions, which need
/// writable and executable memory.
std::string trial_text(const MainSettings&, std::span<const OwnPart> parts,
                       const std::string& certificate);

}  // namespace muster::edge
