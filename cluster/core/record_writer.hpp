#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <variant>
#include <vector>

#include "base/byte_writer.hpp"
#include "base/utf8.hpp"
#include "cluster/core/record_fields.hpp"
#include "cluster/core/records.hpp"

namespace muster::cluster {

/// Writes each field as ID, length and bytes, so that a reader can skip unknown fields. It omits
/// empty values. FieldReader has the same methods, and describes them.
class FieldWriter {
 public:
  template <class Record>
  static Result<std::vector<std::byte>, DecodeError> encode(const Record& record) {
    FieldWriter writer;
    writer.out_.reserve(kTypicalBytes);
    writer.out_.u8(kRecordVersion);
    fields(writer, record);
    if (writer.failure_) return *writer.failure_;
    const auto bytes = writer.out_.bytes();
    if (bytes.size() > kMaxRecordBytes) return DecodeError::too_long;
    return std::vector(bytes.begin(), bytes.end());  // drops the spare capacity
  }

  void text(std::uint64_t id, std::string_view value) {
    if (value.empty()) return;
    limit(value.size(), kMaxTextBytes);
    begin(id, value.size()).raw(std::as_bytes(std::span{value}));
  }
  void truncated_text(std::uint64_t id, std::string_view value) {
    text(id, cut_text(value, kMaxTextBytes));
  }
  void number(std::uint64_t id, std::integral auto value, Emit emit = Emit::unless_zero,
              std::uint64_t /*max*/ = 0) {
    if (emits(emit, value == 0)) begin(id, 8).u64(static_cast<std::uint64_t>(value));
  }
  template <class Integer>
  void number(std::uint64_t id, const std::optional<Integer>& value) {
    if (value) number(id, *value, Emit::always);
  }
  void flag(std::uint64_t id, bool value, Validate = Validate::first) {
    if (value) boolean(id, true);
  }
  void inverted_flag(std::uint64_t id, bool value, Validate = Validate::first) { flag(id, !value); }
  void boolean(std::uint64_t id, bool value) { begin(id, 1).u8(value ? 1 : 0); }
  template <class Enum>
  void closed_enum(std::uint64_t id, Enum value, Enum last) {
    open_enum(id, value, last);
  }
  template <class Enum>
  void open_enum(std::uint64_t id, Enum value, Enum /*last*/, Emit emit = Emit::unless_zero) {
    if (emits(emit, value == Enum{})) begin(id, 1).u8(static_cast<std::uint8_t>(value));
  }

  void required(std::uint64_t id, Port value) { begin(id, 2).u16(value.number()); }
  void required(std::uint64_t id, const IpAddress& value) {
    const auto octets = std::as_bytes(value.octets());
    begin(id, octets.size()).raw(octets);
  }
  void required(std::uint64_t id, const Endpoint& value) {
    const auto octets = std::as_bytes(value.address.octets());
    begin(id, octets.size() + 2).raw(octets);
    out_.u16(value.port.number());
  }
  void optional(std::uint64_t id, const auto& value, std::size_t /*exact_bytes*/ = 0) {
    if (value) required(id, *value);
  }
  void list(std::uint64_t id, const auto& values, std::size_t max_size) {
    limit(values.size(), max_size);
    for (const auto& value : values) required(id, value);
  }
  void packed_ports(std::uint64_t id, const std::vector<Port>& ports, std::size_t max_size,
                    Validate = Validate::first) {
    if (ports.empty()) return;
    limit(ports.size(), max_size);
    begin(id, 2 * ports.size());
    for (const Port port : ports) out_.u16(port.number());
  }
  void vip_host(std::uint64_t address_id, std::uint64_t name_id,
                const std::variant<IpAddress, VipName>& host) {
    if (const auto* name = std::get_if<VipName>(&host)) {
      if (!valid_id(name->str())) failure_ = DecodeError::bad_value;
      text(name_id, name->str());
    } else {
      required(address_id, std::get<IpAddress>(host));
    }
  }

  template <class T>
  void nested_list(std::uint64_t id, const std::vector<T>& items, std::size_t max_size,
                   T (* /*make_blank*/)(), std::size_t split_at = 0) {
    limit(items.size(), max_size);
    for (std::size_t i = 0; i < items.size(); ++i) {
      nested(split_at == 0 || i < split_at ? id : id + 1, [&] { fields(*this, items[i]); });
    }
  }
  void labels(std::uint64_t id, const Labels& all) {
    for (const auto& label : all) nested(id, [&] { label_fields(*this, label); });
  }
  void labels(std::uint64_t id, const Shared<Labels>& all) { labels(id, *all); }

 private:
  static constexpr std::size_t kTypicalBytes = 128;  // enough for most records

  static bool emits(Emit emit, bool is_zero) {
    return emit == Emit::always || (emit == Emit::unless_zero && !is_zero);
  }
  ByteWriter& begin(std::uint64_t id, std::size_t size) {
    out_.varint(id);
    out_.varint(size);
    return out_;
  }
  void limit(std::size_t size, std::size_t max_size) {
    if (size > max_size) failure_ = DecodeError::too_long;
  }
  /// Writes one field that contains the fields written by `write`.
  void nested(std::uint64_t id, auto write) {
    out_.varint(id);
    const std::size_t from = out_.size();
    write();
    out_.count_from(from);
  }

  ByteWriter out_;
  std::optional<DecodeError> failure_;
};

}  // namespace muster::cluster
