#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "base/byte_reader.hpp"
#include "cluster/core/record_fields.hpp"
#include "cluster/core/records.hpp"

namespace muster::cluster {

using Bytes = std::span<const std::byte>;

/// Reads the fields of a record in one pass, so the IDs of successive calls must ascend. It skips
/// the unknown fields of newer releases, and stops at the first error.
class FieldReader {
 public:
  /// `record` supplies the members that come from the key, and the defaults of absent fields.
  template <class Record>
  static Result<Record, DecodeError> decode(Bytes bytes, Record record = {}) {
    if (bytes.size() > kMaxRecordBytes) return DecodeError::too_long;
    if (bytes.empty()) return DecodeError::truncated;
    if (bytes[0] != std::byte{kRecordVersion}) return DecodeError::unsupported_version;
    FieldReader reader{bytes.subspan(1)};
    fields(reader, record);
    if (!reader.finish()) return reader.error_;
    return record;
  }

  void text(std::uint64_t id, std::string& value);
  /// The writer truncates a text that is too long, instead of failing.
  void truncated_text(std::uint64_t id, std::string& value) { text(id, value); }
  /// Every number takes eight bytes.
  template <std::integral Integer>
  void number(std::uint64_t id, Integer& value, Emit = Emit::unless_zero,
              std::uint64_t max = kMaxEncoded<Integer>) {
    if (seek(id)) value = static_cast<Integer>(read_number(max));
  }
  template <class Integer>
  void number(std::uint64_t id, std::optional<Integer>& value) {
    if (seek(id)) value = static_cast<Integer>(read_number(kMaxEncoded<Integer>));
  }
  /// A byte that is written only for true. It must be 0 or 1.
  void flag(std::uint64_t id, bool& value, Validate when = Validate::first) {
    if (seek(id)) value = read_flag(when);
  }
  /// The same for a member that defaults to true.
  void inverted_flag(std::uint64_t id, bool& value, Validate when = Validate::first) {
    if (seek(id)) value = !read_flag(when);
  }
  /// A byte that is always written. Any value but 0 is true.
  void boolean(std::uint64_t id, bool& value) {
    if (seek(id)) value = read_byte() != 0;
  }
  /// A value above `last` is an error.
  template <class Enum>
  void closed_enum(std::uint64_t id, Enum& value, Enum last) {
    if (!seek(id)) return;
    value = static_cast<Enum>(read_byte());
    check(value <= last);
  }
  /// For an enum that later releases may extend: a value above `last` reads as zero.
  template <class Enum>
  void open_enum(std::uint64_t id, Enum& value, Enum last, Emit = Emit::unless_zero) {
    if (!seek(id)) return;
    value = static_cast<Enum>(read_byte());
    if (value > last) value = Enum{};
  }

  // In these three methods, T is Port, IpAddress or Endpoint.
  template <class T>
  void required(std::uint64_t id, T& value) {
    std::optional<T> found;
    optional(id, found);
    if (found) {
      value = *found;
    } else {
      has_missing_field_ = true;
    }
  }
  template <class T>
  void optional(std::uint64_t id, std::optional<T>& value, std::size_t exact_bytes = 0) {
    if (seek(id) && check(exact_bytes == 0 || value_.size() == exact_bytes)) parse(value_, value);
  }
  template <class T>
  void list(std::uint64_t id, std::vector<T>& values, std::size_t max_size) {
    while (seek_repeated(id)) append(value_, values, max_size);
  }
  /// One field that holds all ports.
  void packed_ports(std::uint64_t id, std::vector<Port>& ports, std::size_t max_size,
                    Validate when = Validate::first);
  /// Exactly one of the two fields must be present.
  void vip_host(std::uint64_t address_id, std::uint64_t name_id,
                std::variant<IpAddress, VipName>& host);

  /// A list whose items have their own fields(). If `split_at` is set, the items from that index on
  /// use the next ID.
  template <class T>
  void nested_list(std::uint64_t id, std::vector<T>& items, std::size_t max_size, T (*make_blank)(),
                   std::size_t split_at = 0) {
    while (seek_repeated(id) || (split_at != 0 && seek_repeated(id + 1))) {
      if (!check(items.size() < max_size, DecodeError::too_long)) return;
      FieldReader nested{value_};
      T item = make_blank();
      fields(nested, item);
      if (finish_nested(nested)) items.push_back(std::move(item));
    }
  }
  void labels(std::uint64_t id, Labels& all);
  void labels(std::uint64_t id, Shared<Labels>& all);

 private:
  explicit FieldReader(Bytes bytes) : in_{bytes} {}

  /// Returns true, and consumes the field, if the next known field has this ID.
  bool seek(std::uint64_t id);
  bool seek_repeated(std::uint64_t id);
  /// Loads the next field. Returns false at the end or after an error.
  bool advance();
  /// Skips the remaining fields, and returns true if the record is valid.
  bool finish();
  bool finish_nested(FieldReader& nested);
  /// Keeps the first error, and returns true if there has been none.
  bool check(bool is_valid, DecodeError error = DecodeError::bad_value);

  std::uint8_t read_byte();
  bool read_flag(Validate when);
  std::uint64_t read_number(std::uint64_t max);
  void parse(Bytes bytes, std::optional<Port>& port);
  void parse(Bytes bytes, std::optional<IpAddress>& address);
  void parse(Bytes bytes, std::optional<Endpoint>& endpoint);
  template <class T>
  void append(Bytes bytes, std::vector<T>& values, std::size_t max_size) {
    std::optional<T> value;
    parse(bytes, value);
    if (value && check(values.size() < max_size, DecodeError::too_long)) values.push_back(*value);
  }

  ByteReader in_;
  // The field that advance() loaded last.
  std::uint64_t id_ = 0;
  Bytes value_;
  bool is_consumed_ = true;
  bool may_repeat_ = false;

  bool has_failed_ = false;
  DecodeError error_ = DecodeError::bad_value;  // only if has_failed_
  // finish() reports these two if there is no other error.
  bool has_missing_field_ = false;
  bool has_bad_value_ = false;
};

}  // namespace muster::cluster
