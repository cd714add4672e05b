#include "cluster/core/provenance.hpp"

#include <algorithm>
#include <array>
#include <cstddef>

#include "base/fields.hpp"

namespace muster::cluster {
namespace {

// The words of the text are the state, the leader's ID, the leader's address, and flags.
constexpr std::array<std::string_view, 3> kStateNames{"outdated", "provisional", "established"};
/// Keeps the text within the 128 bytes of a tag.
constexpr std::size_t kMaxWordLength = 56;
/// Without this flag, a follower of 0.9.0 keeps serving the tasks of a replaced agent.
constexpr std::string_view kFlags = "A";

std::string printable_word(std::string_view text) {
  std::string word{text.substr(0, kMaxWordLength)};
  std::ranges::replace_if(
      word, [](char c) { return c <= ' ' || c > '~'; }, '?');
  return word;
}

}  // namespace

MesosLeader sanitized(const MesosLeader& leader) {
  return {printable_word(leader.id), printable_word(leader.address)};
}

std::string to_string(const Provenance& provenance) {
  return std::string{kStateNames.at(static_cast<std::size_t>(provenance.state))} + ' ' +
         provenance.leader.id + ' ' + provenance.leader.address + ' ' + std::string{kFlags};
}

std::optional<Provenance> parse_provenance(std::string_view text) {
  const auto* const name = std::ranges::find(kStateNames, take_field(text, ' '));
  if (name == kStateNames.end()) return std::nullopt;
  Provenance provenance{.state = static_cast<ReplicaState>(name - kStateNames.begin())};
  provenance.leader.id = printable_word(take_field(text, ' '));
  provenance.leader.address = printable_word(take_field(text, ' '));
  return provenance;
}

Provenance provenance_of(const Member& member) {
  return parse_provenance(member.tag(kReplicaKey).value_or("")).value_or(Provenance{});
}

bool accepts_records(std::string_view own, std::string_view peer) {
  const bool has_same_state = take_field(own, ' ') == take_field(peer, ' ');
  return has_same_state && take_field(own, ' ') == take_field(peer, ' ');
}

}  // namespace muster::cluster
