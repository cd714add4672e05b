#include "lb/io/nft/slot_reader.hpp"

#include <algorithm>
#include <cerrno>
#include <numeric>
#include <optional>
#include <variant>

#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>

#include "lb/core/kinds.hpp"
#include "lb/io/nft/elements.hpp"
#include "lb/io/nft/link.hpp"

namespace muster::lb::nft {
namespace {

/// The kernel queues one datagram per key before send() returns. This many fit in the default
/// receive buffer, and larger requests are no faster.
constexpr std::size_t kKeysPerRequest = 64;
/// NFTA_SET_COUNT, which the headers of older kernels lack.
constexpr std::uint16_t kSetCountAttribute = 20;

struct SlotRange {
  Endpoint vip;
  std::uint32_t size = 0;
  friend auto operator<=>(const SlotRange&, const SlotRange&) = default;
};

Where location_of(const SlotMap& map, Set set) {
  return {map.table, map.family, set_name(set, map.protocol)};
}

Result<void> request_set(netlink::Socket& socket, const Where& where,
                         const ElementHandler& on_set) {
  netlink::Writer out;
  begin(out, NFT_MSG_GETSET, NLM_F_ACK, socket.next_sequence(), nf_family(where.family));
  out.text(NFTA_SET_TABLE, where.table);
  out.text(NFTA_SET_NAME, where.set);
  out.end();
  return socket.request(out.bytes(), on_set);
}

/// Returns the number of elements in a set, or nothing if the kernel does not report it.
std::optional<std::uint32_t> count_elements(netlink::Socket& socket, const Where& where) {
  std::optional<std::uint32_t> count;
  const auto done = request_set(socket, where, [&](const netlink::Message& message) {
    count = netlink::find(message.attributes(sizeof(nfgenmsg)), kSetCountAttribute).u32_be();
  });
  return done ? count : std::nullopt;
}

/// Requests the elements with these keys. The kernel responds in order, and stops with ENOENT at
/// the first key that does not exist.
Result<void> request_elements(netlink::Socket& socket, const Where& where,
                              std::span<const Fields> keys, const ElementHandler& on_element) {
  netlink::Writer out;
  begin(out, NFT_MSG_GETSETELEM, NLM_F_ACK, socket.next_sequence(), nf_family(where.family));
  write_keys(out, where, keys);
  out.end();
  return socket.request(out.bytes(), on_element);
}

/// Calls `on_element` for each of the keys that exists.
Result<void> look_up_keys(netlink::Socket& socket, const Where& where, std::span<const Fields> keys,
                          const ElementHandler& on_element) {
  std::size_t limit = kKeysPerRequest;
  while (!keys.empty()) {
    const auto requested = keys.first(std::min(limit, keys.size()));
    std::size_t found = 0;
    const auto done = request_elements(socket, where, requested, [&](const auto& message) {
      ++found;
      on_element(message);
    });
    if (!done && done.error().value() != ENOENT) return done;
    keys = keys.subspan(done ? requested.size() : std::min(found + 1, requested.size()));
    // If the map was flushed, each request would fail at its first key and waste the others.
    limit = done ? std::min(limit * 2, kKeysPerRequest) : 1;
  }
  return {};
}

Result<void> look_up_slots(netlink::Socket& socket, const Where& where,
                           std::span<const SlotRange> ranges, const ElementHandler& on_slots) {
  std::vector<Fields> keys;
  for (const SlotRange& range : ranges) {
    for (std::uint32_t index = 0; index < range.size; ++index) {
      keys.push_back(Fields{}.endpoint(range.vip).host(index));
      if (keys.size() < kKeysPerRequest) continue;
      if (const auto done = look_up_keys(socket, where, keys, on_slots); !done) return done;
      keys.clear();
    }
  }
  return look_up_keys(socket, where, keys, on_slots);
}

/// Appends the range of slots that each valid element of the map `vips_*` selects from.
void append_ranges(const netlink::Message& message, Family family, std::vector<SlotRange>& ranges) {
  each_element(message, [&](netlink::Bytes element) {
    netlink::Bytes key = data_of(element, NFTA_SET_ELEM_KEY);
    netlink::Bytes value = data_of(element, NFTA_SET_ELEM_DATA);
    const auto vip = read_endpoint(key, family);
    const auto id = read_host(value);
    const auto selector = id ? selector_of(*id) : std::nullopt;
    if (vip && selector) ranges.push_back({*vip, selector->size});
  });
}

Result<void> dump_ranges(netlink::Socket& socket, const Where& where, const ElementHandler& on_vips,
                         std::vector<SlotRange>& ranges) {
  return dump_set(socket, where.family, where.table, where.set, [&](const auto& message) {
    on_vips(message);
    append_ranges(message, where.family, ranges);
  });
}

void sort_and_deduplicate(std::vector<SlotRange>& ranges) {
  std::sort(ranges.begin(), ranges.end());
  ranges.erase(std::unique(ranges.begin(), ranges.end()), ranges.end());
}

}  // namespace

Result<SlotAccess> read_vips_and_slots(netlink::Socket& socket, const SlotMap& map,
                                       const ElementHandler& on_vips,
                                       const ElementHandler& on_slots) {
  const Where vips = location_of(map, Set::vips);
  const Where slots = location_of(map, Set::slots);
  std::vector<SlotRange> ranges;
  if (const auto done = dump_ranges(socket, vips, on_vips, ranges); !done) return done.error();
  const std::size_t slot_count =
      std::accumulate(ranges.begin(), ranges.end(), std::size_t{0},
                      [](std::size_t sum, const SlotRange& range) { return sum + range.size; });
  if (slot_count <= kMaxDumpedSlots) {
    const auto done = dump_set(socket, map.family, map.table, slots.set, on_slots);
    if (!done) return done.error();
    return SlotAccess::dump;
  }
  sort_and_deduplicate(ranges);
  // A dump can omit elements while the kernel resizes the hash table. A lookup cannot.
  if (count_elements(socket, vips) != ranges.size()) {
    if (const auto done = dump_ranges(socket, vips, on_vips, ranges); !done) return done.error();
    sort_and_deduplicate(ranges);
  }
  if (const auto done = look_up_slots(socket, slots, ranges, on_slots); !done) return done.error();
  return SlotAccess::lookup;
}

Result<SlotAccess> read_slots_of(netlink::Socket& socket, const SlotMap& map,
                                 const std::set<Vip>& vips, const ElementHandler& on_slots) {
  std::vector<Fields> keys;
  for (const Vip& vip : vips) {
    if (vip.protocol != map.protocol || vip.endpoint.address.family() != map.family) continue;
    keys.push_back(Fields{}.endpoint(vip.endpoint));
  }
  std::vector<SlotRange> ranges;
  auto done = look_up_keys(socket, location_of(map, Set::vips), keys,
                           [&](const auto& found) { append_ranges(found, map.family, ranges); });
  if (done) done = look_up_slots(socket, location_of(map, Set::slots), ranges, on_slots);
  if (!done) return done.error();
  return SlotAccess::lookup;
}

Result<SlotAccess> read_vip_and_slots(netlink::Socket& socket, const SlotMap& map, const Vip& vip,
                                      const ElementHandler& on_vips,
                                      const ElementHandler& on_slots) {
  constexpr std::uint32_t kOrphanedSlots = 256;  // each missing key costs one request
  for (const Set set : {Set::vips, Set::slots}) {
    const auto found = check_set_exists(socket, map.family, map.table, set_name(set, map.protocol));
    if (!found) return found.error();
  }
  if (vip.protocol != map.protocol || vip.endpoint.address.family() != map.family) {
    return SlotAccess::lookup;
  }
  const Fields key = Fields{}.endpoint(vip.endpoint);
  std::vector<SlotRange> ranges;
  auto done = look_up_keys(socket, location_of(map, Set::vips), {&key, 1}, [&](const auto& found) {
    on_vips(found);
    append_ranges(found, map.family, ranges);
  });
  if (ranges.empty()) ranges.push_back({vip.endpoint, 0});
  ranges.front().size += kOrphanedSlots;
  if (done) done = look_up_slots(socket, location_of(map, Set::slots), ranges, on_slots);
  if (!done) return done.error();
  return SlotAccess::lookup;
}

Result<void> check_set_exists(netlink::Socket& socket, Family family, std::string_view table,
                              const std::string& set) {
  return request_set(socket, {table, family, set}, [](const netlink::Message&) {});
}

bool was_recently_used(netlink::Socket& socket, std::string_view table, const Vip& vip) {
  const Where used = location_of({table, vip.endpoint.address.family(), vip.protocol}, Set::used);
  const Fields key = Fields{}.endpoint(vip.endpoint);
  const auto found = request_elements(socket, used, {&key, 1}, [](const netlink::Message&) {});
  return found || found.error().value() != ENOENT;
}

bool may_have_tcp_connection_within(netlink::Socket& socket, const DriverConfig& config,
                                    Duration period) {
  constexpr Duration kClockTolerance{100};  // the kernel's clock advances in ticks of up to 10 ms
  bool found = false;
  for (const Family family : kFamilies) {
    // Each connection restarts the timeout of its VIP's element.
    const auto check = [&](netlink::Bytes element) {
      netlink::Bytes key = data_of(element, NFTA_SET_ELEM_KEY);
      const auto vip = read_endpoint(key, family);
      if (!vip || config.is_probe({Protocol::tcp, *vip})) return;
      const auto remaining_ms = netlink::find(element, NFTA_SET_ELEM_EXPIRATION).u64_be();
      found = found || !remaining_ms ||
              kUsedTimeout - Duration{*remaining_ms} <= period + kClockTolerance;
    };
    const auto done = dump_set(socket, family, config.table, set_name(Set::used, Protocol::tcp),
                               [&check](const auto& message) { each_element(message, check); });
    if (done) continue;
    socket.drain();
    return true;
  }
  return found;
}

Result<std::vector<Command>> drop_conflicting_slots(netlink::Socket& socket, std::string_view table,
                                                    std::span<const Command> commands) {
  std::vector<Command> drops;
  for (const Command& command : commands) {
    const auto* put = std::get_if<PutSlot>(&command);
    if (put == nullptr) continue;
    const SlotMap map{table, put->vip.endpoint.address.family(), put->vip.protocol};
    const Fields key = Fields{}.endpoint(put->vip.endpoint).host(put->index);
    const auto done =
        look_up_keys(socket, location_of(map, Set::slots), {&key, 1}, [&](const netlink::Message&) {
          drops.emplace_back(DropSlot{put->vip, put->index});
        });
    if (!done) return done.error();
  }
  return drops;
}

}  // namespace muster::lb::nft
