#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "dns/core/answer.hpp"
#include "dns/core/message_writer.hpp"

namespace muster::dns {

/// The node that answers for a name of ours, by whichever of its names and behind CNAMEs; null if
/// there is none. `wire` is in lower case.
const std::byte* find_node(const ZoneSnapshot& zones, std::string_view wire) noexcept;

/// Where a name stands. Without a zone it is nobody's of ours.
struct Place {
  const std::byte* node = nullptr;
  std::uint8_t zone = Answer::kNoZone;
  std::size_t apex_size = 0;
  bool alias = false;        // it is asked for under another zone's name
  bool keeps_alias = false;  // see Apex
};

/// Answers one well-formed query: what answer() does after parsing. Lives on the stack for it.
class Responder {
 public:
  Responder(std::span<const std::byte> message, const Query& query, const ZoneSnapshot& zones,
            const AnswerOptions& options, const OptContent& opt, std::span<std::byte> out) noexcept;

  Answer respond() noexcept;

 private:
  static std::size_t limit(const Query& query, const AnswerOptions& options,
                           std::size_t room) noexcept;
  std::size_t room() const noexcept;
  Place place_of_question() const noexcept;
  Place place_of(std::string_view wire) const noexcept;
  Place place_of(std::string_view padded, std::span<const std::uint8_t> label_at) const noexcept;
  Answer forward() noexcept;
  Answer transfer(const Place& place) noexcept;

  bool positive(NodeView node, const Place& place) noexcept;
  bool fits_alias(const RecordTarget& target) const noexcept;
  bool write_set(const RecordSet& set, std::size_t first, std::size_t owner) noexcept;
  void write_targets(const RecordSet& set) noexcept;
  bool write_addresses(const RecordTarget& target) noexcept;
  bool write_address(const RecordTarget& target, std::uint16_t of,
                     std::string_view address) noexcept;
  Answer chase(Place place) noexcept;
  void write_soa(const std::string& record, std::size_t owner) noexcept;
  Answer soa(const Zone& zone) noexcept;
  bool withheld(const Place& place) const noexcept;
  Answer negative(const Place& place, std::size_t name_at, std::size_t name_size) noexcept;
  Answer finish(std::uint16_t code, std::uint16_t extended_error = 0) noexcept;

  const Query& query_;
  const ZoneSnapshot& zones_;
  const AnswerOptions& options_;
  const OptContent& opt_;
  std::byte* out_;
  MessageWriter writer_;
  std::size_t limit_;
  std::size_t flags_ = 0;
  SectionCounts counts_;
  Answer answer_;
  // Set if SRV targets end with the question's alias instead of the zone's apex.
  std::string_view zone_apex_;
  std::string_view alias_apex_;
};

}  // namespace muster::dns
