#pragma once

#include <cstddef>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace muster::dns {

/// A sorted set of names with substring search. Names are not empty and contain no newline.
///
/// Each block of adjacent names has a Bloom filter of its four-character substrings, so a search
/// reads only the blocks that may match. A shorter search text reads every block.
class NameIndex {
 public:
  /// Removes names, and then adds names that are not in the set. Rewrites only their blocks.
  void update(std::vector<std::string> removed, std::vector<std::string> added);

  /// Visits the names that contain `part` in ascending order, until `visit` returns false. Returns
  /// the number of names that it has compared.
  std::size_t search(std::string_view part,
                     const std::function<bool(std::string_view)>& visit) const;

 private:
  static constexpr std::size_t kBlockNames = 512;  // a block is split at twice this size
  static constexpr unsigned kHashBits = 14;        // typical names fill about a tenth of the filter

  struct Block {
    std::string first;
    std::string names;  // each is followed by a newline
    std::vector<bool> filter = std::vector<bool>(std::size_t{1} << kHashBits);
  };

  static std::vector<std::size_t> filter_bits(std::string_view text);
  static void append_blocks(std::span<const std::string_view> names, std::vector<Block>& blocks);

  std::vector<Block> blocks_;
};

}  // namespace muster::dns
