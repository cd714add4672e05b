#pragma once

#include <filesystem>
#include <string>
#include <string_view>

#include "base/io/http/url.hpp"

namespace muster::config {

/// Returns true if only the owner and the group can read the file, and only the owner can write it.
/// Returns false if its mode cannot be determined.
bool is_private(const std::filesystem::path& file);

/// Throws ConfigError unless the file is private, and Unavailable if it does not exist or the
/// current user cannot read it. Both errors name `key`.
void require_private(const std::filesystem::path& file, std::string_view key);

/// Returns the first line of a private file, or an empty string if `file` is empty. Throws like
/// require_private(), and ConfigError if the line is empty.
std::string load_secret(const std::filesystem::path& file, std::string_view key);

/// Adds the password and the token from their files, so that a mistake is reported before anything
/// runs. The HTTP client rereads both later. `key_prefix` is for errors, such as "mesos.agent_".
http::Access with_secrets(http::Access access, const std::string& key_prefix);

}  // namespace muster::config
