// Detects and removes muster's kernel state, including that of earlier processes. Needs no
// Balancer.

#include <algorithm>
#include <utility>

#include "lb/io/balancer.hpp"
#include "lb/io/driver_choice.hpp"
#include "lb/io/netns/namespaces.hpp"
#include "lb/io/nft/driver.hpp"

namespace muster::lb {
namespace {

using Directories = std::vector<std::string>;
using ScanResults = std::vector<netns::Answer>;

auto matches_directory(const std::string& path) {
  return [&path](const netns::Answer& answer) {
    return answer.kind == netns::Answer::Kind::folder && answer.name == path;
  };
}

/// Selects the scanned namespaces that are registered in `folders`. The filter is necessary because
/// muster-netns always scans its own configured directories.
netns::Choice registered_in(const Directories& folders, ScanResults found) {
  std::set<std::uint16_t> numbers;
  for (const std::string& folder : folders) {
    const auto at = std::ranges::find_if(found, matches_directory(folder));
    if (at != found.end()) numbers.insert(at->folder);
  }
  std::erase_if(found, [&](const netns::Answer& entry) { return !numbers.contains(entry.folder); });
  return netns::choose(found, {}, found.size());
}

/// Cleans up the chosen namespaces and appends descriptions to `removed`. Skips namespaces that
/// cannot be opened, since they may contain no state.
void clean_up_in(const netns::Choice& choice, netns::Gate& gate, const std::string& table,
                 std::vector<std::string>& removed) {
  for (const auto& [id, request] : choice.serve) {
    auto opened = gate.open(request);
    if (!opened || opened->verdict != netns::Verdict::good) continue;
    const auto driver = make_nft_driver(table, netns::make_source(std::move(opened->sockets)));
    const auto items = driver->cleanup();
    if (!items) continue;
    for (const std::string& item : *items) removed.push_back(request.name + ": " + item);
  }
}

}  // namespace

std::size_t present(const std::string& table) {
  std::size_t count = 0;
  for (const char* name : {"nft", "ipvs"}) {
    const auto found_count = (*make_driver(name, table))->present();
    if (found_count) count += *found_count;
  }
  return count;
}

Beside cleanup_beside(Directories folders, const Directories& served, const std::string& helper,
                      const std::string& table) {
  Beside result;
  std::erase_if(folders, [](const std::string& folder) {
    return !netns::FolderWatch{{folder}}.something_there();
  });
  if (folders.empty()) return result;
  const auto in_use = netns::make_gate(served, helper)->look();
  const auto gate = netns::make_gate(folders, helper);
  const auto found = gate->look();
  if (!in_use || !found) {
    result.problem = "cannot reach muster-netns: " + (found ? in_use : found).error().message();
    return result;
  }
  netns::Choice choice = registered_in(folders, *found);
  for (const auto& [id, request] : registered_in(served, *in_use).serve) choice.serve.erase(id);
  clean_up_in(choice, *gate, table, result.removed);
  for (const std::string& folder : folders) {
    if (std::ranges::none_of(*found, matches_directory(folder))) {
      result.problem = "muster-netns is not configured to scan " + folder;
    }
  }
  return result;
}

Result<std::vector<std::string>> cleanup(const std::string& table,
                                         const std::vector<std::string>& namespace_folders,
                                         const std::string& namespace_helper,
                                         const std::string& ipset_helper) {
  auto driver = make_driver("auto", table, ipset_helper);
  if (!driver) return driver.error();
  auto removed = (*driver)->cleanup();
  if (!removed) return removed;
  if (!netns::FolderWatch{namespace_folders}.something_there()) return removed;
  const auto gate = netns::make_gate(namespace_folders, namespace_helper);
  const auto found = gate->look();
  if (found) clean_up_in(netns::choose(*found, {}, found->size()), *gate, table, *removed);
  return removed;
}

}  // namespace muster::lb
