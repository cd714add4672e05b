#include "cluster/core/provenance.hpp"

#include <algorithm>
#include <charconv>
#include <set>

#include "base/rng.hpp"
#include "cluster/core/records.hpp"

namespace muster::cluster {
namespace {

// The text has four words: the masters' hash, the origins, flags, and the master's name.
constexpr std::size_t kHashDigits = 8;
constexpr std::string_view kUnknownWord = "?";
constexpr std::string_view kEmptyWord = "-";
constexpr char kLargeFlag = 'L';
constexpr char kProvisionalFlag = 'P';

/// Never returns 0.
std::uint32_t short_hash(std::string_view text) {
  const std::uint64_t hash = Rng{content_hash(std::as_bytes(std::span{text}))}.next();
  return std::max<std::uint32_t>(static_cast<std::uint32_t>(hash), 1);
}

std::string hash_digits(std::uint32_t hash) {
  std::string digits(kHashDigits, '0');
  for (auto digit = digits.rbegin(); digit != digits.rend(); ++digit, hash >>= 4U) {
    *digit = "0123456789abcdef"[hash & 0xFU];
  }
  return digits;
}

std::optional<std::uint32_t> parse_hash_digits(std::string_view digits) {
  std::uint32_t hash = 0;
  const char* const last = digits.data() + digits.size();
  const auto [end, error] = std::from_chars(digits.data(), last, hash, 16);
  if (digits.size() != kHashDigits || error != std::errc{} || end != last) return std::nullopt;
  return hash;
}

std::string_view take_word(std::string_view& text) {
  const std::string_view word = text.substr(0, text.find(' '));
  text.remove_prefix(std::min(word.size() + 1, text.size()));
  return word;
}

std::optional<MesosFingerprint> parse_origins(std::string_view word) {
  using Kind = MesosFingerprint::Kind;
  if (word == kUnknownWord) return MesosFingerprint{};
  if (word == kEmptyWord) return MesosFingerprint{.kind = Kind::empty};
  if (word.empty() || word.size() % kHashDigits != 0) return std::nullopt;
  MesosFingerprint fingerprint{.kind = Kind::known};
  for (; !word.empty(); word.remove_prefix(kHashDigits)) {
    const auto origin = parse_hash_digits(word.substr(0, kHashDigits));
    if (!origin) return std::nullopt;
    fingerprint.origins.push_back(*origin);
  }
  return fingerprint;
}

/// The name appears in messages, and must be one word.
std::string printable_name(std::string_view name) {
  std::string printable{name.substr(0, Provenance::kMaxMasterName)};
  std::ranges::replace_if(
      printable, [](char c) { return c <= ' ' || c > '~'; }, '?');
  return printable;
}

PeerAccess cluster_access(const Provenance& own, const Provenance& peer, bool is_member) {
  using Kind = MesosFingerprint::Kind;
  const Kind own_kind = own.cluster.kind;
  const Kind peer_kind = peer.cluster.kind;
  const bool same_masters = own.has_same_masters(peer);
  if (own_kind == Kind::unknown || peer_kind == Kind::unknown) {
    // Two such nodes share their static VIPs while the masters are down.
    return own_kind == peer_kind && same_masters ? PeerAccess::records : PeerAccess::membership;
  }
  if (own_kind == Kind::known && peer_kind == Kind::known) {
    return own.cluster.overlaps(peer.cluster) ? PeerAccess::records : PeerAccess::none;
  }
  // Members learn of a cluster's first or last agent at slightly different times.
  const bool same_cluster = same_masters && (own_kind == peer_kind || is_member);
  return same_cluster ? PeerAccess::records : PeerAccess::none;
}

}  // namespace

MesosFingerprint MesosFingerprint::of(std::span<const AgentId> agents) {
  std::set<std::uint32_t> smallest;
  for (const AgentId& agent : agents) {
    const std::string_view id = agent.str();
    smallest.insert(short_hash(id.substr(0, id.rfind("-S"))));
    if (smallest.size() > kMaxOrigins) smallest.erase(std::prev(smallest.end()));
  }
  return {agents.empty() ? Kind::empty : Kind::known,
          {smallest.begin(), smallest.end()},
          agents.size() > kLargeCluster};
}

MesosFingerprint MesosFingerprint::of(std::span<const Agent> agents) {
  std::vector<AgentId> ids;
  ids.reserve(agents.size());
  for (const Agent& agent : agents) ids.push_back(agent.id);
  return of(ids);
}

bool MesosFingerprint::overlaps(const MesosFingerprint& other) const noexcept {
  return std::ranges::find_first_of(origins, other.origins) != origins.end();
}

void Provenance::set_masters(std::vector<std::string> addresses) {
  for (std::string& address : addresses) {
    for (char& c : address) c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  }
  std::ranges::sort(addresses);
  std::string all;
  for (const std::string& address : addresses) all.append(address).append(",");
  masters = addresses.empty() ? 0 : short_hash(all);
  master_name = addresses.empty() ? "" : printable_name(addresses.front());
}

std::string to_string(const Provenance& provenance) {
  const MesosFingerprint& cluster = provenance.cluster;
  std::string text = hash_digits(provenance.masters) + ' ';
  if (cluster.kind == MesosFingerprint::Kind::unknown) text += kUnknownWord;
  if (cluster.kind == MesosFingerprint::Kind::empty) text += kEmptyWord;
  for (const std::uint32_t origin : cluster.origins) text += hash_digits(origin);
  text += ' ';
  text += cluster.large ? kLargeFlag : '-';
  text += provenance.provisional ? kProvisionalFlag : '-';
  return text + ' ' + provenance.master_name;
}

std::optional<Provenance> parse_provenance(std::string_view text) {
  const auto masters = parse_hash_digits(take_word(text));
  auto cluster = parse_origins(take_word(text));
  if (!masters || !cluster) return std::nullopt;
  const std::string_view flags = take_word(text);
  cluster->large = flags.find(kLargeFlag) != std::string_view::npos;
  return Provenance{.cluster = std::move(*cluster),
                    .masters = *masters,
                    .master_name = printable_name(take_word(text)),
                    .provisional = flags.find(kProvisionalFlag) != std::string_view::npos};
}

std::optional<Provenance> provenance_of(const Member& member) {
  return parse_provenance(member.tag(kProvenanceKey).value_or(""));
}

std::string describe_cluster(const Provenance& provenance) {
  const MesosFingerprint& cluster = provenance.cluster;
  std::string text = "an unidentified Mesos cluster";
  if (cluster.kind == MesosFingerprint::Kind::empty) text = "a Mesos cluster without agents";
  if (cluster.is_known()) text = "Mesos cluster " + hash_digits(cluster.origins.front());
  return provenance.master_name.empty() ? text : text + " (master " + provenance.master_name + ')';
}

PeerAccess peer_access(std::string_view own_text, std::string_view peer_text, bool is_member) {
  const auto own = parse_provenance(own_text);
  const auto peer = parse_provenance(peer_text);
  if (!own || !peer) return PeerAccess::records;  // an earlier release
  const PeerAccess access = cluster_access(*own, *peer, is_member);
  return peer->provisional && !own->provisional ? std::min(access, PeerAccess::membership) : access;
}

}  // namespace muster::cluster
