#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "base/prefix.hpp"
#include "lb/core/forward.hpp"

/// Encodes requests to muster-ipset and parses its responses. lb/ipset/main.cpp documents the
/// protocol.
namespace muster::lb::ipset {

enum class Kind : std::uint8_t {
  vips,       // VIPs that accept new connections
  refused,    // VIPs that reject connections immediately
  paused,     // VIPs whose SYNs are dropped while IPVS changes their scheduler
  addresses,  // the VIP range, and VIP addresses outside it
  hairpin,    // local backends, which may be balanced to themselves
  bridges     // bridges whose traffic bypasses iptables
};

/// Returns a name such as `muster-vips` or `muster6-vips`.
std::string set_name(Family family, Kind kind);

/// The request size limit in bytes. muster-ipset accepts twice as much.
inline constexpr std::size_t kMaxRequest = 32'768;

/// Batches set changes into requests, which must be sent in order. Adding an existing element or
/// deleting a missing one is not an error.
class Edits {
 public:
  void change(bool add, Kind kind, const Vip& vip);
  void change(bool add, Kind kind, const IpAddress& address);
  void change(bool add, const Prefix& network);  // in the `addresses` set
  void change(bool add, const Prefix& network, std::string_view bridge);

  bool empty() const noexcept { return requests_.empty(); }
  const std::vector<std::string>& requests() const noexcept { return requests_; }

 private:
  void line(bool add, Family family, Kind kind, const std::string& element);

  std::vector<std::string> requests_;
};

/// Returns the request that creates the sets and rules, including accept rules for `accepted`. With
/// `dry_run`, the helper only checks that it could do so.
std::string rules_request(const std::vector<Prefix>& ranges,
                          std::span<const forward::Accepted> accepted, bool dry_run);

struct Response {
  bool ok = false;
  std::string reason = {};              // set on failure
  std::vector<std::string> lines = {};  // the lines that follow `ok`
};
/// Returns nothing if `text` is malformed.
std::optional<Response> parse_response(std::string_view text);

}  // namespace muster::lb::ipset
