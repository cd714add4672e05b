#include "lb/io/calls/call_reader.hpp"

#include <algorithm>
#include <map>
#include <netinet/in.h>
#include <thread>
#include <utility>

#include <linux/inet_diag.h>

#include "base/io/socket_diag.hpp"
#include "lb/io/calls/flow_reader.hpp"

namespace muster::lb {
namespace {

constexpr std::uint32_t kListening = 1U << 10;  // TCP_LISTEN
/// TCP_ESTABLISHED, TCP_SYN_SENT, and the half-closed states TCP_FIN_WAIT2 and TCP_CLOSE_WAIT.
constexpr std::uint32_t kConnected = 1U << 1 | 1U << 2 | 1U << 5 | 1U << 8;
constexpr std::uint32_t kAnyState = ~0U;

/// Short-lived sockets are easy to miss, so the socket table is scanned several times.
constexpr int kScans = 5;
constexpr std::chrono::milliseconds kScanInterval{15};

std::uint64_t cgroup_of(const diag::InetSocket& socket) {
  return netlink::find(socket.attributes, INET_DIAG_CGROUP_ID).u64().value_or(0);
}

}  // namespace

struct CallReader::Sockets {
  std::map<std::uint64_t, std::set<Port>> listeners;  // by cgroup
  std::map<Port, std::vector<Vip>> udp;               // open UDP flows, by local port
  std::map<Flows::LocalFlow, Caller> callers;
};

void CallReader::scan_sockets(const AddressBook& book, Sockets& sockets) {
  struct VipSocket {
    Flows::LocalFlow flow;
    std::uint64_t inode;
    std::uint64_t cgroup;
  };
  std::vector<VipSocket> all;
  std::set<std::uint64_t> inodes;
  const auto collect = [&](const diag::InetSocket& socket, const Vip& vip) {
    if (socket.header.idiag_inode == 0 || all.size() >= Flows::kMaxLocalFlows) return;
    all.push_back({{socket.local.port, vip}, socket.header.idiag_inode, cgroup_of(socket)});
    inodes.insert(socket.header.idiag_inode);
  };
  (void)diag::each_socket(IPPROTO_TCP, kConnected, 0, [&](const diag::InetSocket& socket) {
    if (!socket.remote) return;
    const Vip vip{Protocol::tcp, *socket.remote};
    if (book.find_vip(vip) != nullptr) collect(socket, vip);
  });
  if (!sockets.udp.empty()) {
    (void)diag::each_socket(IPPROTO_UDP, kAnyState, 0, [&](const diag::InetSocket& socket) {
      const auto flows = sockets.udp.find(socket.local.port);
      if (flows == sockets.udp.end()) return;
      for (const Vip& vip : flows->second) collect(socket, vip);
    });
  }
  owners_.find(inodes);
  host_.start_scan();
  for (const VipSocket& entry : all) {
    SocketOwner owner = owners_.owner_of(entry.inode, entry.cgroup);
    const auto listening_ports = sockets.listeners.find(entry.cgroup);
    if (listening_ports != sockets.listeners.end()) owner.listening_ports = listening_ports->second;
    const Caller caller = identify_caller(owner, book);
    host_.add_sample(entry.flow.vip, caller, entry.inode);
    sockets.callers.insert_or_assign(entry.flow, caller);
  }
}

std::vector<Call> CallReader::read(const AddressBook& book) {
  const Flows flows = read_flows(book);
  const bool has_local_flows = std::ranges::any_of(
      flows.counts, [&](const auto& entry) { return book.is_node(entry.first.first); });
  const bool has_closed_flows = std::ranges::any_of(flows.counts, [&](const auto& entry) {
    return book.is_node(entry.first.first) && entry.second.closed + entry.second.reset > 0;
  });
  Sockets sockets;
  for (const Flows::LocalFlow& entry : flows.local) {
    if (entry.vip.protocol == Protocol::udp) sockets.udp[entry.port].push_back(entry.vip);
  }
  host_.start_round();
  if (has_local_flows) {
    (void)diag::each_socket(IPPROTO_TCP, kListening, 0, [&](const diag::InetSocket& socket) {
      if (const auto cgroup = cgroup_of(socket))
        sockets.listeners[cgroup].insert(socket.local.port);
    });
  }
  for (int i = 0; i < (has_closed_flows ? kScans : has_local_flows ? 1 : 0); ++i) {
    if (i > 0) std::this_thread::sleep_for(kScanInterval);
    scan_sockets(book, sockets);
  }
  omitted_ = flows.omitted;
  return aggregate_calls(flows, sockets.callers, host_, book);
}

}  // namespace muster::lb
