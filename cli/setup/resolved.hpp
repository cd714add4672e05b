#pragma once

#include <filesystem>
#include <string>

#include "cli/setup/resolv.hpp"

/// The part of `muster resolv` for hosts that use systemd-resolved.
namespace muster::cli {

/// Writes a drop-in that routes the cluster's domains to `server`, and negative trust anchors that
/// exempt them from DNSSEC validation. Prints its changes, and returns kGood or kFailed.
int install_in_resolved(const ResolvOptions& options, const std::string& server);

/// Returns true if both files exist with the settings that this version writes.
bool is_resolved_up_to_date(const ResolvOptions& options, const std::string& server);

/// Removes both files, and sets `found` if either existed. Returns kGood or kFailed.
int remove_from_resolved(const std::filesystem::path& root, bool& found);

}  // namespace muster::cli
