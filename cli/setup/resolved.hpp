#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "cli/setup/resolv.hpp"

/// The part of `muster resolv` that is for machines whose queries systemd-resolved answers. It is
/// told which domains are muster's, and that nobody signs them.
namespace muster::cli {

/// A drop-in that sends the cluster's domains to `server`, and trust anchors for where DNSSEC is
/// validated. Says what it did; returns kGood or kFailed.
int install_in_resolved(const ResolvOptions& options, const std::string& server);

/// Whether both are there as this version writes them.
bool is_in_resolved(const ResolvOptions& options, const std::string& server);

/// Takes both away; sets `found` if there was any.
int remove_from_resolved(const std::filesystem::path& root, bool& found);

}  // namespace muster::cli
