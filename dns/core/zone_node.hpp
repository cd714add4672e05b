#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <optional>
#include <string_view>

#include "dns/core/name.hpp"
#include "dns/core/types.hpp"

/// A name and its records as they lie in memory, and in the file of names: one run of octets
/// without pointers, in the machine's own byte order.
///
///     node     NodeHead, the name, a set for each type of record, in rising order
///     set      SetHead, rows of one size, in rising order of their payload
///     row      who gives it (a word, and with SetHead::wide two more: see Givers), payload, zeros
///     payload  of A and AAAA the address. Others point at a name, which mostly ends as its owner's
///              does: n, n octets, where in the owner the rest stands. Then of SRV the other data,
///              how many IPv6 and IPv4 addresses of the target follow (four bits each), and those.
///              There are none where others than who gives the record give the target addresses.
namespace muster::dns {

struct NodeHead {
  std::uint32_t children;  // names right below it
  std::uint8_t zone;
  std::uint8_t name_size;
  std::uint8_t sets;
  std::uint8_t large;  // has more records of a type than a reply takes
};

struct SetHead {
  std::uint32_t rows;
  std::uint32_t served;  // of these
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

/// Who gives a record. In a narrow row all that do are fit, and their agents are nobody's matter.
struct Givers {
  static constexpr std::uint32_t kHidden = 1U << 31;  // of the first word: not served now
  static constexpr std::uint32_t kLocal = 1U << 30;   // leads each client to itself
  static constexpr std::uint32_t kCount = kLocal - 1;
  static constexpr std::size_t kNarrow = sizeof(std::uint32_t);
  static constexpr std::size_t kWide = 3 * sizeof(std::uint32_t);

  std::uint32_t count = 0;
  std::uint32_t fit = 0;  // of these
  /// In a PTR record, a sum over all of a hash of their agent. In other records, the number that
  /// are last resorts.
  std::uint32_t agents = 0;
  bool local = false;
};

/// RDATA, uncompressed.
struct Rdata {
  std::array<char, 6 + Name::kMaxWireSize> octets;  // what is beyond the size was never written
  std::size_t size = 0;

  void put(std::string_view more) noexcept {
    more.copy(octets.data() + size, more.size());
    size += more.size();
  }
  operator std::string_view() const noexcept { return {octets.data(), size}; }
};

constexpr std::size_t address_size(std::uint16_t of) noexcept {
  return of == type::kA ? 4 : of == type::kAaaa ? 16 : 0;
}
constexpr std::size_t service_size(std::uint16_t of) noexcept {
  return of == type::kSrv ? 6 : 0;
}

/// The name that a record points at: `own`, and then `shared`, the end of its owner's name.
struct RecordTarget {
  std::string_view own;
  std::string_view shared;
  std::string_view service;  // of SRV: priority, weight and port
  std::string_view v4;       // addresses, one after another
  std::string_view v6;

  /// `payload` begins with its name.
  static RecordTarget read(std::uint16_t of, const char* payload, std::string_view owner) noexcept {
    const auto octet = [&](std::size_t at) -> std::size_t {
      return static_cast<unsigned char>(payload[at]);
    };
    const std::size_t own = octet(0);
    RecordTarget out{{payload + 1, own}, owner.substr(octet(1 + own)), {}, {}, {}};
    if (of != type::kSrv) return out;
    const std::size_t at = 2 + own + service_size(of);
    out.service = {payload + 2 + own, service_size(of)};
    out.v4 = {payload + at + 1, (octet(at) & 15) * 4};
    out.v6 = {payload + at + 1 + out.v4.size(), (octet(at) >> 4) * 16};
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

/// The records of one type at a name. A row is a record; not every one is served.
class RecordSet {
 public:
  RecordSet(std::string_view owner, const std::byte* at) noexcept
      : owner_{owner}, head_{read_as<SetHead>(at)}, rows_{at + sizeof(SetHead)} {}

  std::uint16_t type() const noexcept { return head_.type; }
  std::size_t served() const noexcept { return head_.served; }
  std::size_t rows() const noexcept { return head_.rows; }
  const std::byte* end() const noexcept { return at(rows()); }

  bool is_served(std::size_t row) const noexcept {
    return (read_as<std::uint32_t>(at(row)) & Givers::kHidden) == 0;
  }
  /// Of the record that is served at `index`, which is below served().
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

  Givers givers(std::size_t row) const noexcept {
    const auto first = read_as<std::uint32_t>(at(row));
    Givers out{.count = first & Givers::kCount,
               .fit = first & Givers::kCount,
               .agents = 0,
               .local = (first & Givers::kLocal) != 0};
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
  /// Of a type that has one.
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
           (head_.wide != 0 ? Givers::kWide : Givers::kNarrow);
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
  /// Also those of which nothing is served.
  template <class Visit>
  void each_set(Visit visit) const {
    const std::byte* at = at_ + sizeof(NodeHead) + head_.name_size;
    for (unsigned i = 0; i < head_.sets; ++i) {
      const RecordSet set{name(), at};
      visit(set);
      at = set.end();
    }
  }
  /// What is served of a type; for ANY of the first that is there.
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
