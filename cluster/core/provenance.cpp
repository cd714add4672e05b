#include "cluster/core/provenance.hpp"

#include <algorithm>
#include <array>
#include <cstddef>

#include "base/fields.hpp"

namespace muster::cluster {
namespace {

// The words of the text are the state, the leader's ID, the leader's address, and optional flags.
constexpr std::array<std::string_view, 3> kStateNames{"outdated", "provisional", "established"};
/// Keeps the text within the 128 bytes of a tag.
constexpr std::size_t kMaxWordLength = 56;
constexpr char kWithholdsSavedAgents = 'A';

std::string printable_word(std::string_view text) {
  std::string word{text.substr(0, kMaxWordLength)};
  std::ranges::replace_if(
      word, [](char c) { return c <= ' ' || c > '~'; }, '?');
  return word;
}

/// Release 0.4.0 has its flags in the third word. Earlier releases have no tag.
ReplicaState legacy_state(std::string_view text) {
  take_field(text, ' ');
  take_field(text, ' ');
  return take_field(text, ' ').ends_with('P') ? ReplicaState::provisional
                                              : ReplicaState::established;
}

}  // namespace

MesosLeader sanitized(const MesosLeader& leader) {
  return {printable_word(leader.id), printable_word(leader.address)};
}

std::string to_string(const Provenance& provenance) {
  std::string text = std::string{kStateNames.at(static_cast<std::size_t>(provenance.state))} + ' ' +
                     provenance.leader.id + ' ' + provenance.leader.address;
  if (provenance.withholds_saved_agents) text += {' ', kWithholdsSavedAgents};
  return text;
}

std::optional<Provenance> parse_provenance(std::string_view text) {
  const auto* const name = std::ranges::find(kStateNames, take_field(text, ' '));
  if (name == kStateNames.end()) return std::nullopt;
  Provenance provenance{.state = static_cast<ReplicaState>(name - kStateNames.begin())};
  provenance.leader.id = printable_word(take_field(text, ' '));
  provenance.leader.address = printable_word(take_field(text, ' '));
  provenance.withholds_saved_agents = take_field(text, ' ').starts_with(kWithholdsSavedAgents);
  return provenance;
}

Provenance provenance_of(const Member& member) {
  if (const auto text = member.tag(kReplicaKey)) {
    return parse_provenance(*text).value_or(Provenance{});
  }
  return {.state = legacy_state(member.tag(kLegacyProvenanceKey).value_or(""))};
}

bool accepts_records(std::string_view own, std::string_view peer, std::string_view peer_legacy) {
  const std::string_view own_state = take_field(own, ' ');
  if (peer.empty()) {
    return own_state == kStateNames.at(static_cast<std::size_t>(legacy_state(peer_legacy)));
  }
  return own_state == take_field(peer, ' ') && take_field(own, ' ') == take_field(peer, ' ');
}

}  // namespace muster::cluster
