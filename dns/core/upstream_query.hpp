#pragma once

#include <cstddef>
#include <span>
#include <vector>

#include "dns/core/query.hpp"

namespace muster::dns {

/// Builds the upstream query, with ID 0 and the client's name, type and flags. OPT is hop-by-hop
/// (RFC 6891 §6.1.1), so a new one replaces the client's, if any. The client's options, such as
/// cookies and its subnet, are not forwarded.
void make_upstream_query(std::span<const std::byte> message, const Query&,
                         std::vector<std::byte>& out);

/// The following functions take a `query` from make_upstream_query().
bool has_opt(std::span<const std::byte> query) noexcept;
/// Returns true if the DO bit is set, which requires OPT.
bool wants_dnssec(std::span<const std::byte> query) noexcept;
/// Removes the OPT record, if any, for a server without EDNS.
void remove_opt(std::vector<std::byte>& query);
/// Adds an OPT record to a query that has none.
void add_opt(std::vector<std::byte>& query, bool dnssec_ok = false);
/// Adds OPT to the reply of a server without EDNS, so that the client does not conclude that muster
/// lacks it (RFC 6891 §7). The reply must not end inside a record.
std::vector<std::byte> with_opt(std::span<const std::byte> reply, std::span<const std::byte> query);

}  // namespace muster::dns
