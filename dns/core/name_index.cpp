#include "dns/core/name_index.hpp"

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <iterator>
#include <utility>

namespace muster::dns {
namespace {

/// Returns the lines of a text that ends with a newline. Several times faster than split().
std::vector<std::string_view> names_in_block(std::string_view text) {
  std::vector<std::string_view> names;
  while (!text.empty()) {
    names.push_back(text.substr(0, text.find('\n')));
    text.remove_prefix(names.back().size() + 1);
  }
  return names;
}

/// Removes the names before `end` from the sorted `names`, and returns them. Null takes all.
std::span<const std::string> take_names_before(std::span<const std::string>& names,
                                               const std::string* end) {
  std::size_t count = 0;
  while (count < names.size() && (end == nullptr || names[count] < *end)) ++count;
  return std::exchange(names, names.subspan(count)).first(count);
}

}  // namespace

std::vector<std::size_t> NameIndex::filter_bits(std::string_view text) {
  constexpr std::uint32_t kGoldenRatio = 0x9E3779B1;  // Fibonacci hashing
  std::vector<std::size_t> bits;
  bits.reserve(text.size());
  for (std::uint32_t window = 0; text.size() >= sizeof window; text.remove_prefix(1)) {
    std::memcpy(&window, text.data(), sizeof window);
    bits.push_back((window * kGoldenRatio) >> (32 - kHashBits));
  }
  return bits;
}

void NameIndex::append_blocks(std::span<const std::string_view> names, std::vector<Block>& blocks) {
  while (!names.empty()) {
    const std::size_t count = names.size() < 2 * kBlockNames ? names.size() : kBlockNames;
    Block& block = blocks.emplace_back();
    block.first = names.front();
    for (const std::string_view name : names.first(count)) block.names.append(name) += '\n';
    block.names.shrink_to_fit();
    for (const std::size_t bit : filter_bits(block.names)) block.filter[bit] = true;
    names = names.subspan(count);
  }
}

void NameIndex::update(std::vector<std::string> removed, std::vector<std::string> added) {
  if (removed.empty() && added.empty()) return;
  std::ranges::sort(removed);
  std::ranges::sort(added);
  std::span<const std::string> to_remove{removed};
  std::span<const std::string> to_add{added};
  std::vector<Block> previous = std::exchange(blocks_, {});
  if (previous.empty()) previous.emplace_back();
  blocks_.reserve(previous.size());
  for (std::size_t i = 0; i < previous.size(); ++i) {
    const std::string* const end = i + 1 < previous.size() ? &previous[i + 1].first : nullptr;
    const auto removals = take_names_before(to_remove, end);
    const auto additions = take_names_before(to_add, end);
    if (removals.empty() && additions.empty()) {
      blocks_.push_back(std::move(previous[i]));
      continue;
    }
    std::vector<std::string_view> kept;
    std::ranges::set_difference(names_in_block(previous[i].names), removals,
                                std::back_inserter(kept));
    std::vector<std::string_view> merged;
    std::ranges::merge(kept, additions, std::back_inserter(merged));
    append_blocks(merged, blocks_);
  }
}

std::size_t NameIndex::search(std::string_view part,
                              const std::function<bool(std::string_view)>& visit) const {
  const std::vector<std::size_t> bits = filter_bits(part);
  std::size_t compared = 0;
  for (const Block& block : blocks_) {
    const auto is_set = [&block](std::size_t bit) { return block.filter[bit]; };
    if (!std::ranges::all_of(bits, is_set)) continue;
    for (const std::string_view name : names_in_block(block.names)) {
      ++compared;
      if (name.contains(part) && !visit(name)) return compared;
    }
  }
  return compared;
}

}  // namespace muster::dns
