#include "daemon/lb/vip_feed.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

#include <boost/json.hpp>

#include "daemon/lb/listings.hpp"

namespace muster::daemon {
namespace {

bool is_same(const lb::Balancer::VipStatus& a, const lb::Balancer::VipStatus& b) {
  const auto same = [](const auto& x, const auto& y) {
    return x.endpoint == y.endpoint && x.weight == y.weight && x.rests == y.rests &&
           x.starts == y.starts && x.stands_by == y.stands_by && x.pending == y.pending;
  };
  return a.name == b.name && a.quarantined == b.quarantined && a.policy == b.policy &&
         a.affinity_seconds == b.affinity_seconds &&
         std::ranges::equal(a.backends, b.backends, same);
}

/// As in vip_json(), less what says nothing or moves all the time.
boost::json::object backend_in_brief(const boost::json::object& backend) {
  boost::json::object brief;
  for (const auto& [key, value] : backend) {
    const bool told =
        value.is_bool() ? value.get_bool() : key != "ip" && key != "port" && key != "connections";
    if (told) brief.emplace(key, value);
  }
  return brief;
}

boost::json::array texts_of(const std::set<std::string>& all) {
  boost::json::array texts;
  for (const std::string& one : all) texts.emplace_back(one);
  return texts;
}

/// In the order of the status page: 0 refuses connections, 1 lacks some of its backends, 2 is well.
int rank_of(const lb::Balancer::VipStatus& vip) {
  const auto serves = [](const auto& backend) { return backend.weight > 0; };
  const auto is_well = [](const auto& backend) {
    return backend.weight > 0 || (backend.stands_by && !backend.rests && !backend.pending);
  };
  if (vip.quarantined || std::ranges::none_of(vip.backends, serves)) return 0;
  return std::ranges::all_of(vip.backends, is_well) ? 2 : 1;
}

void append(std::string& list, std::string_view item) {
  if (!list.empty()) list += ',';
  list += item;
}

}  // namespace

void VipFeed::join(const Tasks& tasks) {
  behind_.clear();
  for (const auto& kept : tasks) {
    const Task task = kept->task();
    for (const TaskPort& port : task.ports) {
      for (const VipLabel& label : port.vips) {
        Behind& behind = behind_[vip_label(label)];
        behind.apps.insert(task.name);
        if (!task.agent_addresses.empty()) {
          behind.nodes.insert(task.agent_addresses.front().to_string());
        }
      }
    }
  }
}

std::string VipFeed::text_of(const Row& row) {
  boost::json::object text = vip_json(row.vip);
  text.erase("connections");
  for (auto& backend : text.at("backend").as_array()) {
    backend = backend_in_brief(backend.as_object());
  }
  // A node that the backends name already is not named again.
  std::set<std::string> nodes = row.behind.nodes;
  for (const auto& backend : row.vip.backends) nodes.erase(backend.endpoint.address.to_string());
  text.emplace("id", row.id);
  text.emplace("apps", texts_of(row.behind.apps));
  text.emplace("nodes", texts_of(nodes));
  return boost::json::serialize(text);
}

void VipFeed::put(Row& row, lb::Balancer::VipStatus vip, std::uint64_t number, bool joined) {
  const bool is_new = row.id == 0;
  if (is_new) row.id = ++last_id_;
  if (is_new || vip.connections != row.vip.connections) row.counted = number;
  if (is_new || vip.name != row.vip.name) {
    row.label = vip_label(vip);
    joined = true;
  }
  bool changed = is_new || !is_same(vip, row.vip);
  row.vip = std::move(vip);
  if (joined) {
    const auto found = behind_.find(row.label);
    Behind behind = found == behind_.end() ? Behind{} : found->second;
    changed = changed || behind != row.behind;
    row.behind = std::move(behind);
  }
  if (!changed) return;
  row.changed = number;
  row.text = text_of(row);
}

void VipFeed::update(Vips vips, Tasks tasks) {
  const bool joined = tasks != tasks_;
  if (joined) {
    join(tasks);
    tasks_ = std::move(tasks);
  }
  const std::uint64_t number = number_ + 1;
  std::map<Vip, Row> before = std::exchange(rows_, {});
  for (auto& vip : vips) {
    auto known = before.extract(vip.vip);
    const auto row = known ? rows_.insert(std::move(known)).position
                           : rows_.try_emplace(vip.vip, Row{.vip = vip}).first;
    put(row->second, std::move(vip), number, joined);
  }
  for (auto& [vip, row] : before) {
    row.vip.backends.clear();
    gone_.push_back({row.id, number, row.vip});
  }
  for (; gone_.size() > kMaxGone; gone_.pop_front()) least_ = gone_.front().since;
  number_ = number;
}

std::string VipFeed::counts(std::span<const Row* const> rows) {
  std::vector<std::pair<std::uint64_t, std::uint64_t>> moved;
  moved.reserve(rows.size());
  for (const Row* row : rows) moved.emplace_back(row->id, row->vip.connections);
  std::ranges::sort(moved);
  std::string list;
  std::uint64_t last = 0;
  for (const auto& [id, connections] : moved) {
    append(list, std::to_string(id - std::exchange(last, id)));
    append(list, std::to_string(connections));
  }
  return list;
}

std::string VipFeed::changes(std::uint64_t since, const std::set<std::uint64_t>& open,
                             const VipFilter& filter) const {
  const bool all = !remembers(since);
  if (all) since = 0;
  std::string vips;
  std::string whole;
  std::vector<const Row*> counted;
  for (const auto& [vip, row] : rows_) {
    if (!filter.takes(row.vip)) continue;
    if (row.changed > since) append(vips, row.text);
    if (row.counted > since) counted.push_back(&row);
    if (!open.contains(row.id)) continue;
    boost::json::object text = vip_json(row.vip);
    text.emplace("id", row.id);
    append(whole, boost::json::serialize(text));
  }
  std::string gone;
  for (const Gone& one : gone_) {
    if (!all && one.since > since && filter.takes(one.vip)) append(gone, std::to_string(one.id));
  }
  return "{\"since\":" + std::to_string(number_) + ",\"all\":" + (all ? "true" : "false") +
         ",\"vips\":[" + vips + "],\"gone\":[" + gone + "],\"connections\":[" + counts(counted) +
         "],\"open\":[" + whole + "]}\n";
}

std::string VipFeed::first(std::size_t most, const VipFilter& filter) const {
  std::vector<std::pair<int, const Row*>> ranked;
  ranked.reserve(rows_.size());
  for (const auto& [vip, row] : rows_) {
    if (filter.takes(row.vip)) ranked.emplace_back(rank_of(row.vip), &row);
  }
  if (ranked.size() <= most) return changes(0, {}, filter);
  const auto end = ranked.begin() + static_cast<std::ptrdiff_t>(most);
  std::partial_sort(ranked.begin(), end, ranked.end(), [](const auto& a, const auto& b) {
    return std::tie(a.first, a.second->label) < std::tie(b.first, b.second->label);
  });
  std::string vips;
  std::vector<const Row*> told;
  for (auto one = ranked.begin(); one != end; ++one) {
    append(vips, one->second->text);
    told.push_back(one->second);
  }
  return "{\"since\":0,\"all\":true,\"more\":" + std::to_string(ranked.size() - most) +
         ",\"vips\":[" + vips + "],\"gone\":[],\"connections\":[" + counts(told) +
         "],\"open\":[]}\n";
}

}  // namespace muster::daemon
