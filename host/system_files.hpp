#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

/// What the files of `muster resolv` share: small text files of the machine's, which others read
/// too.
namespace muster::host {

/// Nothing: it is not there, or not for us.
std::optional<std::string> read_text_file(const std::filesystem::path& path);

/// As one, so that nobody reads half a file; readable by all, as every program needs it. errno says
/// why not.
bool write_text_file(const std::filesystem::path& path, const std::string& content);
/// The same, with the folder it needs.
bool place_text_file(const std::filesystem::path& path, const std::string& content);

/// The words behind `key` in each line that begins with it.
std::vector<std::string> values_of(const std::string& text, std::string_view key);
std::string joined(const std::vector<std::string>& words);

}  // namespace muster::host
