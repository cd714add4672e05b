#include "dns/core/padding.hpp"

#include <cstdint>

#include "dns/core/octets.hpp"
#include "dns/core/types.hpp"

namespace muster::dns {
namespace {

constexpr std::size_t kOptionHeader = 4;  // code and length

}  // namespace

void pad_query(std::vector<std::byte>& query) {
  if (query.size() < kHeaderSize + kOptSize || at16(query, 10) != 1) return;
  const std::size_t length_at = query.size() - 2;
  const std::size_t option = query.size();
  const std::size_t bare = option + kOptionHeader;
  const std::size_t whole = (bare + kPaddedQuery - 1) / kPaddedQuery * kPaddedQuery;
  query.resize(whole);  // zeros, as RFC 7830 §3 has it
  write16(&query[option], option::kPadding);
  write16(&query[option + 2], whole - bare);
  write16(&query[length_at], whole - option);
}

}  // namespace muster::dns
