#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "network/core/json_fields.hpp"
#include "network/core/node_file.hpp"

/// The resolver settings that muster-cni returns for a container's resolv.conf.
namespace muster::network {

struct DnsSettings {
  std::vector<IpAddress> servers = {};
  std::string domain = {};
  std::vector<std::string> search = {};
  std::vector<std::string> options = {};
  friend bool operator==(const DnsSettings&, const DnsSettings&) = default;
};

/// Reads a list of search domains or resolver options. Fails on an entry that would not remain one
/// word in resolv.conf.
std::vector<std::string> decode_resolver_words(JsonFields& fields, std::string_view key);

/// Parses resolv.conf(5), skipping invalid entries. A `domain` line counts as a search list of one
/// entry, and the last `domain` or `search` line applies.
DnsSettings parse_resolver_file(std::string_view text);

/// Returns a container's settings. Each field of `requested`, which comes from the CNI
/// configuration, takes precedence over `network`, and `network` over the node's `host` settings.
/// `host.servers` must be reachable from containers; they are a fallback only without a second
/// node, because they do not know the cluster's records.
DnsSettings container_dns(const NodeNetwork& network, const DnsSettings& requested,
                          const DnsSettings& host);

}  // namespace muster::network
