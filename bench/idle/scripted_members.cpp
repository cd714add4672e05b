// scripted_members KEY COUNT FIRST_ADDRESS DAEMON_ADDRESS...
//
// Adds COUNT idle members with consecutive addresses to a cluster of real daemons, until it is
// killed. They copy the tags of the first daemon, which should be a follower. They exchange
// heartbeats only with the daemons that monitor them, and pass on no updates.

#include <arpa/inet.h>
#include <array>
#include <cstdio>
#include <cstdlib>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <vector>

#include "base/gossip_tags.hpp"
#include "base/io/unique_fd.hpp"
#include "gossip/core/message.hpp"
#include "gossip/core/options.hpp"
#include "gossip/io/seal.hpp"

namespace muster::gossip {
namespace {

constexpr std::uint16_t kGossipPort = 61420;
constexpr std::uint16_t kAgentPort = 5051;
constexpr std::size_t kJoinsPerHeartbeat = 20;
constexpr Timing kTiming;

sockaddr_in to_sockaddr(const Endpoint& endpoint) {
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(endpoint.port.number());
  address.sin_addr.s_addr = ::inet_addr(endpoint.address.to_string().c_str());
  return address;
}

Endpoint gossip_endpoint(in_addr address) {
  return {*IpAddress::parse(::inet_ntoa(address)), *Port::from(kGossipPort)};  // NOLINT: one thread
}

/// The state that all members share.
struct Script {
  SodiumSealer sealer;
  std::vector<Endpoint> daemons = {};
  ProfilePtr model = nullptr;                    // of the first daemon
  std::map<Endpoint, std::uint32_t> roots = {};  // echoed, so that no daemon starts a repair
};

class ScriptedMember {
 public:
  ScriptedMember(Script& script, const Endpoint& endpoint, std::size_t agent_number)
      : script_{script}, endpoint_{endpoint}, agent_number_{agent_number} {
    const sockaddr_in address = to_sockaddr(endpoint);
    if (::bind(socket_.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) {
      std::perror(("cannot listen on " + to_string(endpoint)).c_str());
      std::_Exit(1);
    }
  }

  int descriptor() const { return socket_.get(); }
  bool has_joined() const { return joined_.size() == script_.daemons.size(); }

  /// A daemon responds to a stranger's heartbeat with its own record.
  void request_model() { send(script_.daemons.front(), Heartbeat{}); }

  void join() {
    auto profile = std::make_shared<Profile>(*script_.model);
    profile->instance = link_.session();
    profile->endpoints = {endpoint_};
    profile->agent_endpoint = Endpoint{endpoint_.address, *Port::from(kAgentPort)};
    for (auto& [key, value] : profile->metadata) {
      if (key != kAgentKey) continue;
      value = value.substr(0, value.rfind('S') + 1) + std::to_string(agent_number_);
    }
    for (const Endpoint& daemon : script_.daemons)
      send(daemon, Join{{{.uid = uid_, .epoch = 1}, profile}});
  }

  void beat() {
    for (const Endpoint& monitor : monitors_) send(monitor, Heartbeat{script_.roots[monitor]});
    link_.on_timer(Clock::now(), out_);
    flush();
  }

  void receive() {
    std::array<std::byte, kMaxDatagram> bytes{};
    sockaddr_in sender{};
    socklen_t length = sizeof sender;
    const auto size = ::recvfrom(socket_.get(), bytes.data(), bytes.size(), 0,
                                 reinterpret_cast<sockaddr*>(&sender), &length);
    if (size < 0) return;
    const Endpoint from = gossip_endpoint(sender.sin_addr);
    const auto datagram = std::span{bytes}.first(static_cast<std::size_t>(size));
    const auto received = link_.receive(from, datagram, Clock::now(), out_);
    flush();
    if (!received) return;
    if (const auto message = decode(received->payload)) handle(from, received->from, *message);
  }

 private:
  void handle(const Endpoint& from, const NodeUid& sender, const Message& message) {
    if (const auto* join = std::get_if<Join>(&message)) {
      if (script_.model == nullptr) script_.model = join->self.profile;
    } else if (const auto* heartbeat = std::get_if<Heartbeat>(&message)) {
      script_.roots[from] = heartbeat->root;
      joined_.insert(from);  // the response to a Join includes a heartbeat
    } else if (const auto* probe = std::get_if<Probe>(&message)) {
      send(from, ProbeAck{probe->nonce, uid_});
    } else if (std::holds_alternative<Subscribe>(message)) {
      monitors_.insert(from);
      send(from, Subscribe{sender});
    } else if (std::holds_alternative<Unsubscribe>(message)) {
      monitors_.erase(from);
      send(from, Unsubscribe{});
    }
  }

  void send(const Endpoint& to, const Message& message) {
    link_.send(to, encode(message), Clock::now(), out_);
    flush();
  }

  void flush() {
    for (const Datagram& datagram : out_) {
      const sockaddr_in address = to_sockaddr(datagram.to);
      ::sendto(socket_.get(), datagram.bytes.data(), datagram.bytes.size(), 0,
               reinterpret_cast<const sockaddr*>(&address), sizeof address);
    }
    out_.clear();
  }

  Script& script_;
  Endpoint endpoint_;
  std::size_t agent_number_;
  NodeUid uid_{script_.sealer.random(), script_.sealer.random()};
  Link link_{{uid_, "muster"}, script_.sealer};
  UniqueFd socket_{::socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK, 0)};
  std::vector<Datagram> out_;
  std::set<Endpoint> joined_;
  std::set<Endpoint> monitors_;
};

[[noreturn]] void run(const Script& script, std::deque<ScriptedMember>& members) {
  const UniqueFd poller{::epoll_create1(0)};
  for (ScriptedMember& member : members) {
    epoll_event event{.events = EPOLLIN, .data = {.ptr = &member}};
    ::epoll_ctl(poller.get(), EPOLL_CTL_ADD, member.descriptor(), &event);
  }
  for (;;) {
    const TimePoint next_beat = Clock::now() + kTiming.heartbeat;
    if (script.model == nullptr) members.front().request_model();
    std::size_t joins = 0;
    for (ScriptedMember& member : members) {
      if (script.model != nullptr && !member.has_joined() && ++joins <= kJoinsPerHeartbeat)
        member.join();
      member.beat();
    }
    for (TimePoint now = Clock::now(); now < next_beat; now = Clock::now()) {
      const auto timeout = static_cast<int>(std::chrono::ceil<Duration>(next_beat - now).count());
      epoll_event event{};
      if (::epoll_wait(poller.get(), &event, 1, timeout) == 1) {
        static_cast<ScriptedMember*>(event.data.ptr)->receive();
      }
    }
  }
}

}  // namespace
}  // namespace muster::gossip

int main(int argc, char** argv) {
  using namespace muster::gossip;
  const std::span arguments{argv, static_cast<std::size_t>(argc)};
  const auto key = parse_key(argc > 4 ? arguments[1] : "");
  const std::size_t count = key ? std::strtoul(arguments[2], nullptr, 10) : 0;
  if (count == 0) {
    (void)std::fputs("usage: scripted_members KEY COUNT FIRST_ADDRESS DAEMON_ADDRESS...\n", stderr);
    return 2;
  }
  rlimit descriptors{};
  ::getrlimit(RLIMIT_NOFILE, &descriptors);
  descriptors.rlim_cur = descriptors.rlim_max;
  ::setrlimit(RLIMIT_NOFILE, &descriptors);

  Script script{.sealer = SodiumSealer{{*key}}};
  for (const char* daemon : arguments.subspan(4)) {
    script.daemons.push_back(gossip_endpoint({::inet_addr(daemon)}));
  }
  std::deque<ScriptedMember> members;
  const std::uint32_t first = ntohl(::inet_addr(arguments[3]));
  for (std::uint32_t i = 0; i < count; ++i) {
    members.emplace_back(script, gossip_endpoint({htonl(first + i)}), script.daemons.size() + i);
  }
  run(script, members);
}
