#pragma once

#include <concepts>
#include <cstdint>
#include <limits>
#include <string_view>
#include <type_traits>

#include "cluster/core/records.hpp"

// Each record lists its fields once, in an overload of `fields(codec, record)`. The codec is a
// FieldWriter or a FieldReader. Field numbers ascend, never change their meaning, and are never
// reused. Records are hashed and signed, so the encoding of a value must not change either.
namespace muster::cluster {

/// Matches `Record` for the reader, and `const Record` for the writer.
template <class T, class Record>
concept MaybeConst = std::same_as<std::remove_const_t<T>, Record>;

/// When the writer emits a field. The reader leaves a member unchanged if its field is absent.
enum class Emit : std::uint8_t { unless_zero, always, never };

/// When the reader checks a limit. This only selects the error for a record with several faults.
enum class Validate : std::uint8_t { first, last };

/// The largest number that the reader accepts by default. A negative number is two's complement.
template <class Integer>
inline constexpr std::uint64_t kMaxEncoded =
    std::numeric_limits<std::make_unsigned_t<Integer>>::max();

/// The fields that are also read without decoding the task.
namespace task_field {
enum : std::uint64_t { name = 1, discovery_name = 2, edge_label = 8 };
}

void label_fields(auto& codec, auto& label) {
  codec.text(1, label.first);
  codec.text(2, label.second);
}

inline bool valid_id(std::string_view id) {
  return !id.empty() && id.size() <= kMaxIdBytes && id.find('\0') == std::string_view::npos;
}

}  // namespace muster::cluster
