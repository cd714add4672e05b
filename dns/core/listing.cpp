#include "dns/core/listing.hpp"

#include <algorithm>
#include <iterator>
#include <span>
#include <string>
#include <utility>

#include "base/text.hpp"
#include "dns/core/query.hpp"
#include "dns/core/text.hpp"

namespace muster::dns {
namespace {

// False if there was no room for all of the node's records.
bool add_node(const NodeView& node, const std::string& name, std::size_t limit,
              std::vector<RecordView>& out) {
  bool room = true;
  node.each_set([&](const RecordSet& set) {
    const std::string type_name = type_text(set.type());
    set.each_served([&](std::size_t row) {
      room = room && out.size() < limit;
      if (!room) return;
      const Rdata data = set.data(row);
      out.push_back({name, type_name,
                     data_text(set.type(), std::as_bytes(std::span{data.octets}), 0, data.size)});
    });
  });
  return room;
}

void assign_name_text(std::string_view wire, std::string& text) {
  text.clear();
  append_wire_text(wire, text);
}

using WireNames = std::vector<std::string_view>;

WireNames sorted_names_in(const ZoneSnapshot& zones, std::size_t shard) {
  WireNames names;
  zones.for_each_in(shard, [&names](const NodeView& node) { names.push_back(node.name()); });
  std::ranges::sort(names);
  return names;
}

/// Appends the text of those `names` that are not in `excluded`.
void append_difference(const WireNames& names, const WireNames& excluded,
                       std::vector<std::string>& out) {
  WireNames difference;
  std::ranges::set_difference(names, excluded, std::back_inserter(difference));
  for (const std::string_view wire : difference) assign_name_text(wire, out.emplace_back());
}

/// Returns null if the zones do not have the name.
const std::byte* find_by_text(const ZoneSnapshot& zones, std::string_view text) {
  const auto name = Name::parse(text);
  if (!name) return nullptr;
  const std::string padded = std::string{name->wire()}.append(Query::kPadding, '\0');
  return zones.find(padded.data(), name->wire().size());
}

}  // namespace

Listing list_records(const ZoneSnapshot& zones, std::string_view part, std::size_t limit) {
  const std::string wanted = ascii_lower(part);
  // A max-heap of the first names. Each has a record, so `limit` + 1 are enough to set `more`.
  std::vector<std::pair<std::string, NodeView>> found;
  const auto by_name = [](const auto& a, const auto& b) { return a.first < b.first; };
  std::string text;
  zones.for_each([&](const NodeView& node) {
    assign_name_text(node.name(), text);
    if (text.find(wanted) == std::string::npos || !node.served(type::kAny)) return;
    if (found.size() > limit) {
      if (text > found.front().first) return;
      std::ranges::pop_heap(found, by_name);
      found.pop_back();
    }
    found.emplace_back(text, node);
    std::ranges::push_heap(found, by_name);
  });
  std::ranges::sort(found, by_name);
  Listing out;
  for (const auto& [name, node] : found) {
    out.more = !add_node(node, name, limit, out.records);
    if (out.more) break;
  }
  return out;
}

Listing RecordSearch::list(const std::shared_ptr<const ZoneSnapshot>& zones, std::string_view part,
                           std::size_t limit) {
  if (!std::exchange(was_used_, true)) return list_records(*zones, part, limit);
  if (zones != indexed_) update_index(zones);
  Listing out;
  index_.search(ascii_lower(part), [&](std::string_view name) {
    const std::byte* const node = find_by_text(*zones, name);
    out.more = node != nullptr && !add_node(NodeView{node}, std::string{name}, limit, out.records);
    return !out.more;
  });
  return out;
}

void RecordSearch::update_index(const std::shared_ptr<const ZoneSnapshot>& zones) {
  std::vector<std::string> removed;
  std::vector<std::string> added;
  if (indexed_ == nullptr || indexed_->parts() != zones->parts()) {
    index_ = {};
    added.reserve(zones->size());
    zones->for_each(
        [&added](const NodeView& node) { assign_name_text(node.name(), added.emplace_back()); });
  } else {
    for (std::size_t shard = 0; shard < zones->parts(); ++shard) {
      if (zones->shares_part(*indexed_, shard)) continue;
      const WireNames before = sorted_names_in(*indexed_, shard);
      const WireNames after = sorted_names_in(*zones, shard);
      append_difference(before, after, removed);
      append_difference(after, before, added);
    }
  }
  index_.update(std::move(removed), std::move(added));
  indexed_ = zones;
}

}  // namespace muster::dns
