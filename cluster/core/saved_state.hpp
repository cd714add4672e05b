#pragma once

#include <cstddef>
#include <span>
#include <vector>

#include "base/byte_reader.hpp"
#include "base/result.hpp"
#include "cluster/core/records.hpp"

namespace muster::cluster {

/// Decodes what SaveJob wrote a slice at a time, because decoded records take twice the memory.
class StateReader {
 public:
  /// Validates the checksum and the framing. `bytes` must outlive the reader. Errors: truncated,
  /// trailing_bytes, bad_kind, bad_checksum, too_long, unsupported_version.
  static Result<StateReader, DecodeError> open(std::span<const std::byte> bytes);

  /// Decodes up to `records` further records, and skips those that are invalid.
  std::vector<RecordWrite> next(std::size_t records);
  /// Returns the number of records that next() has not read yet.
  std::size_t remaining() const noexcept { return remaining_; }
  /// Returns true if the cluster state was complete when it was saved.
  bool complete() const noexcept { return complete_; }
  /// Returns the number of records skipped so far.
  std::size_t unreadable() const noexcept { return unreadable_; }

 private:
  StateReader(ByteReader records, std::size_t count, bool complete)
      : records_{records}, remaining_{count}, complete_{complete} {}

  ByteReader records_;
  std::size_t remaining_;
  bool complete_;
  std::size_t unreadable_ = 0;
};

/// The same form for a few records that are kept beside it.
std::vector<std::byte> write_state(std::span<const RecordWrite> writes);

}  // namespace muster::cluster
