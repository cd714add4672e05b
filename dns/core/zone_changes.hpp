#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "dns/core/record.hpp"

namespace muster::dns {

/// So many more or fewer give a record. Of type 0: so many more or fewer names are right below.
struct ZoneChange {
  static constexpr std::uint16_t kMaxPayload = (1U << 13U) - 1;

  std::uint64_t key = 0;      // name_hash() of the owner
  std::uint32_t name_at = 0;  // in the text of its part; changes of one owner may share it
  std::uint32_t payload_at = 0;
  std::uint32_t order = 0;  // in which it came
  std::int32_t count = 0;
  std::uint32_t agents = 0;
  std::uint8_t name_size = 0;
  std::uint8_t type = 0;
  std::uint16_t payload_size : 13 = 0;
  bool fit : 1 = true;     // those who give it
  bool local : 1 = false;  // the record leads each client to itself
  bool anew : 1 = false;   // which records are served is to be decided anew
};
static_assert(sizeof(ZoneChange) == 32, "a large state sorts millions of them");

/// What is to be worked into the zones. In parts by key, each small enough to stay in a processor's
/// cache while it is put in order.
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
    /// As a row has it: see zone_node.hpp.
    std::string_view payload(const ZoneChange& change) const noexcept {
      return std::string_view{text_}.substr(change.payload_at, change.payload_size);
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

  /// Of a record. `change` has key, count, fit, agents and local. `v4` and `v6`: all addresses of
  /// an SRV record's target, where none but who gives the record gives it any.
  void add(const Record& record, ZoneChange change, std::string_view v4 = {},
           std::string_view v6 = {});
  /// Of a name itself, with the type 0.
  void add(std::string_view name, ZoneChange change);

  /// In order of their keys.
  Parts& parts() noexcept { return parts_; }
  const Parts& parts() const noexcept { return parts_; }
  std::size_t size() const noexcept { return size_; }
  bool empty() const noexcept { return size_ == 0; }
  /// Keeps the memory for the next.
  void clear() noexcept;
  /// Where nothing is in it: gives memory back that only a large state needs.
  void trim();

 private:
  static constexpr unsigned kPartBits = 5;
  Part& part_of(std::uint64_t key) noexcept { return parts_[key >> (64 - kPartBits)]; }

  static_assert(std::size_t{1} << kPartBits == std::tuple_size_v<Parts>);

  Parts parts_;
  std::size_t size_ = 0;
};

}  // namespace muster::dns
