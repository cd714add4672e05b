#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "config/config_section.hpp"

namespace muster::daemon {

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

/// Reads `[marathon]`.
void read_marathon(Section marathon, Config::Marathon& out);

/// Reads each `[[vip]]`.
void read_vips(Section& root, std::vector<ExternalVip>& out);
/// What only shows beside other options. Throws ConfigError, which begins with `file`.
void check_vips(const Config& config, std::string_view file);

/// Reads `[network]`.
void read_networks(Section& root, Config::Networks& out);
/// What only shows beside other options. Throws ConfigError, which begins with `file`.
void check_networks(const Config& config, std::string_view file);

/// Reads `[edge]`, which means something by being `there`.
void read_edge(Section edge, bool there, Config::Edge& out);

/// Reads `[dns]`.
void read_dns(Section dns, Config::Dns& out);
/// What no single key of it can be blamed for. Throws ConfigError, which begins with `file`.
void check_upstreams(const Config::Dns& config, std::string_view file);

}  // namespace muster::daemon
