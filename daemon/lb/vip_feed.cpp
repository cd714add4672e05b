#include "daemon/lb/vip_feed.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

#include <boost/json.hpp>

#include "daemon/diagnosis/vip_status.hpp"
#include "daemon/lb/listings.hpp"

namespace muster::daemon {
namespace {

/// Decoding a task this often costs less than the memory of all decoded tasks of a large cluster.
constexpr std::size_t kMaxVipsWithoutSharing = 4;

std::size_t count_vips(const Task& task) {
  std::size_t count = 0;
  for (const TaskPort& port : task.ports) count += port.vips.size();
  return count;
}

bool is_same(const lb::Balancer::VipStatus& a, const lb::Balancer::VipStatus& b) {
  const auto same = [](const auto& x, const auto& y) {
    return x.endpoint == y.endpoint && x.weight == y.weight && x.rests == y.rests &&
           x.starts == y.starts && x.stands_by == y.stands_by && x.pending == y.pending &&
           x.host_down == y.host_down && x.last_resort == y.last_resort && x.fails == y.fails &&
           x.refuses == y.refuses && x.host_endpoint == y.host_endpoint && x.source == y.source;
  };
  return a.name == b.name && a.quarantined == b.quarantined && a.policy == b.policy &&
         a.affinity_seconds == b.affinity_seconds && a.canary_percent == b.canary_percent &&
         a.policy_note == b.policy_note && a.direct_return == b.direct_return &&
         std::ranges::equal(a.backends, b.backends, same);
}

/// Omits the false flags, the redundant keys, the state "in" and the figures that change with
/// traffic.
boost::json::object brief_backend(const boost::json::object& backend) {
  boost::json::object brief;
  for (const auto& [key, value] : backend) {
    const bool included = value.is_bool()
                              ? value.get_bool()
                              : key != "ip" && key != "port" && key != "connections" &&
                                    key != "share" && key != "open_connections" && value != "in";
    if (included) brief.emplace(key, value);
  }
  return brief;
}

boost::json::array texts_of(const std::set<std::string>& all) {
  boost::json::array texts;
  for (const std::string& one : all) texts.emplace_back(one);
  return texts;
}

void append(std::string& list, std::string_view item) {
  if (!list.empty()) list += ',';
  list += item;
}

}  // namespace

void VipFeed::index_tasks(const Tasks& tasks) {
  owners_.clear();
  for (const auto& stored : tasks) {
    const Task task = stored->task();
    for (const TaskPort& port : task.ports) {
      for (const VipLabel& label : port.vips) {
        Owners& owners = owners_[vip_label(label)];
        if (owners.tasks.empty() || owners.tasks.back() != stored) owners.tasks.push_back(stored);
        owners.apps.insert(task.name);
        if (!task.agent_addresses.empty()) {
          owners.nodes.insert(task.agent_addresses.front().to_string());
        }
      }
    }
  }
}

void VipFeed::serialize_row(Row& row, DecodedTasks& decoded) {
  boost::json::object text = api::to_json(describe_vip(row.vip)).as_object();
  text.erase("connections");
  for (auto& backend : text.at("backend").as_array()) {
    backend = brief_backend(backend.as_object());
  }
  // The backend addresses already identify their nodes.
  std::set<std::string> nodes = row.owners.nodes;
  for (const auto& backend : row.vip.backends) nodes.erase(backend.endpoint.address.to_string());
  text.emplace("id", row.id);
  text.emplace("apps", texts_of(row.owners.apps));
  text.emplace("nodes", texts_of(nodes));
  TaskList tasks;
  tasks.reserve(row.owners.tasks.size());
  for (const auto& stored : row.owners.tasks) {
    if (const auto known = decoded.find(&*stored); known != decoded.end()) {
      tasks.push_back(known->second);
      continue;
    }
    const auto& task = tasks.emplace_back(std::make_shared<const Task>(stored->task()));
    if (count_vips(*task) > kMaxVipsWithoutSharing) decoded.emplace(&*stored, task);
  }
  const api::VipReport report = diagnose_vip(row.vip, tasks, {}).report;
  // Most VIPs are healthy, so their rows omit the keys that would only say so.
  if (!report.status.is_ok()) {
    text.emplace("state", report.status.state);
    text.emplace("reason", report.status.reason);
    text.emplace("usable", report.usable);
    text.emplace("total", report.total);
  }
  row.rank = report.status.has_failed() ? 0 : report.status.is_ok() ? 2 : 1;
  row.text = boost::json::serialize(text);
}

void VipFeed::update_row(Row& row, lb::Balancer::VipStatus vip, std::uint64_t version,
                         bool tasks_changed, DecodedTasks& decoded) {
  const bool is_new = row.id == 0;
  if (is_new) row.id = ++last_id_;
  if (is_new || vip.connections != row.vip.connections) row.counted = version;
  if (is_new || vip.name != row.vip.name) {
    row.label = vip_label(vip);
    tasks_changed = true;
  }
  bool changed = is_new || !is_same(vip, row.vip);
  row.vip = std::move(vip);
  if (tasks_changed) {
    const auto found = owners_.find(row.label);
    Owners owners = found == owners_.end() ? Owners{} : found->second;
    changed = changed || owners != row.owners;
    row.owners = std::move(owners);
  }
  if (!changed) return;
  row.changed = version;
  serialize_row(row, decoded);
}

void VipFeed::update(Vips vips, Tasks tasks) {
  const bool tasks_changed = tasks != tasks_;
  if (tasks_changed) {
    index_tasks(tasks);
    tasks_ = std::move(tasks);
  }
  const std::uint64_t version = version_ + 1;
  std::map<Vip, Row> before = std::exchange(rows_, {});
  DecodedTasks decoded;
  for (auto& vip : vips) {
    auto known = before.extract(vip.vip);
    const auto row = known ? rows_.insert(std::move(known)).position
                           : rows_.try_emplace(vip.vip, Row{.vip = vip}).first;
    update_row(row->second, std::move(vip), version, tasks_changed, decoded);
  }
  for (auto& [vip, row] : before) {
    row.vip.backends.clear();
    removed_.push_back({row.id, version, row.vip});
  }
  for (; removed_.size() > kMaxRemoved; removed_.pop_front())
    oldest_version_ = removed_.front().version;
  version_ = version;
}

std::string VipFeed::serialize_counts(std::span<const Row* const> rows) {
  std::vector<std::pair<std::uint64_t, std::uint64_t>> changed;
  changed.reserve(rows.size());
  for (const Row* row : rows) changed.emplace_back(row->id, row->vip.connections);
  std::ranges::sort(changed);
  std::string list;
  std::uint64_t last = 0;
  for (const auto& [id, connections] : changed) {
    append(list, std::to_string(id - std::exchange(last, id)));
    append(list, std::to_string(connections));
  }
  return list;
}

std::string VipFeed::changes(std::uint64_t since, const std::set<std::uint64_t>& open,
                             const VipFilter& filter) const {
  const bool all = !has_history_since(since);
  if (all) since = 0;
  std::string vips;
  std::string details;
  std::vector<const Row*> counted;
  for (const auto& [vip, row] : rows_) {
    if (!filter.matches(row.vip)) continue;
    if (row.changed > since) append(vips, row.text);
    if (row.counted > since) counted.push_back(&row);
    if (!open.contains(row.id)) continue;
    boost::json::object text = api::to_json(describe_vip(row.vip)).as_object();
    text.emplace("id", row.id);
    append(details, boost::json::serialize(text));
  }
  std::string gone;
  for (const Removed& one : removed_) {
    if (!all && one.version > since && filter.matches(one.vip))
      append(gone, std::to_string(one.id));
  }
  return "{\"since\":" + std::to_string(version_) + ",\"all\":" + (all ? "true" : "false") +
         ",\"vips\":[" + vips + "],\"gone\":[" + gone + "],\"connections\":[" +
         serialize_counts(counted) + "],\"open\":[" + details + "]}\n";
}

std::string VipFeed::first_page(std::size_t limit, const VipFilter& filter) const {
  std::vector<std::pair<int, const Row*>> ranked;
  ranked.reserve(rows_.size());
  for (const auto& [vip, row] : rows_) {
    if (filter.matches(row.vip)) ranked.emplace_back(row.rank, &row);
  }
  if (ranked.size() <= limit) return changes(0, {}, filter);
  const auto end = ranked.begin() + static_cast<std::ptrdiff_t>(limit);
  std::partial_sort(ranked.begin(), end, ranked.end(), [](const auto& a, const auto& b) {
    return std::tie(a.first, a.second->label) < std::tie(b.first, b.second->label);
  });
  std::string vips;
  std::vector<const Row*> included;
  for (auto one = ranked.begin(); one != end; ++one) {
    append(vips, one->second->text);
    included.push_back(one->second);
  }
  return "{\"since\":0,\"all\":true,\"more\":" + std::to_string(ranked.size() - limit) +
         ",\"vips\":[" + vips + "],\"gone\":[],\"connections\":[" + serialize_counts(included) +
         "],\"open\":[]}\n";
}

}  // namespace muster::daemon
