#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "config/section.hpp"

namespace muster::config {

/// A domain name of letters, digits, hyphens and underscores, within RFC 1035's sizes.
bool is_zone_name(std::string_view text);

/// `a.b.c.d`, `v6`, either with `/bits`.
bool is_prefix(const std::string& text);

/// `address:port` or `name:port`; the port may be left out, and is put in.
bool is_join(std::string& text, std::uint16_t default_port);

/// An IPv6 address of one link only cannot be listened on without the link's name, for which there
/// is no place: says so for `key`.
void refuse_link_local(const Section& section, std::string_view key,
                       const std::vector<Endpoint>& listen);

}  // namespace muster::config
