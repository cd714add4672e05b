#include "dns/core/listing.hpp"

#include <algorithm>
#include <span>
#include <string>
#include <utility>

#include "base/text.hpp"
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

}  // namespace

Listing list_records(const ZoneSnapshot& zones, std::string_view part, std::size_t limit) {
  const std::string wanted = ascii_lower(part);
  std::vector<std::pair<std::string, NodeView>> found;
  zones.for_each([&](const NodeView& node) {
    std::string name = wire_text(node.name());
    if (name.find(wanted) != std::string::npos) found.emplace_back(std::move(name), node);
  });
  // A heap orders only the names that fit into the limit.
  const auto is_later = [](const auto& a, const auto& b) { return a.first > b.first; };
  std::ranges::make_heap(found, is_later);
  Listing out;
  for (; !found.empty(); found.pop_back()) {
    std::ranges::pop_heap(found, is_later);
    const auto& [name, node] = found.back();
    if (!add_node(node, name, limit, out.records)) {
      out.more = true;
      break;
    }
  }
  return out;
}

}  // namespace muster::dns
