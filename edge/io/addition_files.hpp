#pragma once

// Reads and validates the operator's files in edge.d. These functions block, so call them on the
// disk thread.

#include <set>

#include "edge/core/culprit_search.hpp"
#include "edge/core/file_selection.hpp"
#include "edge/io/edge.hpp"

namespace muster::edge {

/// A copy of the scheduler's state, for selecting the files on the disk thread.
struct SelectionContext {
  EdgeOptions options;
  CulpritSearch search;
  std::set<Port> haproxy_ports;
};

/// Updates `current`, `unreadable`, `references` and `haproxy_running`. A read error is not a
/// deletion.
void read_additions(const EdgeOptions& options, FileVersions& versions);

/// Selects the file versions that HAProxy can load.
FileSelection select_additions(const FileVersions& versions, const SelectionContext& context);

}  // namespace muster::edge
