#include "dns/core/zone_changes.hpp"

#include <algorithm>
#include <array>
#include <span>
#include <utility>

#include "base/assert.hpp"
#include "dns/core/name.hpp"
#include "dns/core/zone_node.hpp"

namespace muster::dns {
namespace {

std::size_t after_label(std::string_view wire, std::size_t at) {
  return at + static_cast<std::size_t>(static_cast<unsigned char>(wire[at])) + 1;
}

// Returns the length of the part of `target` before the labels that it shares with the end of
// `owner`. They share at least the root.
std::size_t unshared_size(std::string_view target, std::string_view owner) {
  for (std::size_t at = 0;; at = after_label(target, at)) {
    const std::string_view end = target.substr(at);
    if (!owner.ends_with(end)) continue;
    const std::size_t place = owner.size() - end.size();
    std::size_t label = 0;
    while (label < place) label = after_label(owner, label);
    if (label == place) return at;
  }
}

constexpr std::size_t kMaxInlineAddresses = 15;  // per address family, in an SRV payload

/// Builds a payload in a fixed buffer, which avoids a string's capacity check for each piece.
class Payload {
 public:
  Payload(const Record& record, std::string_view v4, std::string_view v6) {
    if (address_size(record.type) != 0) {
      put(record.data);
      return;
    }
    const std::size_t service = service_size(record.type);
    const std::string_view target = record.data.substr(service);
    const std::size_t own = unshared_size(target, record.owner);
    put(own);
    put(target.substr(0, own));
    put(record.owner.size() - (target.size() - own));
    if (service == 0) return;
    if (v4.size() > kMaxInlineAddresses * 4 || v6.size() > kMaxInlineAddresses * 16) v4 = v6 = {};
    put(record.data.substr(0, service));
    put(v6.size() / 16 << 4 | v4.size() / 4);
    put(v4);
    put(v6);
  }
  std::string_view bytes() const noexcept { return {bytes_.data(), size_}; }

 private:
  void put(std::string_view bytes) noexcept {
    size_ += bytes.copy(bytes_.data() + size_, bytes.size());
  }
  void put(std::size_t byte) noexcept { bytes_[size_++] = static_cast<char>(byte); }

  static constexpr std::size_t kCapacity = 2 * Name::kMaxWireSize + kMaxInlineAddresses * 20;
  static_assert(kCapacity <= ZoneChange::kMaxPayload);

  std::size_t size_ = 0;
  std::array<char, kCapacity> bytes_;
};

}  // namespace

void ZoneChanges::add(const Record& record, ZoneChange change, std::string_view v4,
                      std::string_view v6) {
  MUSTER_ASSERT(record.type > 0 && record.type < 0xFF);  // true for all types that muster serves
  change.type = static_cast<std::uint8_t>(record.type);
  add(record.owner, change);
  Part& part = part_of(change.key);
  const Payload payload{record, v4, v6};
  ZoneChange& added = part.all_.back();
  added.payload_at = static_cast<std::uint32_t>(part.text_.size());
  added.payload_size = payload.bytes().size() & ZoneChange::kMaxPayload;
  part.text_ += payload.bytes();
}

void ZoneChanges::add(std::string_view name, ZoneChange change) {
  Part& part = part_of(change.key);
  MUSTER_ASSERT(part.text_.size() < INT32_MAX && name.size() <= Name::kMaxWireSize);
  change.name_at = part.put_name(name, change.key);
  change.order = static_cast<std::uint32_t>(size_++);
  change.name_size = static_cast<std::uint8_t>(name.size());
  part.all_.push_back(change);
}

// Stores an owner name, or reuses a recent copy. The tasks of an app are consecutive and most of
// their records have the same owners, so this saves memory and string comparisons.
std::uint32_t ZoneChanges::Part::put_name(std::string_view name, std::uint64_t key) {
  constexpr std::size_t kLookBack = 4;  // enough, as a task's records spread over all parts
  for (const ZoneChange& before : std::span{all_}.last(std::min(kLookBack, all_.size()))) {
    if (before.key == key && owner(before) == name) return before.name_at;
  }
  text_ += name;
  return static_cast<std::uint32_t>(text_.size() - name.size());
}

void ZoneChanges::trim() {
  constexpr std::size_t kTypicalBytes = std::size_t{32} * 1024;  // a few hundred changes per part
  for (Part& part : parts_) {
    // Assigning an empty string would keep the buffer, so the part is moved out.
    if (part.allocated_bytes() > kTypicalBytes) std::exchange(part, {});
  }
}

void ZoneChanges::clear() noexcept {
  size_ = 0;
  for (Part& part : parts_) {
    part.all_.clear();
    part.text_.clear();
  }
}

}  // namespace muster::dns
