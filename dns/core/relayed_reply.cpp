#include "dns/core/relayed_reply.hpp"

#include <algorithm>

#include "base/assert.hpp"
#include "dns/core/octets.hpp"
#include "dns/core/upstream_query.hpp"

namespace muster::dns {
namespace {

constexpr std::size_t kOptLengthAt = 9;  // of RDLENGTH, from where the record starts

// Whether it is for whoever it was sent to, and nobody behind.
bool is_for_us(std::uint16_t code) noexcept {
  return code == option::kCookie || code == option::kKeepalive || code == option::kPadding;
}

// The reply's OPT record without options. Its owner is the root, however that is written.
void write_bare_opt(MessageWriter& to, std::span<const std::byte> reply, const ReplyShape& shape) {
  to.u8(0);
  to.raw(reply.data() + skip_name(reply, shape.opt_at), kOptLengthAt - 1);
  to.u16(0);
}

// Adds the question to an error reply that has only a header. glibc ignores a reply without it.
std::vector<std::byte> with_question(std::span<const std::byte> header,
                                     std::span<const std::byte> question) {
  std::vector<std::byte> out{header.begin(), header.end()};
  write16(&out[4], 1);
  out.insert(out.end(), question.begin(), question.end());
  return out;
}

// `reply` must come from for_clients(), which moves OPT to the end.
void remove_reply_opt(std::vector<std::byte>& reply) {
  const auto shape = walk_reply(reply);
  MUSTER_ASSERT(shape.has_value());
  if (shape->opt_size == 0) return;
  reply.resize(shape->opt_at);
  write16(&reply[kAdditionalAt], at16(reply, kAdditionalAt) - std::size_t{1});
}

}  // namespace

std::optional<std::vector<std::byte>> for_clients(std::span<const std::byte> reply,
                                                  const ReplyShape& shape) {
  std::vector<std::byte> out;
  if (shape.cut) {
    out.resize(reply.size());
    out.resize(cut_reply(reply, shape, reply.size(), out.data()).size);
    return out;
  }
  const std::size_t end = shape.opt_size != 0 ? shape.opt_at + shape.opt_size : shape.end;
  if (end == reply.size() && (shape.opt_size == 0 || shape.opt_size == kOptSize)) {
    return std::nullopt;
  }
  out.resize(end + kOptSize);
  MessageWriter writer{out.data()};
  writer.raw(reply.data(), shape.opt_size != 0 ? shape.opt_at : end);
  if (shape.opt_size != 0) {
    write_bare_opt(writer, reply, shape);
    const std::size_t options = writer.size();
    constexpr std::size_t kHead = 4;  // code and length
    for (std::size_t at = skip_name(reply, shape.opt_at) + kOptSize - 1; end - at >= kHead;) {
      const std::size_t size = kHead + at16(reply, at + 2);
      if (end - at < size) break;  // cannot be read, by clients neither
      if (!is_for_us(at16(reply, at))) writer.raw(reply.data() + at, size);
      at += size;
    }
    write16(out.data() + options - 2, writer.size() - options);
    const std::size_t additional = at16(reply, kAdditionalAt);
    write16(out.data() + kAdditionalAt, additional - shape.behind_opt);
  }
  out.resize(writer.size());
  return out;
}

CutReply cut_reply(std::span<const std::byte> reply, const ReplyShape& shape, std::size_t limit,
                   std::byte* out) noexcept {
  const std::size_t opt = shape.opt_size != 0 ? kOptSize : 0;
  const std::size_t whole = std::min<std::size_t>(shape.answers, shape.ttl_offsets.size());
  std::size_t end = shape.question_end;
  CutReply made;
  for (; made.answers < whole; ++made.answers) {
    const std::size_t length_at = shape.ttl_offsets[made.answers] + std::size_t{4};
    const std::size_t next = length_at + 2 + at16(reply, length_at);
    if (next + opt > limit) break;
    end = next;
  }
  MessageWriter writer{out};
  writer.raw(reply.data(), end);
  if (opt != 0) write_bare_opt(writer, reply, shape);
  out[2] |= std::byte{flag::kTruncated >> 8};
  write16(out + kAnswersAt, made.answers);
  write16(out + kAuthorityAt, 0);
  write16(out + kAdditionalAt, opt != 0 ? 1 : 0);
  made.size = writer.size();
  return made;
}

std::size_t room_for(const OptContent& content) noexcept {
  return content.size() > kOptSize ? content.size() : 0;
}

std::size_t say_to_client(const OptContent& content, std::byte* reply, std::size_t size,
                          std::size_t opt_size) noexcept {
  if (room_for(content) == 0) return size;
  const std::size_t opt_at = size - opt_size;
  MessageWriter writer{reply, size};
  if (opt_size == 0) {
    write16(reply + kAdditionalAt, at16({reply, size}, kAdditionalAt) + std::size_t{1});
    writer.u8(0);
    writer.u16(type::kOpt);
    writer.u16(kDefaultUdpSize);
    writer.u32(0);
    writer.u16(0);
  }
  write_options(writer, content);
  write16(reply + opt_at + kOptLengthAt, writer.size() - opt_at - kOptSize);
  return writer.size();
}

std::optional<std::vector<std::byte>> normalize_reply(std::span<const std::byte> reply,
                                                      const ReplyShape& shape,
                                                      std::span<const std::byte> query,
                                                      std::size_t question_end) {
  std::optional<std::vector<std::byte>> normalized = for_clients(reply, shape);
  if (normalized) reply = *normalized;
  if (reply.size() == kHeaderSize) {
    normalized = with_question(reply, query.subspan(kHeaderSize, question_end - kHeaderSize));
    reply = *normalized;
  }
  if (shape.opt_size == 0 && has_opt(query)) normalized = with_opt(reply, query);
  if (shape.opt_size != 0 && !has_opt(query)) {  // see Forwarder::on_truncated()
    if (!normalized) normalized.emplace(reply.begin(), reply.end());
    remove_reply_opt(*normalized);
  }
  return normalized;
}

}  // namespace muster::dns
