// Detects and removes muster's kernel state, including that of earlier processes. Needs no
// Balancer.

#include <algorithm>
#include <utility>

#include "base/io/nft/owned_table.hpp"
#include "lb/io/balancer.hpp"
#include "lb/io/bpf/pins.hpp"
#include "lb/io/firewall/forward_accept.hpp"
#include "lb/io/firewall/outside_clients.hpp"
#include "lb/io/ipvs/cleanup.hpp"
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
    const auto items = clean_up_nft(table, netns::make_source(std::move(opened->sockets)).get());
    if (!items) continue;
    for (const std::string& item : *items) removed.push_back(request.name + ": " + item);
  }
}

Result<std::vector<std::string>> clean_up_host(const std::string& table,
                                               const std::string& helper) {
  auto all = bpf::unpin(table);
  if (!all) return all;
  const auto rules = ForwardAccept{table}.remove();
  if (!rules) return rules.error();
  all->insert(all->end(), rules->begin(), rules->end());
  const auto outside = reconcile_outside_clients(table, {});
  if (!outside) return outside.error();
  if (*outside > 0) all->push_back("nftables table " + table + "_outside");
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  for (const std::string& name : {table + "_self_test", table + "_wake"}) {
    const auto count = socket ? muster::nft::remove_tables(*socket, name) : std::size_t{0};
    if (!count) return count.error();
    if (*count > 0) all->push_back("nftables table " + name);
  }
  for (const bool is_nft : {true, false}) {
    const auto gone =
        is_nft ? clean_up_nft(table) : ipvs::cleanup({ipvs::guard_table(table), helper});
    if (!gone) return gone.error();
    all->insert(all->end(), gone->begin(), gone->end());
  }
  return all;
}

}  // namespace

std::size_t present(const std::string& table) {
  std::size_t count = 0;
  for (const auto& found : {count_nft_tables(table), ipvs::present({ipvs::guard_table(table)})}) {
    if (found) count += *found;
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
  auto removed = clean_up_host(table, ipset_helper);
  if (!removed) return removed;
  if (!netns::FolderWatch{namespace_folders}.something_there()) return removed;
  const auto gate = netns::make_gate(namespace_folders, namespace_helper);
  const auto found = gate->look();
  if (found) clean_up_in(netns::choose(*found, {}, found->size()), *gate, table, *removed);
  return removed;
}

}  // namespace muster::lb
