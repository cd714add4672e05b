#include "daemon/lb/served_directories.hpp"

#include <algorithm>
#include <fstream>
#include <span>
#include <system_error>

#include "base/io/state_file.hpp"

namespace muster::daemon {
namespace {

constexpr std::size_t kMaxFolders = 256;

std::filesystem::path file_of(const Config& config) {
  return config.state.directory / "namespace-folders";
}

bool has(const std::vector<std::string>& list, const std::string& folder) {
  return std::ranges::find(list, folder) != list.end();
}

std::vector<std::string> remembered(const Config& config) {
  std::vector<std::string> found;
  if (config.state.directory.empty()) return found;
  std::ifstream in{file_of(config)};
  for (std::string line; std::getline(in, line) && found.size() < kMaxFolders;) {
    if (line.starts_with('/') && !has(found, line)) found.push_back(line);
  }
  return found;
}

}  // namespace

std::vector<std::string> former_folders(const Config& config) {
  std::vector<std::string> found = remembered(config);
  for (const std::string& folder : Config::Lb{}.namespace_folders) {
    if (!has(found, folder)) found.push_back(folder);
  }
  std::erase_if(found,
                [&](const auto& folder) { return has(config.lb.namespace_folders, folder); });
  return found;
}

void remember_folders(const Config& config) {
  if (config.state.directory.empty()) return;
  std::vector<std::string> all = remembered(config);
  const std::size_t before = all.size();
  for (const std::string& folder : config.lb.namespace_folders) {
    if (!has(all, folder)) all.push_back(folder);
  }
  if (all.size() == before) return;
  std::string text;
  for (const std::string& folder : all) text += folder + '\n';
  (void)replace_file(file_of(config), std::as_bytes(std::span{text}));
}

void forget_folders(const Config& config) {
  std::error_code ignored;
  if (!config.state.directory.empty()) std::filesystem::remove(file_of(config), ignored);
}

}  // namespace muster::daemon
