#include "dns/core/responder.hpp"

#include <algorithm>
#include <array>
#include <cstring>

#include "dns/core/octets.hpp"

namespace muster::dns {
namespace {

constexpr std::size_t kPaddedName = Name::kMaxWireSize + 1 + Query::kPadding;
constexpr int kMaxChain = 8;  // CNAMEs after another; a loop is longer
// Once there are so many octets of additional records no other target's are added: a client asks
// for those that it needs.
constexpr std::size_t kMaxAdditional = 16'384;

// Whether `name` is `suffix` or below it; `label_at` tells where its labels start. A suffix counts
// only there: "notmesos." is not below "mesos.".
bool is_within(std::string_view name, std::string_view suffix,
               std::span<const std::uint8_t> label_at) noexcept {
  if (suffix.size() > name.size()) return false;
  const std::size_t at = name.size() - suffix.size();
  // The length of the first label rules out most zones without a call to memcmp().
  if (name[at] != suffix.front() || !name.ends_with(suffix)) return false;
  return std::binary_search(label_at.begin(), label_at.end(), static_cast<std::uint8_t>(at));
}

const Apex* find_apex(const ZoneTable& table, std::string_view name,
                      std::span<const std::uint8_t> label_at) noexcept {
  for (const Apex& apex : table.apexes) {
    if (is_within(name, apex.wire, label_at)) return &apex;
  }
  return nullptr;
}

// What a zone says of names that it does not have, at `*` (RFC 4592).
const std::byte* find_wildcard(const ZoneSnapshot& zones, const std::string& apex) noexcept {
  std::array<char, kPaddedName> name{'\1', '*'};
  std::memcpy(name.data() + 2, apex.data(), apex.size());
  return zones.find(name.data(), 2 + apex.size());
}

const std::byte* find_alias(const ZoneSnapshot& zones, std::string_view wire,
                            const Apex& apex) noexcept {
  std::array<char, kPaddedName> name{};
  const std::size_t kept = wire.size() - apex.wire.size();
  const std::string& target = zones.table().zones[apex.zone].apex;
  if (kept + target.size() > Name::kMaxWireSize) return nullptr;
  std::memcpy(name.data(), wire.data(), kept);
  std::memcpy(name.data() + kept, target.data(), target.size());
  return zones.find(name.data(), kept + target.size());
}

// A name that is no question, as lookups want it.
struct Padded {
  explicit Padded(std::string_view wire) noexcept : size{wire.size()} {
    std::memcpy(octets.data(), wire.data(), size);
    for (std::size_t at = 0; wire[at] != '\0' && labels < label_at.size();
         at += static_cast<std::size_t>(static_cast<unsigned char>(wire[at])) + 1) {
      label_at[labels++] = static_cast<std::uint8_t>(at);
    }
  }
  std::string_view name() const noexcept { return {octets.data(), size}; }
  std::span<const std::uint8_t> starts() const noexcept { return {label_at.data(), labels}; }

  std::array<char, kPaddedName> octets{};
  std::size_t size;
  std::array<std::uint8_t, Query::kMaxLabels> label_at{};
  std::size_t labels = 0;
};

// Behind `padded` are kPadding zeros. A hit knows its zone; only a miss has to search for one.
Place place_in(const ZoneSnapshot& zones, std::string_view padded,
               std::span<const std::uint8_t> label_at) noexcept {
  Place place;
  place.node = zones.find(padded.data(), padded.size());
  if (place.node != nullptr) {
    place.zone = NodeView{place.node}.zone();
    place.apex_size = zones.table().zones[place.zone].apex.size();
    return place;
  }
  const Apex* const apex = find_apex(zones.table(), padded, label_at);
  if (apex == nullptr) return place;
  place.zone = apex->zone;
  place.apex_size = apex->wire.size();
  place.alias = apex->alias;
  place.keeps_alias = apex->keeps_alias;
  if (apex->alias) place.node = find_alias(zones, padded, *apex);
  const Zone& zone = zones.table().zones[apex->zone];
  if (zone.wildcard) place.node = find_wildcard(zones, zone.apex);
  return place;
}

// Where it is served, a CNAME is all there is at its name.
std::optional<RecordSet> cname_of(const std::byte* node) noexcept {
  return NodeView{node}.served(type::kCname);
}

const std::byte* find_target(const ZoneSnapshot& zones, const RecordTarget& target) noexcept {
  std::array<char, kPaddedName> name;
  const std::size_t own = target.own.copy(name.data(), target.own.size());
  const std::size_t size = own + target.shared.copy(name.data() + own, target.shared.size());
  std::memset(name.data() + size, 0, Query::kPadding);
  return zones.find(name.data(), size);
}

}  // namespace

const std::byte* find_node(const ZoneSnapshot& zones, std::string_view wire) noexcept {
  Rdata target;
  for (int step = 0; step <= kMaxChain; ++step) {
    const Padded name{wire};
    const std::byte* const node = place_in(zones, name.name(), name.starts()).node;
    const auto cname = node != nullptr ? cname_of(node) : std::nullopt;
    if (!cname) return node;
    target = cname->data(0);
    wire = target;
  }
  return nullptr;
}

Responder::Responder(std::span<const std::byte> message, const Query& query,
                     const ZoneSnapshot& zones, const AnswerOptions& options, const OptContent& opt,
                     std::span<std::byte> out) noexcept
    : query_{query},
      zones_{zones},
      options_{options},
      opt_{opt},
      out_{out.data()},
      writer_{out.data()},
      limit_{limit(query, options, out.size())} {
  flags_ = query.flags & (flag::kRecursionDesired | flag::kCheckingDisabled);
  if (options.recursion_available) flags_ |= flag::kRecursionAvailable;
  // The header is overwritten by finish().
  writer_.raw(message.data(), query.question_end);
}

Answer Responder::respond() noexcept {
  answer_.kind = Answer::Kind::reply;
  answer_.qtype = query_.qtype;
  if (query_.qclass != kClassIn) return finish(rcode::kRefused);
  const Place place = place_of_question();
  const bool wants_zone = query_.qtype == type::kAxfr || query_.qtype == type::kIxfr;
  if (wants_zone) return transfer(place);
  if (place.zone == Answer::kNoZone) return forward();
  answer_.zone = place.zone;
  if (withheld(place)) return finish(rcode::kServFail, ede::kNotReady);
  const Zone& zone = zones_.table().zones[place.zone];
  const bool at_apex = place.apex_size == query_.name_size && !zone.partial;
  if (at_apex && query_.qtype == type::kSoa) return soa(zone);
  if (place.node != nullptr) {
    const NodeView node{place.node};
    if (positive(node, place)) return finish(rcode::kNoError);
    if (cname_of(place.node)) return chase(place);
  }
  if (zone.partial) return forward();
  return negative(place, kHeaderSize, query_.name_size);
}

std::size_t Responder::limit(const Query& query, const AnswerOptions& options,
                             std::size_t room) noexcept {
  if (options.transport == Transport::tcp) return std::min(room, kMaxMessageSize);
  if (!query.edns) return std::min(room, kMinUdpSize);
  const std::size_t offered = std::max<std::size_t>(query.udp_size, kMinUdpSize);
  return std::min({room, offered, std::max(options.max_udp_size, kMinUdpSize)});
}

std::size_t Responder::room() const noexcept {
  const std::size_t used = writer_.size() + (query_.edns ? opt_.size() : 0);
  return limit_ > used ? limit_ - used : 0;
}

Place Responder::place_of_question() const noexcept {
  return place_of(query_.wire(), {query_.label_at.data(), query_.label_count});
}

// The same for a name that is not the question.
Place Responder::place_of(std::string_view wire) const noexcept {
  const Padded name{wire};
  return place_of(name.name(), name.starts());
}

Place Responder::place_of(std::string_view padded,
                          std::span<const std::uint8_t> label_at) const noexcept {
  const Place place = place_in(zones_, padded, label_at);
  if (place.zone == Answer::kNoZone || !zones_.table().zones[place.zone].special) return place;
  const auto asked_elsewhere = [&](const std::string& suffix) {
    return suffix.size() >= place.apex_size && is_within(padded, suffix, label_at);
  };
  return std::ranges::any_of(options_.forwarded, asked_elsewhere) ? Place{} : place;
}

Answer Responder::forward() noexcept {
  answer_.kind = Answer::Kind::forward;
  answer_.zone = Answer::kNoZone;
  return answer_;
}

// Whole zones only, under their own name, and by IXFR too (RFC 1995 §2 lets us send all of it).
Answer Responder::transfer(const Place& place) noexcept {
  if (place.zone == Answer::kNoZone || place.alias || place.apex_size != query_.name_size ||
      zones_.table().zones[place.zone].partial) {
    return finish(rcode::kRefused);
  }
  answer_.kind = Answer::Kind::transfer;
  answer_.zone = place.zone;
  return answer_;
}

// ANY gets one RRset, whichever is first (RFC 8482 §4.1).
bool Responder::positive(NodeView node, const Place& place) noexcept {
  const auto set = node.served(query_.qtype);
  if (!set) return false;
  flags_ |= flag::kAuthoritative;
  if (place.keeps_alias && set->type() == type::kSrv) {
    zone_apex_ = zones_.table().zones[place.zone].apex;
    alias_apex_ = query_.wire().substr(query_.name_size - place.apex_size);
  }
  const bool whole = write_set(*set, set->row_of(options_.rotation % set->served()), kHeaderSize);
  // Their owners are told by where they stand in the question: under an alias they would be others.
  if (whole && set->type() == type::kSrv && (!place.alias || place.keeps_alias)) {
    write_targets(*set);
  }
  return true;
}

/// Returns false if the target has no name under the alias: it is too long, or in another zone.
bool Responder::fits_alias(const RecordTarget& target) const noexcept {
  return target.shared.size() >= zone_apex_.size() &&
         target.own.size() + target.shared.size() - zone_apex_.size() + alias_apex_.size() <=
             Name::kMaxWireSize;
}

// From row `first` on as many as fit: clients without TCP (old musl) use these. `owner` says where
// in the message the records' owner stands. False: some are left out.
bool Responder::write_set(const RecordSet& set, std::size_t first, std::size_t owner) noexcept {
  std::array<std::byte, kFixedSize> fixed;
  MessageWriter head{fixed.data()};
  head.u16(0xC000 | owner);
  head.u16(set.type());
  head.u16(kClassIn);
  head.u32(zones_.table().ttl_seconds);
  const std::size_t address = address_size(set.type());
  head.u16(address);
  std::size_t room = this->room();
  std::size_t row = first;
  for (std::size_t left = set.served(); left > 0; row = row + 1 < set.rows() ? row + 1 : 0) {
    if (!set.is_served(row)) continue;
    --left;
    RecordTarget to = address == 0 ? set.target(row) : RecordTarget{};
    if (!alias_apex_.empty()) {
      if (!fits_alias(to)) continue;
      to.shared.remove_suffix(zone_apex_.size());
    }
    const std::size_t size = address + to.data_size() + alias_apex_.size();
    if (fixed.size() + size > room) {
      flags_ |= flag::kTruncated;
      answer_.truncated = true;
      return false;
    }
    room -= fixed.size() + size;
    ++counts_.answers;
    if (address != 0) {
      writer_.raw(fixed.data(), fixed.size());
      const char* const octets = set.payload(row).data();
      if (address == 4) {
        writer_.raw(octets, 4);  // no call: the compiler knows the size
      } else {
        writer_.raw(octets, 16);
      }
      continue;
    }
    write16(fixed.data() + fixed.size() - 2, size);
    writer_.raw(fixed.data(), fixed.size());
    for (const std::string_view part : {to.service, to.own, to.shared, alias_apex_}) {
      if (!part.empty()) writer_.raw(part.data(), part.size());
    }
  }
  return true;
}

// Additional records are a courtesy (RFC 2181 §9): they go all or not at all, without TC.
void Responder::write_targets(const RecordSet& set) noexcept {
  const MessageWriter before = writer_;
  bool fits = true;
  RecordTarget last;
  set.each_served([&](std::size_t row) {
    const RecordTarget target = set.target(row);
    // The ports of one target follow each other.
    if (!fits || target.same_name(last) || writer_.size() - before.size() > kMaxAdditional) return;
    last = target;
    fits = !fits_alias(target) || write_addresses(target);
  });
  if (fits) return;
  writer_ = before;
  counts_.additional = 0;
}

// False if there is no room for all of them.
bool Responder::write_addresses(const RecordTarget& target) noexcept {
  for (std::string_view v4 = target.v4; !v4.empty(); v4.remove_prefix(4)) {
    if (!write_address(target, type::kA, v4.substr(0, 4))) return false;
  }
  for (std::string_view v6 = target.v6; !v6.empty(); v6.remove_prefix(16)) {
    if (!write_address(target, type::kAaaa, v6.substr(0, 16))) return false;
  }
  if (!target.v4.empty() || !target.v6.empty()) return true;
  const std::byte* const node = find_target(zones_, target);
  if (node == nullptr) return true;
  bool fits = true;
  for (const std::uint16_t of : {type::kA, type::kAaaa}) {
    const auto addresses = NodeView{node}.served(of);
    if (!addresses) continue;
    addresses->each_served([&](std::size_t row) {
      fits = fits && write_address(target, of, addresses->payload(row));
    });
  }
  return fits;
}

// The owner ends with a pointer to where the question has the same.
bool Responder::write_address(const RecordTarget& target, std::uint16_t of,
                              std::string_view address) noexcept {
  const bool root = target.shared.size() == 1;  // costs less than a pointer
  const std::size_t size = target.own.size() + (root ? 1 : 2) + kFixedSize - 2 + address.size();
  if (size > room()) return false;
  writer_.raw(target.own.data(), target.own.size());
  if (root) {
    writer_.u8(0);
  } else {
    writer_.u16(0xC000 | (kHeaderSize + query_.name_size - target.shared.size() +
                          zone_apex_.size() - alias_apex_.size()));
  }
  writer_.u16(of);
  writer_.u16(kClassIn);
  writer_.u32(zones_.table().ttl_seconds);
  writer_.u16(address.size());
  writer_.raw(address.data(), address.size());
  ++counts_.additional;
  return true;
}

// Follows CNAMEs through our zones (RFC 1034 §4.3.2). One that leads out of them is all there is
// to say: whoever wants its addresses asks for them.
Answer Responder::chase(Place place) noexcept {
  flags_ |= flag::kAuthoritative;
  std::size_t owner = kHeaderSize;
  for (int step = 0; step < kMaxChain; ++step) {
    const RecordSet cname = *cname_of(place.node);
    if (!write_set(cname, 0, owner)) return finish(rcode::kNoError);
    const Rdata target = cname.data(0);
    const std::size_t size = target.size;
    owner = writer_.size() - size;
    place = place_of(target);
    if (place.zone == Answer::kNoZone) return finish(rcode::kNoError);
    if (withheld(place)) break;
    if (place.node == nullptr) return negative(place, owner, size);
    if (const auto set = NodeView{place.node}.served(query_.qtype)) {
      write_set(*set, set->row_of(options_.rotation % set->served()), owner);
      return finish(rcode::kNoError);
    }
    if (!cname_of(place.node)) return negative(place, owner, size);
  }
  writer_ = MessageWriter{out_, query_.question_end};
  counts_ = {};
  return finish(rcode::kServFail);
}

void Responder::write_soa(const std::string& record, std::size_t owner) noexcept {
  writer_.u16(0xC000 | owner);
  writer_.raw(record.data(), record.size() - kSoaSerialFromEnd);
  writer_.u32(zones_.serial());
  writer_.raw(record.data() + record.size() - (kSoaSerialFromEnd - 4), kSoaSerialFromEnd - 4);
}

bool Responder::withheld(const Place& place) const noexcept {
  return !options_.vips_served && zones_.table().zones[place.zone].vips;
}

Answer Responder::soa(const Zone& zone) noexcept {
  flags_ |= flag::kAuthoritative;
  write_soa(zone.soa, kHeaderSize);
  counts_.answers = 1;
  return finish(rcode::kNoError);
}

// The name stands at `name_at` of the message: the question, or what a CNAME led to.
Answer Responder::negative(const Place& place, std::size_t name_at,
                           std::size_t name_size) noexcept {
  const Zone& zone = zones_.table().zones[place.zone];
  if (zone.partial) return finish(rcode::kNoError);
  const bool exists = place.node != nullptr || place.apex_size == name_size;
  if (!exists && !zones_.complete() && !zone.fixed) {
    // What is missing may only not have arrived yet. Saying NXDOMAIN would be believed.
    return finish(rcode::kServFail, ede::kNotReady);
  }
  // Of a name that is there, a missing type is told all the same: musl asks for A and AAAA, and
  // takes one SERVFAIL for both.
  flags_ |= flag::kAuthoritative;
  answer_.no_data = exists;
  // Its owner is the zone's apex, which is the end of the name.
  if (zone.negative_soa.size() + 2 <= room()) {
    write_soa(zone.negative_soa, name_at + name_size - place.apex_size);
    counts_.authority = 1;
  }
  return finish(exists ? rcode::kNoError : rcode::kNxDomain);
}

Answer Responder::finish(std::uint16_t code, std::uint16_t extended_error) noexcept {
  if (query_.edns) write_opt(writer_, query_, code, extended_error, opt_);
  write_header(out_, query_, flags_, code, counts_, true, query_.edns);
  answer_.rcode = code;
  answer_.size = writer_.size();
  return answer_;
}

}  // namespace muster::dns
