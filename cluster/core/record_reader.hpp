#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/byte_reader.hpp"
#include "base/utf8.hpp"
#include "cluster/core/record_fields.hpp"
#include "cluster/core/records.hpp"

// Helpers for decoding the fields of a record, which may come from a newer release.
namespace muster::cluster {

using Bytes = std::span<const std::byte>;
using Failure = std::optional<DecodeError>;

/// Calls `take(number, bytes)` for each field, and stops at the first error. Field numbers must
/// ascend. `lists` has a bit set for each field that may repeat. Fields above `last_known` are
/// skipped.
template <class Take>
Failure read_fields(Bytes bytes, std::uint64_t last_known, std::uint64_t lists, Take take) {
  ByteReader reader{bytes};
  std::uint64_t last = 0;
  while (reader.remaining() > 0) {
    const std::uint64_t number = reader.varint();
    const std::uint64_t size = reader.varint();
    if (!reader.ok() || size > reader.remaining()) return DecodeError::truncated;
    const Bytes value = reader.take(static_cast<std::size_t>(size));
    if (number < last || number == 0) return DecodeError::bad_order;
    if (number <= last_known) {
      if (number == last && (lists & bit(number)) == 0) return DecodeError::bad_order;
      if (const Failure failure = take(number, value)) return failure;
    }
    last = number;
  }
  return std::nullopt;
}

inline Result<Bytes, DecodeError> open_record(Bytes bytes) {
  if (bytes.size() > kMaxRecordBytes) return DecodeError::too_long;
  if (bytes.empty()) return DecodeError::truncated;
  if (std::to_integer<std::uint8_t>(bytes[0]) != kRecordVersion) {
    return DecodeError::unsupported_version;
  }
  return bytes.subspan(1);
}

inline Failure read_text(Bytes bytes, std::string& text) {
  if (bytes.size() > kMaxTextBytes) return DecodeError::too_long;
  text.assign(reinterpret_cast<const char*>(bytes.data()), bytes.size());
  // Other releases may truncate a name inside a character. The repaired text must not grow, so that
  // it can be encoded again.
  if (!is_utf8(text)) text = cut_text(to_utf8(text), bytes.size());
  return std::nullopt;
}

inline std::optional<std::uint8_t> read_u8(Bytes bytes) {
  if (bytes.size() != 1) return std::nullopt;
  return std::to_integer<std::uint8_t>(bytes[0]);
}

inline std::optional<std::uint64_t> read_u64(Bytes bytes) {
  if (bytes.size() != 8) return std::nullopt;
  return ByteReader{bytes}.u64();
}

inline std::optional<Port> read_port(Bytes bytes) {
  if (bytes.size() != 2) return std::nullopt;
  return Port::from(ByteReader{bytes}.u16());
}

template <class Array>
IpAddress address_from(Bytes bytes) {
  Array raw{};
  for (std::size_t i = 0; i < raw.size(); ++i) {
    raw[i] = std::to_integer<std::uint8_t>(bytes[i]);
  }
  return IpAddress{raw};
}

inline std::optional<IpAddress> read_address(Bytes bytes) {
  if (bytes.size() == 4) return address_from<IpAddress::V4>(bytes);
  if (bytes.size() == 16) return address_from<IpAddress::V6>(bytes);
  return std::nullopt;
}

inline std::optional<Endpoint> read_endpoint(Bytes bytes) {
  if (bytes.size() < 2) return std::nullopt;
  const auto address = read_address(bytes.first(bytes.size() - 2));
  const auto port = read_port(bytes.last(2));
  if (!address || !port) return std::nullopt;
  return Endpoint{*address, *port};
}

/// Stores a parsed value, or returns bad_value if parsing failed.
template <class T, class Target>
Failure store(const std::optional<T>& value, Target& target) {
  if (!value) return DecodeError::bad_value;
  target = *value;
  return std::nullopt;
}

template <class T>
Failure store_next(const std::optional<T>& value, std::vector<T>& list, std::size_t max_size) {
  if (!value) return DecodeError::bad_value;
  if (list.size() == max_size) return DecodeError::too_long;
  list.push_back(*value);
  return std::nullopt;
}

template <class Enum>
Failure store_enum(Bytes bytes, Enum last, Enum& target) {
  const auto value = read_u8(bytes);
  if (!value || *value > static_cast<std::uint8_t>(last)) return DecodeError::bad_value;
  target = static_cast<Enum>(*value);
  return std::nullopt;
}

inline Failure read_label(Bytes bytes, Labels& labels) {
  std::pair<std::string, std::string> label;
  const auto failure =
      read_fields(bytes, label_field::value, 0, [&](std::uint64_t number, Bytes value) {
        return read_text(value, number == label_field::name ? label.first : label.second);
      });
  if (failure) return failure;
  if (labels.size() >= kMaxAppLabels) return DecodeError::too_long;
  labels.insert(std::move(label));
  return std::nullopt;
}

/// Like store_enum(), for an enum that later releases may extend: an unknown value reads as the
/// default.
template <class Enum>
Failure read_choice(Bytes bytes, Enum last, Enum& target) {
  const auto value = read_u8(bytes);
  if (!value) return DecodeError::bad_value;
  target = *value <= static_cast<std::uint8_t>(last) ? static_cast<Enum>(*value) : Enum{};
  return std::nullopt;
}

}  // namespace muster::cluster
