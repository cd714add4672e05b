#include "dns/io/conntrack_bypass.hpp"

#include <algorithm>
#include <array>
#include <poll.h>
#include <spdlog/spdlog.h>
#include <sys/socket.h>
#include <utility>

#include "base/io/nft/tables.hpp"
#include "base/io/state_file.hpp"
#include "base/io/unique_fd.hpp"
#include "dns/io/sockets.hpp"
#include "metrics/instruments.hpp"

namespace muster::dns {
namespace {

/// After a firewall change, queries can fail for this long, plus the time for the probes.
constexpr Duration kBypassInterval{1'000};
constexpr int kBypassProbeMilliseconds = 100;
/// An overloaded server drops some probes, and needs the exemption most.
constexpr int kProbesBeforeWithdrawal = 3;
/// A firewall may log each probe that it drops, so a tracked address is soon probed less often.
constexpr unsigned kFrequentRounds = 3;
constexpr unsigned kRoundsPerSlowProbe = 10;

bool conntrack_has_entries() {
  const auto count = read_text("/proc/sys/net/netfilter/nf_conntrack_count");
  return count && !count->empty() && count->front() != '0';
}

UniqueFd connect_to_server(const IpAddress& address) {
  UniqueFd fd{socket(address.is_v4() ? AF_INET : AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC, 0)};
  const SocketAddress to = to_socket_address(address, Port::from(kBypassPort));
  if (fd.get() < 0 || connect(fd.get(), to.get(), to.size) != 0) return {};
  return fd;
}

/// An empty datagram is tracked, and muster's rule drops it unless DNAT has changed its
/// destination. The drop makes send() fail, and leaves no conntrack entry.
bool is_translated(const UniqueFd& fd) {
  return send(fd.get(), "", 0, MSG_DONTWAIT) == 0;
}

bool is_answered(const UniqueFd& fd, const std::vector<std::byte>& query) {
  if (send(fd.get(), query.data(), query.size(), MSG_DONTWAIT) < 0) return false;
  pollfd readable{fd.get(), POLLIN, 0};
  if (poll(&readable, 1, kBypassProbeMilliseconds) <= 0) return false;
  std::array<std::byte, kMinUdpSize> response{};
  const ssize_t size = recv(fd.get(), response.data(), response.size(), MSG_DONTWAIT);
  return size > 0 &&
         LoopProbe::has_marker(std::span{response}.first(static_cast<std::size_t>(size)));
}

}  // namespace

ConntrackBypass::ConntrackBypass(const std::vector<Endpoint>& listen, LoopProbe probe,
                                 bool conntrack_in_use, prometheus::Registry& registry)
    : probe_{std::move(probe)},
      conntrack_in_use_{conntrack_in_use},
      exempt_addresses_{metrics::gauge(registry, "muster_dns_untracked_addresses",
                                       "Loopback addresses whose UDP queries bypass conntrack")} {
  for (const Endpoint& at : listen) {
    if (at.port != *Port::from(kBypassPort)) continue;
    if (at.address.is_loopback()) plan_[at.address] = false;
    if (at.address.is_unspecified()) {
      plan_[*IpAddress::parse(at.address.is_v4() ? "127.0.0.1" : "::1")] = false;
    }
  }
  if (!plan_.empty()) thread_ = std::thread{[this] { run(); }};
}

ConntrackBypass::~ConntrackBypass() {
  {
    const std::scoped_lock lock{mutex_};
    stopping_ = true;
  }
  stop_requested_.notify_one();
  if (thread_.joinable()) thread_.join();
}

bool ConntrackBypass::pause() {
  std::unique_lock lock{mutex_};
  return !stop_requested_.wait_for(lock, kBypassInterval, [this] { return stopping_; });
}

void ConntrackBypass::run() {
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket || !nft::is_there(*socket)) {
    return spdlog::info("dns: loopback queries use conntrack because nftables is unavailable");
  }
  bool failing = false;
  do {
    conntrack_in_use_ = conntrack_in_use_ || conntrack_has_entries();
    const auto done = conntrack_in_use_ ? reconcile(*socket) : Result<void>{};
    if (!done) exempt_addresses_.Set(0);
    if (!done && !failing) {
      spdlog::info("dns: cannot exempt loopback queries from conntrack: {}",
                   done.error().message());
    }
    failing = !done;
  } while (pause());
  const auto removed = reconcile_bypass_tables(*socket, {});
  if (!removed && !failing) {
    spdlog::warn("dns: cannot remove the nftables table muster_dns: {}; run `muster cleanup`",
                 removed.error().message());
  }
}

Result<void> ConntrackBypass::reconcile(netlink::Socket& socket) {
  if (const auto now = nft::generation(socket); now == 0 || now != checked_generation_) {
    if (const auto done = reconcile_bypass_tables(socket, plan_); !done) return done.error();
    checked_generation_ = now;
  }
  bool changed = false;
  for (auto& [address, exempt] : plan_) {
    if (!should_probe(exempt)) continue;
    const std::string obstacle = find_obstacle(address, exempt);
    changed = std::exchange(exempt, obstacle.empty()) != obstacle.empty() || changed;
    if (std::exchange(logged_obstacles_[address], obstacle) == obstacle) continue;
    spdlog::info("dns: queries to {} {}", address.to_string(),
                 exempt ? "bypass conntrack" : "use conntrack because " + obstacle);
  }
  rounds_since_change_ = changed ? 0 : rounds_since_change_ + 1;
  if (changed) {
    checked_generation_ = 0;
    if (const auto done = reconcile_bypass_tables(socket, plan_); !done) return done.error();
  }
  const auto count = std::ranges::count_if(plan_, [](const auto& entry) { return entry.second; });
  exempt_addresses_.Set(static_cast<double>(count));
  return {};
}

bool ConntrackBypass::should_probe(bool exempt) const noexcept {
  return exempt || rounds_since_change_ < kFrequentRounds ||
         rounds_since_change_ % kRoundsPerSlowProbe == 0;
}

std::string ConntrackBypass::find_obstacle(const IpAddress& address, bool exempt) const {
  const UniqueFd fd = connect_to_server(address);
  if (fd.get() < 0) return "the address is unreachable";
  if (is_translated(fd)) return "a NAT rule redirects them";
  const auto query = probe_.make_query({}, kBypassProbeId, 0);
  for (int probes = exempt ? kProbesBeforeWithdrawal : 1; probes > 0; --probes) {
    if (is_answered(fd, query)) return {};
  }
  return "an untracked probe got no response; the firewall must accept all loopback traffic";
}

}  // namespace muster::dns
