#include "host/namespace_directories.hpp"

#include <algorithm>
#include <system_error>

#include "base/io/state_file.hpp"
#include "base/text.hpp"
#include "host/system_files.hpp"

namespace muster::host {
namespace {

constexpr std::size_t kMaxRecordedDirectories = 256;
constexpr const char* kRecordFile = "namespace-folders";

void add_unique(std::vector<std::string>& list, const std::string& directory) {
  if (std::ranges::find(list, directory) == list.end()) list.push_back(directory);
}

std::vector<std::string> recorded_directories(const std::filesystem::path& state) {
  std::vector<std::string> found;
  if (state.empty()) return found;
  const std::string text = read_or_empty(state / kRecordFile);
  for (const std::string_view line : split(text, "\n")) {
    if (found.size() >= kMaxRecordedDirectories) break;
    if (line.starts_with('/')) add_unique(found, std::string{line});
  }
  return found;
}

}  // namespace

std::vector<std::string> former_namespace_directories(const std::filesystem::path& state,
                                                      const std::vector<std::string>& current) {
  std::vector<std::string> found = recorded_directories(state);
  add_unique(found, kDefaultNamespaceDirectory);
  for (const std::string& directory : current) std::erase(found, directory);
  return found;
}

void record_namespace_directories(const std::filesystem::path& state,
                                  const std::vector<std::string>& current) {
  if (state.empty()) return;
  std::vector<std::string> all = recorded_directories(state);
  const std::size_t recorded = all.size();
  for (const std::string& directory : current) add_unique(all, directory);
  if (all.size() == recorded) return;
  std::string text;
  for (const std::string& directory : all) text += directory + '\n';
  (void)replace_file(state / kRecordFile, text);
}

void forget_namespace_directories(const std::filesystem::path& state) {
  std::error_code ignored;
  if (!state.empty()) std::filesystem::remove(state / kRecordFile, ignored);
}

}  // namespace muster::host
