#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <vector>

#include "dns/core/message_writer.hpp"
#include "dns/core/reply.hpp"

namespace muster::dns {

/// An upstream's reply as it can go to clients: whole records only, OPT behind all others, and in
/// OPT nothing that was said to us alone: a cookie (RFC 7873), how long a connection may idle
/// (RFC 7828), padding (RFC 7830). Nothing: it is so already. Records behind OPT go, as what they
/// point at would move; they are additional ones, which are a courtesy.
std::optional<std::vector<std::byte>> for_clients(std::span<const std::byte> reply,
                                                  const ReplyShape& shape);

/// Like for_clients(), and also gives the reply the question of `query`, and an OPT record if and
/// only if `query` has one. Returns nothing if the reply needs no change.
std::optional<std::vector<std::byte>> normalize_reply(std::span<const std::byte> reply,
                                                      const ReplyShape& shape,
                                                      std::span<const std::byte> query,
                                                      std::size_t question_end);

struct CutReply {
  std::size_t size = 0;     // octets written
  std::size_t answers = 0;  // the first so many of the reply's records are left
};
/// Writes a reply with TC, in at most `limit` octets: the answers that fit, for clients without TCP
/// (old musl), and OPT without its options. There must be room for the question and OPT.
CutReply cut_reply(std::span<const std::byte> reply, const ReplyShape& shape, std::size_t limit,
                   std::byte* out) noexcept;

/// What say_to_client() adds at most.
std::size_t room_for(const OptContent&) noexcept;

/// Adds what OPT is to say to this client to a reply of `size` octets, the last `opt_size` of which
/// are its OPT record; one without OPT gets it. Returns the new size.
std::size_t say_to_client(const OptContent&, std::byte* reply, std::size_t size,
                          std::size_t opt_size) noexcept;

}  // namespace muster::dns
