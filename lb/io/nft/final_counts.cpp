#include "lb/io/nft/final_counts.hpp"

#include <algorithm>
#include <cerrno>
#include <netinet/in.h>  // must precede the kernel's headers
#include <string>
#include <sys/socket.h>
#include <variant>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>

#include "base/io/nft/table_writer.hpp"
#include "lb/io/nft/elements.hpp"

namespace muster::lb::nft {
namespace {

/// Upper bound of the socket memory that the kernel charges for one echoed element.
constexpr std::size_t kEchoBytesPerSlot = 1000;

void read_echoed_slots(netlink::Message message, RemovedSlots& removed) {
  const auto header = message.fixed<nfgenmsg>();
  if (!header) return;
  const Family family = header->nfgen_family == NFPROTO_IPV4 ? Family::v4 : Family::v6;
  const std::string_view set =
      netlink::find(message.attributes(sizeof(nfgenmsg)), NFTA_SET_ELEM_LIST_SET).text();
  const Protocol protocol =
      set == set_name(Set::slots, Protocol::udp) ? Protocol::udp : Protocol::tcp;
  // Apart from its type, the message has the format of a dump.
  message.header.nlmsg_type = NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_NEWSETELEM;
  std::vector<SlotCount> slots;
  read_counts(message, family, protocol, slots);
  for (const SlotCount& slot : slots) removed.add(slot);
}

/// Returns the error in an acknowledgment, and stores the kernel's description in the socket.
ErrorCode read_acknowledgment(const netlink::Message& message, netlink::Socket& socket) {
  const auto acknowledgment = message.fixed<nlmsgerr>();
  if (!acknowledgment) return netlink::errno_code(EBADMSG);
  if (acknowledgment->error == 0) return {};
  if ((message.header.nlmsg_flags & NLM_F_ACK_TLVS) != 0) {
    const netlink::Bytes attributes = message.attributes(sizeof(nlmsgerr));
    socket.keep_detail(std::string{netlink::find(attributes, NLMSGERR_ATTR_MSG).text()});
  }
  return netlink::errno_code(-acknowledgment->error);
}

}  // namespace

bool should_echo_removals(const netlink::Socket& socket, std::span<const Command> commands) {
  const auto removals =
      static_cast<std::size_t>(std::ranges::count_if(commands, [](const Command& command) {
        return std::holds_alternative<ReplaceSlot>(command) ||
               std::holds_alternative<DropSlot>(command);
      }));
  int buffer_bytes = 0;
  socklen_t size = sizeof buffer_bytes;
  return removals > 0 &&
         ::getsockopt(socket.fd(), SOL_SOCKET, SO_RCVBUF, &buffer_bytes, &size) == 0 &&
         removals * kEchoBytesPerSlot <= static_cast<std::size_t>(buffer_bytes);
}

Result<void> commit_with_echo(netlink::Socket& socket, netlink::Writer& out,
                              RemovedSlots& removed) {
  out.flag_last(NLM_F_ACK);
  muster::nft::end_batch(out, socket.next_sequence());
  socket.keep_detail({});
  // The kernel processes the batch inside send(), so all responses are queued when it returns.
  if (::send(socket.fd(), out.bytes().data(), out.size(), 0) < 0) return netlink::errno_code(errno);
  bool acknowledged = false;
  ErrorCode first_error;
  for (;;) {
    const auto datagram = socket.receive_ready();
    if (!datagram) return datagram.error();
    if (datagram->empty()) break;
    netlink::Messages messages{*datagram};
    while (const auto message = messages.next()) {
      if (message->header.nlmsg_type == (NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_DELSETELEM)) {
        read_echoed_slots(*message, removed);
      } else if (message->header.nlmsg_type == NLMSG_ERROR && !first_error) {
        acknowledged = true;
        first_error = read_acknowledgment(*message, socket);
      }
    }
  }
  if (first_error) return first_error;
  if (!acknowledged) return netlink::errno_code(ETIMEDOUT);
  return {};
}

}  // namespace muster::lb::nft
