#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "dns/core/record.hpp"

namespace muster::dns {

/// Adds `count`, which may be negative, to the number of sources of a record. If `type` is 0, it
/// adds `count` to the number of the name's children instead.
struct ZoneChange {
  static constexpr std::uint16_t kMaxPayload = (1U << 13U) - 1;

  std::uint64_t key = 0;      // name_hash() of the owner
  std::uint32_t name_at = 0;  // an offset into the part's text; changes may share it
  std::uint32_t payload_at = 0;
  std::uint32_t order = 0;  // the arrival order
  std::int32_t count = 0;
  std::uint32_t agents = 0;
  std::uint8_t name_size = 0;
  std::uint8_t type = 0;
  std::uint16_t payload_size : 13 = 0;
  bool fit : 1 = true;        // the sources are healthy
  bool local : 1 = false;     // the record directs each client to its own host
  bool reselect : 1 = false;  // select the served records again
};
static_assert(sizeof(ZoneChange) == 32, "a large state sorts millions of them");

/// Pending changes to the zones. They are partitioned by key, so that each part fits in the CPU
/// cache while it is sorted.
class ZoneChanges {
 public:
  class Part {
   public:
    std::string_view owner(const ZoneChange& change) const noexcept {
      return std::string_view{text_}.substr(change.name_at, change.name_size);
    }
    bool same_owner(const ZoneChange& a, const ZoneChange& b) const noexcept {
      return a.key == b.key && (a.name_at == b.name_at || owner(a) == owner(b));
    }
    /// Returns the payload in the format of zone_node.hpp.
    std::string_view payload(const ZoneChange& change) const noexcept {
      return std::string_view{text_}.substr(change.payload_at, change.payload_size);
    }
    std::size_t allocated_bytes() const noexcept {
      return all_.capacity() * sizeof(ZoneChange) + text_.capacity();
    }
    std::vector<ZoneChange>& all() noexcept { return all_; }
    const std::vector<ZoneChange>& all() const noexcept { return all_; }

   private:
    friend class ZoneChanges;
    std::uint32_t put_name(std::string_view name, std::uint64_t key);

    std::vector<ZoneChange> all_;
    std::string text_;
  };

  using Parts = std::array<Part, 32>;

  /// Adds a change to a record. The caller sets the key, count, fit, agents and local of `change`.
  /// `v4` and `v6` are all addresses of an SRV record's target, if only the record's source defines
  /// them.
  void add(const Record& record, ZoneChange change, std::string_view v4 = {},
           std::string_view v6 = {});
  /// Adds a change of type 0, which concerns the name itself.
  void add(std::string_view name, ZoneChange change);

  /// The parts are in key order.
  Parts& parts() noexcept { return parts_; }
  const Parts& parts() const noexcept { return parts_; }
  std::size_t size() const noexcept { return size_; }
  bool empty() const noexcept { return size_ == 0; }
  /// Keeps the allocated memory.
  void clear() noexcept;
  /// Frees the memory that only a large state needs. Call it only when empty.
  void trim();

 private:
  static constexpr unsigned kPartBits = 5;
  Part& part_of(std::uint64_t key) noexcept { return parts_[key >> (64 - kPartBits)]; }

  static_assert(std::size_t{1} << kPartBits == std::tuple_size_v<Parts>);

  Parts parts_;
  std::size_t size_ = 0;
};

}  // namespace muster::dns
