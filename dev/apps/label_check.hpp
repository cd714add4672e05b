#pragma once

#include <set>
#include <string>

#include "dev/apps/app.hpp"

namespace muster::dev {

/// How the daemon interprets an app's labels. The messages are the daemon's.
struct LabelReport {
  std::set<std::string> vips;  // `web.marathon.l4lb.thisdcos.directory:80/tcp`
  std::set<std::string> errors;
  std::set<std::string> notes;  // about labels that need no correction
};

/// Launches one instance on an emulated master, and passes its state to the daemon's parsers.
LabelReport check_labels(const App& app);

}  // namespace muster::dev
