// What the kernel still has of muster, whoever put it there, and taking it away. Needs no Balancer.

#include <algorithm>
#include <utility>

#include "lb/io/balancer.hpp"
#include "lb/io/driver_choice.hpp"
#include "lb/io/netns/namespaces.hpp"
#include "lb/io/nft/driver.hpp"

namespace muster::lb {
namespace {

using Folders = std::vector<std::string>;
using Answers = std::vector<netns::Answer>;

auto is_folder(const std::string& path) {
  return [&path](const netns::Answer& answer) {
    return answer.kind == netns::Answer::Kind::folder && answer.name == path;
  };
}

/// The namespaces that files in `folders` name, of all that a gate has found: muster-netns looks
/// into its own folders, whatever it is asked for.
netns::Choice named_in(const Folders& folders, Answers found) {
  std::set<std::uint16_t> numbers;
  for (const std::string& folder : folders) {
    const auto at = std::ranges::find_if(found, is_folder(folder));
    if (at != found.end()) numbers.insert(at->folder);
  }
  std::erase_if(found, [&](const netns::Answer& one) { return !numbers.contains(one.folder); });
  return netns::choose(found, {}, found.size());
}

/// Adds what it removed to `removed`. What cannot be looked into is left: there need be nothing.
void clean_up_in(const netns::Choice& choice, netns::Gate& gate, const std::string& table,
                 std::vector<std::string>& removed) {
  for (const auto& [id, request] : choice.serve) {
    auto opened = gate.open(request);
    if (!opened || opened->verdict != netns::Verdict::good) continue;
    const auto driver = make_nft_driver(table, netns::make_source(std::move(opened->sockets)));
    const auto gone = driver->cleanup();
    if (!gone) continue;
    for (const std::string& what : *gone) removed.push_back(request.name + ": " + what);
  }
}

}  // namespace

std::size_t present(const std::string& table) {
  std::size_t count = 0;
  for (const char* name : {"nft", "ipvs"}) {
    const auto there = (*make_driver(name, table))->present();
    if (there) count += *there;
  }
  return count;
}

Beside cleanup_beside(Folders folders, const Folders& served, const std::string& helper,
                      const std::string& table) {
  Beside done;
  std::erase_if(folders, [](const std::string& folder) {
    return !netns::FolderWatch{{folder}}.something_there();
  });
  if (folders.empty()) return done;
  const auto in_use = netns::make_gate(served, helper)->look();
  const auto gate = netns::make_gate(folders, helper);
  const auto found = gate->look();
  if (!in_use || !found) {
    done.problem = "cannot reach muster-netns: " + (found ? in_use : found).error().message();
    return done;
  }
  netns::Choice choice = named_in(folders, *found);
  for (const auto& [id, request] : named_in(served, *in_use).serve) choice.serve.erase(id);
  clean_up_in(choice, *gate, table, done.removed);
  for (const std::string& folder : folders) {
    if (std::ranges::none_of(*found, is_folder(folder))) {
      done.problem = "muster-netns is not configured to scan " + folder;
    }
  }
  return done;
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
