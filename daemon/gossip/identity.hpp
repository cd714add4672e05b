#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

#include "base/endpoint.hpp"
#include "base/id.hpp"
#include "base/result.hpp"

namespace muster::daemon {

/// What a node must remember of itself, in the file `node` of the state directory: who it is, and
/// which of its lives this is.
struct Identity {
  NodeId id;  // a UUID
  std::uint32_t epoch = 0;
};

struct FoundIdentity {
  Identity identity;
  std::string problem;  // for the log; empty: it was read as it should be
};

/// Of a node that was never there before.
Identity new_identity();

/// From `directory`, or made up; the epoch is above every earlier one that can be known. Whoever
/// lives it gives it to store_identity(). An empty `directory` keeps nothing: a new identity with
/// each start. A disk that is damaged is no reason not to serve: what cannot be read is made up
/// anew (to the others, a new node at an old one's address), and `problem` says so. When no epoch
/// is left (gossip::kLastNumber) it is a new node. Should others know a higher epoch of this id,
/// because an earlier one was never stored, it is raised then.
FoundIdentity load_identity(const std::filesystem::path& directory);
/// Waits for the disk.
Result<void> store_identity(const std::filesystem::path& directory, const Identity&);

/// The members known last, in the file `members`: whom to ask first after a restart. An
/// unreadable file is none.
std::vector<Endpoint> load_members(const std::filesystem::path& directory);
Result<void> store_members(const std::filesystem::path& directory, const std::vector<Endpoint>&);

/// Of this start of the host's kernel, 36 characters; empty: it does not say.
std::string boot_id();

}  // namespace muster::daemon
