#include "base/io/nft/table_watch.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <cerrno>
#include <cstddef>
#include <sys/socket.h>

#include <linux/filter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>

#include "base/io/nft/notifications.hpp"
#include "base/io/nft/table_names.hpp"

namespace muster::nft {
namespace {

constexpr int kMaxDatagramsPerDrain = 256;  // about a millisecond

Result<void> discard_from_ports(int fd, const std::vector<std::uint32_t>& ports) {
  constexpr std::uint32_t kWholeDatagram = 0xFFFFFFFF;
  std::vector<sock_filter> program{{BPF_LD | BPF_W | BPF_ABS, 0, 0, offsetof(nlmsghdr, nlmsg_pid)}};
  for (const std::uint32_t port : ports) {
    program.push_back({BPF_JMP | BPF_JEQ | BPF_K, 0, 1, htonl(port)});  // BPF loads big-endian
    program.push_back({BPF_RET | BPF_K, 0, 0, 0});
  }
  program.push_back({BPF_RET | BPF_K, 0, 0, kWholeDatagram});
  const sock_fprog filter{static_cast<unsigned short>(program.size()), program.data()};
  if (::setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter) == 0) return {};
  return netlink::errno_code(errno);
}

}  // namespace

Result<TableWatch> TableWatch::open(std::vector<std::string> tables,
                                    const std::vector<std::uint32_t>& own_ports,
                                    netlink::Source* source) {
  auto socket = netlink::open_from(source, NETLINK_NETFILTER);
  if (!socket) return socket.error();
  if (const auto done = discard_from_ports(socket->fd(), own_ports); !done) return done.error();
  auto subscribed = subscribe(*std::move(socket));
  if (!subscribed) return subscribed.error();
  return TableWatch{*std::move(subscribed), std::move(tables)};
}

void TableWatch::classify(const netlink::Message& message, Changes& changes) {
  if (message.header.nlmsg_type == NLMSG_ERROR) changes.lost = true;
  if (message.header.nlmsg_type >> 8 != NFNL_SUBSYS_NFTABLES) return;
  const int type = message.header.nlmsg_type & 0xFF;
  const netlink::Bytes attributes = message.attributes(sizeof(nfgenmsg));
  if (type == NFT_MSG_NEWGEN) {
    const bool is_plugin = netlink::find(attributes, NFTA_GEN_PROC_NAME).text() == "muster-cni";
    if (std::exchange(changes_table_, false) && !is_plugin) changes.foreign = true;
    if (std::exchange(replaces_table_, false) && is_plugin) changes.plugin_replaced = true;
    return;
  }
  // The table's name is attribute 1 in all other messages.
  const std::string_view table = netlink::find(attributes, NFTA_TABLE_NAME).text();
  if (std::ranges::find(tables_, table) != tables_.end()) {
    changes_table_ = true;
    // muster-cni deletes a counter when it rewrites the policy rules for another mode.
    replaces_table_ = replaces_table_ || type == NFT_MSG_NEWTABLE || type == NFT_MSG_DELOBJ;
  } else if (!is_muster_table(table) || table == kOutsideTable) {
    changes.firewall = true;
  }
}

TableWatch::Changes TableWatch::drain() {
  Changes changes;
  for (int i = 0; i < kMaxDatagramsPerDrain; ++i) {
    const auto got = socket_->receive_ready();
    if (got && got->empty()) break;
    changes.lost = changes.lost || !got;
    netlink::Messages all{got ? *got : netlink::Bytes{}};
    while (const auto message = all.next()) classify(*message, changes);
  }
  // After an overflow, the end of a transaction may be missing.
  if (changes.lost) changes_table_ = replaces_table_ = false;
  return changes;
}

}  // namespace muster::nft
