#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/io/nft/match_writer.hpp"
#include "network/core/policy.hpp"

namespace muster::network::policy_schema {

inline constexpr std::uint32_t kSourcePortOffset = 0;
inline constexpr std::uint32_t kDestinationPortOffset = 2;

inline bool has_range_in(const AllowEntry& entry, Family family) {
  return entry.range && entry.range->address.family() == family;
}

/// The matches and statements of the `muster_policy` tables.
class RuleWriter : protected nft::MatchWriter {
 public:
  /// Adds a set of addresses, unless this writer has already added it.
  void add_set(std::string_view name);

 protected:
  RuleWriter(netlink::Writer& out, netlink::Socket& socket, Family family);

  void accept_if(std::string_view chain, const std::function<void()>& match);
  /// Accepts the TCP segments of known connections, except a SYN.
  void accept_established(std::string_view chain);
  void return_for_sources(std::string_view chain, const std::vector<Prefix>& ranges);
  void add_counter(std::string_view name);
  void count(std::string_view counter);
  void match_source_in(std::string_view set);
  void match_destination_in(std::string_view set);
  void match_port(std::uint32_t offset, std::uint16_t first, std::uint16_t last);
  void match_loaded_port(std::uint16_t first, std::uint16_t last);
  void match_entry_port(const AllowEntry& entry);
  void match_ttl(std::uint32_t operation, std::uint8_t ttl);
  /// Matches the packets that mark_unidentified() has changed on another node.
  void match_unidentified();
  void match_reply();
  void match_without_syn();
  void match_local_bridge(const NodeFile& node);
  void match_source_type(std::uint32_t operation);
  void mark_unidentified();

  Family ip_family_;

 private:
  std::set<std::string, std::less<>> added_sets_;
};

}  // namespace muster::network::policy_schema
