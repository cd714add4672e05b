#pragma once

// Internal to owned_table.cpp.

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include <boost/unordered/unordered_flat_map.hpp>

#include "base/endpoint.hpp"
#include "base/io/netlink.hpp"
#include "base/io/nft/table_family.hpp"
#include "base/result.hpp"

namespace muster::nft {

/// The comparable parts of a table. The kernel describes a table with the same messages that create
/// it, so one parser serves both sides. Only a declared layout has valid messages and elements,
/// which point into the declaration.
struct TableLayout {
  struct Chain {
    std::string hook;  // its type, number and priority; empty for a regular chain
    bool policy_drops = false;
    std::vector<std::string> digests;  // one for each rule; empty for another program's rule
    netlink::Message message;
    std::vector<netlink::Message> rules;
  };
  struct Set {
    std::string shape;  // the key and value sizes
    /// A declared set with a private note must not be a copy that `nft` loaded from a file.
    bool has_private_note = false;
    bool is_dynamic = false;  // packets add its elements
    netlink::Message message;
    boost::unordered_flat_map<std::string, netlink::Bytes> elements;  // by key
  };
  using ObjectKey = std::pair<std::uint32_t, std::string>;  // type and name

  /// Ignores messages that create nothing.
  void add(const netlink::Message& message);

  bool exists = false;
  std::string comment;
  std::uint32_t flags = 0;  // NFT_TABLE_F_*
  netlink::Message message;
  std::map<std::string, Chain> chains;
  std::map<std::string, Set> sets;
  std::map<ObjectKey, netlink::Message> objects;
};

TableLayout parse_layout(netlink::Bytes messages);

/// Reads a table without its elements. `expected` names the likely chains: a dump of chains covers
/// all tables, so it is used only if the table has others.
Result<TableLayout> read_layout(netlink::Socket& socket, TableFamily family,
                                const std::string& table, const TableLayout& expected);

/// Both functions take the attributes of a set element, and return bytes that can be compared.
std::string element_key(netlink::Bytes element);
std::string element_value(netlink::Bytes element);

}  // namespace muster::nft
