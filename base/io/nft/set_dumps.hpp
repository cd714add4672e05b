#pragma once

#include <functional>
#include <map>
#include <string>

#include "base/io/netlink.hpp"
#include "base/io/nft/owned_table.hpp"

namespace muster::nft {

/// Reads each set of one table at most once, for a declaration that depends on the kernel's
/// elements. The kernel searches its sets linearly, so thousands of dumps take seconds.
class SetDumps {
 public:
  SetDumps(netlink::Socket& socket, TableFamily family, std::string table)
      : socket_{socket}, family_{family}, table_{std::move(table)} {}

  /// Calls `each` with the attributes of every element that the set had at the first call.
  Result<void> each_element(const std::string& set,
                            const std::function<void(netlink::Bytes)>& each);
  /// Returns true if each_element() would not query the kernel.
  bool contains(const std::string& set) const { return dumps_.contains(set); }

 private:
  netlink::Socket& socket_;
  TableFamily family_;
  std::string table_;
  std::map<std::string, netlink::Writer> dumps_;
};

/// Like the function of owned_table.hpp, but does not read the sets in `dumps` again.
Result<TableChange> reconcile_table(netlink::Socket& socket, const TableSpec& spec,
                                    TableChange limit, SetDumps& dumps);

}  // namespace muster::nft
