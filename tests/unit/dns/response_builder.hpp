#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/byte_writer.hpp"
#include "forwarder_scene.hpp"

namespace muster::dns::testing {

/// A record of an upstream's answer section.
struct AnswerRecord {
  std::string owner;  // in wire format
  std::uint16_t type = type::kA;
  std::string data;
  std::uint32_t ttl = 3600;
};

/// The compression pointer to the question's name.
inline const std::string kQuestionName{"\xC0\x0C"};

inline std::string wire_name(std::string_view text) {
  return std::string{name(text).wire()};
}

/// Returns an A or AAAA record whose address consists of the byte `number`.
inline AnswerRecord address_record(int number, std::uint16_t qtype = type::kA,
                                   const std::string& owner = kQuestionName) {
  return {owner, qtype, std::string(qtype == type::kA ? 4 : 16, static_cast<char>(number))};
}

inline AnswerRecord cname_record(std::string_view target) {
  return {kQuestionName, type::kCname, wire_name(target)};
}

/// Returns a NOERROR response without an OPT record.
inline Bytes response_with(const Bytes& query, const std::vector<AnswerRecord>& answers) {
  ByteWriter out;
  out.u16(0);
  out.u16(flag::kResponse | flag::kRecursionAvailable);
  out.u16(1);
  out.u16(static_cast<std::uint16_t>(answers.size()));
  out.u32(0);
  out.raw(std::span{query}.first(skip_name(query, kHeaderSize) + 4).subspan(kHeaderSize));
  for (const AnswerRecord& record : answers) {
    out.raw(bytes_of(record.owner));
    out.u16(record.type);
    out.u16(kClassIn);
    out.u32(record.ttl);
    out.u16(static_cast<std::uint16_t>(record.data.size()));
    out.raw(bytes_of(record.data));
  }
  return std::move(out).release();
}

inline ForwarderOptions with_cache(ForwarderOptions options = two_upstreams()) {
  options.cache_octets = 1 << 20;
  return options;
}

/// A client's query with EDNS.
struct ClientQuery {
  explicit ClientQuery(std::string_view host, std::uint16_t qtype = type::kA)
      : message{make_query(name(host), qtype, {.id = 7})} {
    REQUIRE(parse_query(message, parsed) == QueryVerdict::ok);
  }

  /// Forwards the query, and returns the first send.
  Forwarder::Send forward(Scene& scene) const {
    scene.forwarder.ask(scene.now, message, parsed, Transport::tcp, 1, scene.actions);
    return scene.only_send();
  }

  /// Forwards the query, and returns what the client receives if the upstream sends `answers`.
  Reply resolve(Scene& scene, const std::vector<AnswerRecord>& answers) const {
    const Forwarder::Send send = forward(scene);
    scene.reply_to(send, response_with(send.query, answers));
    return scene.only_reply();
  }

  /// Returns the cache's response to a client that accepts `limit` bytes.
  std::optional<Reply> cached(Scene& scene, std::size_t limit = kMaxMessageSize) const {
    Bytes out(limit);
    const auto hit = scene.forwarder.cached(scene.now, message, parsed, Transport::tcp, out);
    if (!hit) return std::nullopt;
    auto response = parse_reply(std::span{out}.first(hit->size));
    REQUIRE(response.has_value());
    return response;
  }

  Bytes message;
  Query parsed{};
};

}  // namespace muster::dns::testing
