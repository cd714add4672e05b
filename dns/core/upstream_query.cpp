#include "dns/core/upstream_query.hpp"

#include <algorithm>

#include "dns/core/octets.hpp"
#include "dns/core/types.hpp"

namespace muster::dns {
namespace {

constexpr std::size_t kFlagsFromEnd = 4;  // the position of OPT's flags, which hold the DO bit

}  // namespace

void make_upstream_query(std::span<const std::byte> message, const Query& query,
                         std::vector<std::byte>& out) {
  out.assign(message.begin(), message.begin() + query.question_end);
  // Use lowercase: some servers echo the name in lowercase, and the reply must match byte for byte.
  const auto name = std::as_bytes(std::span{query.wire()});
  std::copy(name.begin(), name.end(), out.begin() + kHeaderSize);
  write16(&out[0], 0);
  write16(&out[2],
          query.flags & (flag::kRecursionDesired | flag::kCheckingDisabled | flag::kAuthenticData));
  write16(&out[4], 1);
  write16(&out[6], 0);
  write16(&out[8], 0);
  write16(&out[kAdditionalAt], 0);
  if (query.edns) add_opt(out, query.dnssec_ok);
}

void add_opt(std::vector<std::byte>& query, bool dnssec_ok) {
  write16(&query[kAdditionalAt], 1);
  const std::size_t at = query.size();
  query.resize(at + kOptSize);
  write16(&query[at + 1], type::kOpt);
  write16(&query[at + 3], kDefaultUdpSize);
  write16(&query[at + 7], dnssec_ok ? 0x8000 : 0);
}

bool has_opt(std::span<const std::byte> query) noexcept {
  return at16(query, kAdditionalAt) == 1;
}

bool wants_dnssec(std::span<const std::byte> query) noexcept {
  return has_opt(query) && (at16(query, query.size() - kFlagsFromEnd) & 0x8000) != 0;
}

void remove_opt(std::vector<std::byte>& query) {
  if (!has_opt(query)) return;
  write16(&query[kAdditionalAt], 0);
  query.resize(query.size() - kOptSize);
}

std::vector<std::byte> with_opt(std::span<const std::byte> reply,
                                std::span<const std::byte> query) {
  std::vector<std::byte> out{reply.begin(), reply.end()};
  if (reply.size() + kOptSize > kMaxMessageSize) return out;
  write16(&out[kAdditionalAt], at16(reply, kAdditionalAt) + std::size_t{1});
  const auto opt = query.last(kOptSize);
  out.insert(out.end(), opt.begin(), opt.end());
  return out;
}

}  // namespace muster::dns
