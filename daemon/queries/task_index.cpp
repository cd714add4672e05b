#include "daemon/queries/task_index.hpp"

#include <algorithm>
#include <variant>

#include "base/app.hpp"
#include "base/hash.hpp"
#include "base/task_identity.hpp"
#include "base/text.hpp"

namespace muster::daemon {
namespace {

using TaskEntries = std::vector<const cluster::Table::TaskRows::value_type*>;

/// Ignores the letter case, the separators and the order of the words, so that all forms of a name
/// have one hash: `/shop/web`, `shop_web` and `web.shop`. A name without words has the hash 0.
std::uint64_t name_hash(std::string_view name) {
  std::uint64_t sum = 0;
  std::uint64_t word = 0;
  for (const char c : name) {
    if (c == '/' || c == '_' || c == '.') {
      sum += std::exchange(word, 0);
    } else {
      word = mix(word, static_cast<unsigned char>(ascii_lower(c)));
    }
  }
  return sum + word;
}

/// Ignores the framework, which a query may omit.
std::uint64_t vip_name_hash(std::string_view name) {
  return name_hash(name.substr(0, name.find('.')));
}

std::uint64_t vip_host_hash(const decltype(VipLabel::host)& host) {
  const auto* const name = std::get_if<VipName>(&host);
  return name != nullptr ? vip_name_hash(name->str())
                         : fnv1a64(std::get<IpAddress>(host).to_string());
}

/// Hashes everything that a search compares. A task usually has one or two hashes.
std::vector<std::uint64_t> name_hashes(const Task& task) {
  std::vector<std::uint64_t> hashes{name_hash(task.name), name_hash(task.discovery_name),
                                    name_hash(task_prefix(task.id)), name_hash(app_id_of(task))};
  for (const TaskPort& port : task.ports) {
    for (const VipLabel& label : port.vips) hashes.push_back(vip_host_hash(label.host));
  }
  for (const std::string_view host : virtual_hosts_of(task)) hashes.push_back(name_hash(host));
  std::ranges::sort(hashes);
  hashes.erase(std::unique(hashes.begin(), hashes.end()), hashes.end());
  return hashes;
}

/// Hashes the start of the ID that the tasks of the app share. Random IDs have no such prefix, and
/// get one range each.
std::uint64_t prefix_hash(const Task& task) {
  const std::string_view id = task.id.str();
  if (const std::string_view prefix = task_prefix(task.id); !prefix.empty()) return fnv1a64(prefix);
  const std::size_t name = task.name.empty() ? std::string_view::npos : id.find(task.name);
  return fnv1a64(name == std::string_view::npos ? id : id.substr(0, name + task.name.size()));
}

bool has_udp_vip(const Task& task) {
  return std::ranges::any_of(task.ports, [](const TaskPort& port) {
    return std::ranges::count(port.vips, Protocol::udp, &VipLabel::protocol) > 0;
  });
}

StoredTasks tasks_of(TaskEntries entries, bool is_sorted) {
  if (!is_sorted) {
    std::ranges::sort(entries, [](const auto* a, const auto* b) { return a->first < b->first; });
    entries.erase(std::unique(entries.begin(), entries.end()), entries.end());
  }
  StoredTasks tasks;
  tasks.reserve(entries.size());
  for (const auto* entry : entries) tasks.push_back(entry->second.value);
  return tasks;
}

}  // namespace

std::vector<std::string_view> virtual_hosts_of(const Task& task) {
  std::vector<std::string_view> hosts;
  for (const auto& [name, value] : task.app ? task.app->labels : *task.edge_labels) {
    if (name.ends_with("_VHOST")) hosts.append_range(split(value, ", \t"));
  }
  return hosts;
}

void TaskIndex::apply(const ClusterDelta& delta) {
  for (const auto& [before, after] : delta.tasks) {
    if (after != nullptr) add(*after);
    if (before != nullptr) remove(*before);
  }
  for (const auto& [before, after] : delta.agents) {
    if (before != nullptr) {
      for (const IpAddress& address : before->addresses) agents_.erase({address, before->id});
    }
    if (after != nullptr) {
      for (const IpAddress& address : after->addresses) agents_.emplace(address, after->id);
    }
  }
  for (const auto& [before, after] : delta.vips) {
    for (const auto family : {&VipAllocation::v4, &VipAllocation::v6}) {
      if (before != nullptr && (*before).*family) vips_.erase({*((*before).*family), before->name});
      if (after != nullptr && (*after).*family) vips_.emplace(*((*after).*family), after->name);
    }
  }
}

void TaskIndex::add(const Task& task) {
  if (has_udp_vip(task)) ++udp_backends_;
  const std::uint64_t prefix = prefix_hash(task);
  for (const std::uint64_t hash : name_hashes(task)) {
    if (hash == 0) continue;
    ++revisions_[hash % kRevisions];
    IdRange& range = ranges_[{hash, task.framework_id, prefix}];
    if (range.tasks++ == 0 || task.id < range.first) range.first = task.id;
    if (task.id > range.last) range.last = task.id;
  }
}

void TaskIndex::remove(const Task& task) {
  if (has_udp_vip(task)) --udp_backends_;
  const std::uint64_t prefix = prefix_hash(task);
  for (const std::uint64_t hash : name_hashes(task)) {
    const auto range = ranges_.find({hash, task.framework_id, prefix});
    if (range == ranges_.end()) continue;
    ++revisions_[hash % kRevisions];
    if (--range->second.tasks == 0) ranges_.erase(range);
  }
}

StoredTasks TaskIndex::all(std::size_t limit) const {
  if (view_.tasks().size() <= limit) return view_.list();
  StoredTasks tasks;
  for (auto row = view_.rows().begin(); tasks.size() <= limit; ++row) {
    if (row->second.visible) tasks.push_back(row->second.value);
  }
  return tasks;
}

StoredTasks TaskIndex::candidates(std::span<const std::uint64_t> hashes, std::size_t limit) const {
  // Finding a range costs about as much as visiting this many rows in order.
  constexpr std::size_t kRowsPerRange = 16;
  constexpr std::size_t kFewRanges = 1'000;
  const cluster::Table::TaskRows& rows = view_.rows();
  TaskEntries entries;
  std::size_t ranges = 0;
  for (const std::uint64_t hash : hashes) {
    if (hash == 0) return all(limit);
    for (auto entry = ranges_.lower_bound({hash, {}, 0});
         entry != ranges_.end() && std::get<0>(entry->first) == hash; ++entry) {
      if (++ranges > std::max(kFewRanges, rows.size() / kRowsPerRange)) return all(limit);
      const TaskKey last{std::get<FrameworkId>(entry->first), entry->second.last};
      for (auto row = rows.lower_bound({last.framework, entry->second.first});
           row != rows.end() && row->first <= last; ++row) {
        if (row->second.visible) entries.push_back(&*row);
        // Duplicates stay, so that the size shows that the result is incomplete.
        if (entries.size() > limit) return tasks_of(std::move(entries), true);
      }
    }
  }
  return tasks_of(std::move(entries), ranges <= 1);
}

StoredTasks TaskIndex::app_candidates(const AppName& name, std::size_t limit) const {
  return candidates(std::array{name_hash(name.prefix())}, limit);
}

StoredTasks TaskIndex::vip_candidates(std::string_view host, std::size_t limit) const {
  std::vector<std::uint64_t> hashes{vip_name_hash(host), fnv1a64(host)};
  // A query may append the port to an IPv6 address without brackets.
  if (host.contains(':')) hashes.push_back(fnv1a64(host.substr(0, host.rfind(':'))));
  const auto address = IpAddress::parse(host);
  if (const auto name = address ? vip_named_by(*address) : std::nullopt) {
    hashes.push_back(vip_name_hash(name->str()));
  }
  return candidates(hashes, limit);
}

StoredTasks TaskIndex::virtual_host_candidates(std::string_view host) const {
  const std::uint64_t hash = name_hash(host);
  return hash == 0 ? StoredTasks{} : candidates(std::array{hash}, kNoLimit);
}

StoredTasks TaskIndex::with_id(const std::string& id) const {
  const TaskId task{id};
  std::set<FrameworkId> frameworks;
  if (const std::uint64_t hash = name_hash(task_prefix(task)); hash != 0) {
    // Skips the other prefixes of each framework.
    for (auto entry = ranges_.lower_bound({hash, {}, 0});
         entry != ranges_.end() && std::get<0>(entry->first) == hash;
         entry = ranges_.upper_bound({hash, std::get<FrameworkId>(entry->first), UINT64_MAX})) {
      frameworks.insert(std::get<FrameworkId>(entry->first));
    }
  } else {
    for (const auto& framework : view_.frameworks())
      frameworks.insert(frameworks.end(), framework.first);
  }
  StoredTasks tasks;
  for (const FrameworkId& framework : frameworks) {
    const auto row = view_.rows().find({framework, task});
    if (row != view_.rows().end() && row->second.visible) tasks.push_back(row->second.value);
  }
  return tasks;
}

StoredTasks TaskIndex::on_agent(const std::string& id_or_address) const {
  std::set<AgentId> agents{AgentId{id_or_address}};
  if (const auto address = IpAddress::parse(id_or_address))
    agents.insert_range(agents_at(*address));
  TaskEntries entries;
  std::size_t used_agents = 0;
  for (const AgentId& agent : agents) {
    const auto rows = view_.rows_of(agent);
    used_agents += rows.empty() ? 0U : 1U;
    for (const auto* entry : rows) {
      if (entry->second.visible) entries.push_back(entry);
    }
  }
  return tasks_of(std::move(entries), used_agents <= 1);
}

std::vector<AgentId> TaskIndex::agents_at(const IpAddress& address) const {
  std::vector<AgentId> agents;
  for (auto entry = agents_.lower_bound({address, {}});
       entry != agents_.end() && entry->first == address; ++entry) {
    agents.push_back(entry->second);
  }
  return agents;
}

bool TaskIndex::has_vip_changed(std::span<const std::uint32_t> earlier,
                                const decltype(VipLabel::host)& host) const {
  const std::size_t slot = vip_host_hash(host) % kRevisions;
  return earlier[slot] != revisions_[slot];
}

std::optional<VipName> TaskIndex::vip_named_by(const IpAddress& address) const {
  const auto entry = vips_.lower_bound({address, {}});
  if (entry == vips_.end() || entry->first != address) return std::nullopt;
  return entry->second;
}

std::function<std::uint64_t()> TaskIndex::revision_of(const AppName& name) const {
  const std::uint64_t hash = name_hash(name.prefix());
  if (hash == 0) return nullptr;
  return [&revision = revisions_[hash % kRevisions]] { return revision; };
}

}  // namespace muster::daemon
