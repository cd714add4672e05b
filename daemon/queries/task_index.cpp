#include "daemon/queries/task_index.hpp"

#include <algorithm>
#include <set>

#include "base/app.hpp"
#include "base/hash.hpp"
#include "base/task_identity.hpp"
#include "base/text.hpp"

namespace muster::daemon {
namespace {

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

/// Ignores the framework and the port, which a query may omit or append.
std::uint64_t vip_host_hash(std::string_view host) {
  return name_hash(host.substr(0, host.find_first_of(".:")));
}

/// Hashes everything that AppName and VipFilter compare. A task usually has one or two hashes.
std::vector<std::uint64_t> name_hashes(const Task& task) {
  std::vector<std::uint64_t> hashes{name_hash(task.name), name_hash(task.discovery_name),
                                    name_hash(task_prefix(task.id)), name_hash(app_id_of(task))};
  for (const TaskPort& port : task.ports) {
    for (const VipLabel& label : port.vips) hashes.push_back(vip_host_hash(host_text(label)));
  }
  std::ranges::sort(hashes);
  hashes.erase(std::unique(hashes.begin(), hashes.end()), hashes.end());
  std::erase(hashes, 0U);
  return hashes;
}

bool has_udp_vip(const Task& task) {
  return std::ranges::any_of(task.ports, [](const TaskPort& port) {
    return std::ranges::count(port.vips, Protocol::udp, &VipLabel::protocol) > 0;
  });
}

}  // namespace

void TaskIndex::apply(const ClusterDelta& delta) {
  for (const auto& [before, after] : delta.tasks) {
    if (after != nullptr) add(*after);
    if (before != nullptr) remove(*before);
  }
}

void TaskIndex::add(const Task& task) {
  if (has_udp_vip(task)) ++udp_backends_;
  for (const std::uint64_t hash : name_hashes(task)) {
    IdRange& range = ranges_[{hash, task.framework_id}];
    if (range.tasks++ == 0 || task.id < range.first) range.first = task.id;
    if (task.id > range.last) range.last = task.id;
  }
}

void TaskIndex::remove(const Task& task) {
  if (has_udp_vip(task)) --udp_backends_;
  for (const std::uint64_t hash : name_hashes(task)) {
    const auto range = ranges_.find({hash, task.framework_id});
    if (range != ranges_.end() && --range->second.tasks == 0) ranges_.erase(range);
  }
}

StoredTasks TaskIndex::candidates(std::uint64_t hash) const {
  if (hash == 0) return view_.list();
  StoredTasks tasks;
  for (auto entry = ranges_.lower_bound({hash, {}});
       entry != ranges_.end() && entry->first.first == hash; ++entry) {
    const FrameworkId& framework = entry->first.second;
    const auto end = view_.rows().upper_bound({framework, entry->second.last});
    for (auto row = view_.rows().lower_bound({framework, entry->second.first}); row != end; ++row) {
      if (row->second.visible) tasks.push_back(row->second.value);
    }
  }
  return tasks;
}

StoredTasks TaskIndex::app_candidates(const AppName& name) const {
  return candidates(name_hash(name.prefix()));
}

StoredTasks TaskIndex::vip_candidates(std::string_view host) const {
  return candidates(vip_host_hash(host));
}

StoredTasks TaskIndex::with_id(const std::string& id) const {
  StoredTasks tasks;
  const TaskId task{id};
  for (const auto& framework : view_.frameworks()) {
    const auto row = view_.rows().find({framework.first, task});
    if (row != view_.rows().end() && row->second.visible) tasks.push_back(row->second.value);
  }
  return tasks;
}

StoredTasks TaskIndex::on_agent(const std::string& id_or_address) const {
  std::set<AgentId> agents{AgentId{id_or_address}};
  const auto address = IpAddress::parse(id_or_address);
  for (const auto& [id, agent] : view_.agents()) {
    if (std::ranges::count(agent->addresses, address) > 0) agents.insert(id);
  }
  StoredTasks tasks;
  for (const auto& [key, row] : view_.rows()) {
    if (row.visible && agents.contains(*row.agent)) tasks.push_back(row.value);
  }
  return tasks;
}

}  // namespace muster::daemon
