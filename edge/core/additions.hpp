#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "edge/core/config_text.hpp"

namespace muster::edge {

/// The files in edge.d, by name. `global.cfg`, `defaults.cfg`, `http.cfg` and `tcp.cfg` contain
/// lines for those sections; other `.cfg` files contain complete sections.
using AdditionFiles = std::map<std::string, std::string>;

/// A line of an accepted file that does not have its evident effect.
struct LineProblem {
  std::string file;
  std::string what;  // follows the file name
  friend bool operator==(const LineProblem&, const LineProblem&) = default;
};

/// Merges the files, each under a comment with its name. Accepts any line ending, a byte order
/// mark, and section headings in any file. Lines that would break muster's sections or have no
/// effect are omitted and added to `problems`, so that the other rules of their file stay in force.
Additions additions_of(const AdditionFiles& files, std::vector<LineProblem>* problems = nullptr);

/// Returns the first alert in HAProxy's output, without its prefix.
std::string first_alert(const std::string& output);

}  // namespace muster::edge
