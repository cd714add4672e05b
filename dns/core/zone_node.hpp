#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <optional>
#include <string_view>

#include "dns/core/name.hpp"
#include "dns/core/types.hpp"

/// A node is a DNS name with its records, stored without pointers and in host byte order, both in
/// memory and in the zone cache file.
///
/// - A node is a NodeHead, the name, and one set per record type in ascending order.
/// - A set is a SetHead and equally sized rows, sorted by payload.
/// - A row is its RecordSources (one 32-bit word, or three if SetHead::wide), the payload and zero
///   padding.
/// - The payload of A and AAAA is the address. Other types refer to a name that usually shares a
///   suffix with the owner: a length n, n bytes, and the offset of that suffix in the owner. SRV
///   adds priority, weight and port, the numbers of IPv6 and IPv4 addresses of the target (four
///   bits each), and the IPv4 and IPv6 addresses. It omits the addresses if other sources also
///   define addresses for the target.
namespace muster::dns {

struct NodeHead {
  std::uint32_t children;  // the number of names directly below this one
  std::uint8_t zone;
  std::uint8_t name_size;
  std::uint8_t sets;
  std::uint8_t large;  // 1 if an RRset is too large for a reply
};

struct SetHead {
  std::uint32_t rows;
  std::uint32_t served;  // the number of rows that are served
  std::uint16_t row_size;
  std::uint8_t type;
  std::uint8_t wide;
};

template <class T>
T read_as(const std::byte* from) noexcept {
  T out;
  std::memcpy(&out, from, sizeof out);
  return out;
}

/// The cluster objects, such as tasks, that define a record. A narrow row stores only their number:
/// all are healthy, and `agents` is 0.
struct RecordSources {
  static constexpr std::uint32_t kHidden = 1U << 31;  // flag in the first word: not served
  static constexpr std::uint32_t kLocal = 1U << 30;   // flag: directs each client to its own host
  static constexpr std::uint32_t kCount = kLocal - 1;
  static constexpr std::size_t kNarrow = sizeof(std::uint32_t);
  static constexpr std::size_t kWide = 3 * sizeof(std::uint32_t);

  std::uint32_t count = 0;
  std::uint32_t fit = 0;  // the number of healthy sources
  /// For a PTR record, the sum of the hashes of the sources' agents. For other records, the number
  /// of sources that are last resorts.
  std::uint32_t agents = 0;
  bool local = false;
};

/// RDATA, uncompressed.
struct Rdata {
  std::array<char, 6 + Name::kMaxWireSize> octets;  // uninitialized beyond `size`
  std::size_t size = 0;

  void put(std::string_view more) noexcept {
    more.copy(octets.data() + size, more.size());
    size += more.size();
  }
  operator std::string_view() const noexcept { return {octets.data(), size}; }
};

constexpr std::size_t address_size(std::uint16_t record_type) noexcept {
  return record_type == type::kA ? 4 : record_type == type::kAaaa ? 16 : 0;
}
constexpr std::size_t service_size(std::uint16_t record_type) noexcept {
  return record_type == type::kSrv ? 6 : 0;
}

/// The name that a record refers to: `own` followed by `shared`, a suffix of the owner's name.
struct RecordTarget {
  std::string_view own;
  std::string_view shared;
  std::string_view service;  // SRV only: priority, weight and port
  std::string_view v4;       // concatenated addresses
  std::string_view v6;

  /// Parses the payload of a record type that refers to a name.
  static RecordTarget read(std::uint16_t record_type, const char* payload,
                           std::string_view owner) noexcept {
    const auto byte = [&](std::size_t at) -> std::size_t {
      return static_cast<unsigned char>(payload[at]);
    };
    const std::size_t own = byte(0);
    RecordTarget out{{payload + 1, own}, owner.substr(byte(1 + own)), {}, {}, {}};
    if (record_type != type::kSrv) return out;
    const std::size_t at = 2 + own + service_size(record_type);
    out.service = {payload + 2 + own, service_size(record_type)};
    out.v4 = {payload + at + 1, (byte(at) & 15) * 4};
    out.v6 = {payload + at + 1 + out.v4.size(), (byte(at) >> 4) * 16};
    return out;
  }
  std::size_t payload_size() const noexcept {
    const std::size_t rest = service.empty() ? 0 : service.size() + 1 + v4.size() + v6.size();
    return 2 + own.size() + rest;
  }
  std::size_t data_size() const noexcept { return service.size() + own.size() + shared.size(); }
  bool same_name(const RecordTarget& other) const noexcept {
    return own == other.own && shared.size() == other.shared.size();
  }
};

/// The records of one type at a name, one per row. Some rows may be hidden.
class RecordSet {
 public:
  RecordSet(std::string_view owner, const std::byte* at) noexcept
      : owner_{owner}, head_{read_as<SetHead>(at)}, rows_{at + sizeof(SetHead)} {}

  std::uint16_t type() const noexcept { return head_.type; }
  std::size_t served() const noexcept { return head_.served; }
  std::size_t rows() const noexcept { return head_.rows; }
  const std::byte* end() const noexcept { return at(rows()); }

  bool is_served(std::size_t row) const noexcept {
    return (read_as<std::uint32_t>(at(row)) & RecordSources::kHidden) == 0;
  }
  /// Returns the row of the served record at `index`, which must be below served().
  std::size_t row_of(std::size_t index) const noexcept {
    if (head_.served == head_.rows) return index;
    for (std::size_t row = 0;; ++row) {
      if (is_served(row) && index-- == 0) return row;
    }
  }
  /// Visits the rows that are served.
  template <class Visit>
  void each_served(Visit visit) const {
    for (std::size_t row = 0; row < rows(); ++row) {
      if (is_served(row)) visit(row);
    }
  }

  RecordSources sources(std::size_t row) const noexcept {
    const auto first = read_as<std::uint32_t>(at(row));
    RecordSources out{.count = first & RecordSources::kCount,
                      .fit = first & RecordSources::kCount,
                      .agents = 0,
                      .local = (first & RecordSources::kLocal) != 0};
    if (head_.wide == 0) return out;
    out.fit = read_as<std::uint32_t>(at(row) + sizeof first);
    out.agents = read_as<std::uint32_t>(at(row) + 2 * sizeof first);
    return out;
  }
  std::string_view payload(std::size_t row) const noexcept {
    const char* const from = payload_at(row);
    const std::size_t address = address_size(type());
    if (address != 0) return {from, address};
    return {from, target(row).payload_size()};
  }
  /// Only for record types that refer to a name.
  RecordTarget target(std::size_t row) const noexcept {
    return RecordTarget::read(type(), payload_at(row), owner_);
  }
  Rdata data(std::size_t row) const noexcept {
    Rdata out;
    if (address_size(type()) != 0) {
      out.put(payload(row));
      return out;
    }
    const RecordTarget to = target(row);
    for (const std::string_view part : {to.service, to.own, to.shared}) out.put(part);
    return out;
  }

 private:
  const std::byte* at(std::size_t row) const noexcept { return rows_ + row * head_.row_size; }
  const char* payload_at(std::size_t row) const noexcept {
    return reinterpret_cast<const char*>(at(row)) +
           (head_.wide != 0 ? RecordSources::kWide : RecordSources::kNarrow);
  }

  std::string_view owner_;
  SetHead head_;
  const std::byte* rows_;
};

class NodeView {
 public:
  explicit NodeView(const std::byte* node) noexcept : at_{node}, head_{read_as<NodeHead>(node)} {}

  const std::byte* data() const noexcept { return at_; }
  const NodeHead& head() const noexcept { return head_; }
  std::uint8_t zone() const noexcept { return head_.zone; }
  std::string_view name() const noexcept {
    return {reinterpret_cast<const char*>(at_) + sizeof(NodeHead), head_.name_size};
  }
  /// Also visits sets in which no record is served.
  template <class Visit>
  void each_set(Visit visit) const {
    const std::byte* at = at_ + sizeof(NodeHead) + head_.name_size;
    for (unsigned i = 0; i < head_.sets; ++i) {
      const RecordSet set{name(), at};
      visit(set);
      at = set.end();
    }
  }
  /// Returns the set of the given type if it has served records. ANY selects the first such set.
  std::optional<RecordSet> served(std::uint16_t wanted) const noexcept {
    const std::byte* at = at_ + sizeof(NodeHead) + head_.name_size;
    for (unsigned i = 0; i < head_.sets; ++i) {
      const RecordSet set{name(), at};
      if ((set.type() == wanted || wanted == type::kAny) && set.served() > 0) return set;
      at = set.end();
    }
    return std::nullopt;
  }

 private:
  const std::byte* at_;
  NodeHead head_;
};

}  // namespace muster::dns
