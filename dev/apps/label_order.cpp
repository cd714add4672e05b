#include "dev/apps/label_order.hpp"

#include <cstdint>
#include <map>
#include <string_view>

namespace muster::dev {

namespace {

constexpr std::size_t kMaxOrderedLabels = 4;
// The map is a trie that uses five bits of the hash per level.
constexpr unsigned kBitsPerLevel = 5;
constexpr std::uint32_t kLevelMask = (1U << kBitsPerLevel) - 1;
constexpr unsigned kHashBits = 32;

/// Java's String.hashCode(), mixed as by Scala's Hashing.improve(). Exact for ASCII keys.
std::uint32_t key_hash(std::string_view key) {
  std::uint32_t hash = 0;
  for (const char c : key) hash = hash * 31 + static_cast<unsigned char>(c);
  hash += ~(hash << 9);
  hash ^= hash >> 14;
  hash += hash << 4;
  return hash ^ (hash >> 10);
}

/// Appends the labels of one trie node: first its own entries, then those of its children.
void append_node(const std::vector<Label>& labels, unsigned shift, std::vector<Label>& out) {
  if (shift >= kHashBits) {
    out.insert(out.end(), labels.begin(), labels.end());
    return;
  }
  std::map<std::uint32_t, std::vector<Label>> slots;
  for (const Label& label : labels) {
    slots[(key_hash(label.key) >> shift) & kLevelMask].push_back(label);
  }
  for (const auto& [index, slot] : slots) {
    if (slot.size() == 1) out.push_back(slot.front());
  }
  for (const auto& [index, slot] : slots) {
    if (slot.size() > 1) append_node(slot, shift + kBitsPerLevel, out);
  }
}

}  // namespace

std::vector<Label> in_marathon_order(std::vector<Label> labels) {
  if (labels.size() <= kMaxOrderedLabels) return labels;
  std::vector<Label> out;
  append_node(labels, 0, out);
  return out;
}

}  // namespace muster::dev
