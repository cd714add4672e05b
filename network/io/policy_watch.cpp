#include "network/io/policy_watch.hpp"

#include <algorithm>

#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>

#include "network/io/policy_table.hpp"

namespace muster::network {

Result<PolicyWatch> PolicyWatch::open(std::uint32_t own_port) {
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket) return socket.error();
  if (const auto done = socket->join(NFNLGRP_NFTABLES); !done) return done.error();
  return PolicyWatch{std::move(*socket), own_port};
}

PolicyWatch::Change PolicyWatch::classify(const netlink::Message& message) {
  const int type = message.header.nlmsg_type;
  if (type >> 8 != NFNL_SUBSYS_NFTABLES) return Change::none;
  const netlink::Bytes attributes = message.attributes(sizeof(nfgenmsg));
  if ((type & 0xFF) != NFT_MSG_NEWGEN) {
    // The table name is attribute 1 in all other messages.
    if (netlink::find(attributes, NFTA_TABLE_NAME).text() != kPolicyTable) return Change::none;
    changes_table_ = true;
    replaces_table_ = replaces_table_ || (type & 0xFF) == NFT_MSG_NEWTABLE;
    return Change::none;
  }
  const bool changed = std::exchange(changes_table_, false);
  const bool replaced = std::exchange(replaces_table_, false);
  if (!changed || message.header.nlmsg_pid == own_port_) return Change::none;
  if (netlink::find(attributes, NFTA_GEN_PROC_NAME).text() != "muster-cni") return Change::foreign;
  return replaced ? Change::unknown : Change::none;
}

PolicyWatch::Change PolicyWatch::drain() {
  constexpr int kMaxDatagrams = 4096;  // any others wake the reader again
  Change found = Change::none;
  for (int i = 0; i < kMaxDatagrams; ++i) {
    const auto got = socket_.receive_ready();
    if (!got) {
      changes_table_ = replaces_table_ = false;
      found = std::max(found, Change::unknown);
      continue;
    }
    if (got->empty()) break;
    netlink::Messages all{*got};
    while (const auto message = all.next()) found = std::max(found, classify(*message));
  }
  // After an overflow, the end of a transaction may be missing.
  if (found == Change::unknown) changes_table_ = replaces_table_ = false;
  return found;
}

}  // namespace muster::network
