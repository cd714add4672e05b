#include <atomic>
#include <poll.h>
#include <set>
#include <sys/resource.h>

#include <boost/asio/thread_pool.hpp>

#include "base/io/cluster_parts.hpp"
#include "dns/core/names_file.hpp"
#include "dns/io/tcp_connections.hpp"
#include "dns/io/udp_socket.hpp"
#include "io_support.hpp"

using namespace muster;
using namespace muster::dns;
using namespace muster::dns::testing;

TEST_SUITE_BEGIN("dns/server");

namespace {

ClusterDelta with_task(std::string_view id = "web.1", std::string_view task_name = "web") {
  ClusterDelta delta = complete_delta();
  delta.tasks.push_back(came(make_task(id, task_name)));
  return delta;
}

}  // namespace

TEST_CASE("a query over UDP is answered from the state that was applied last") {
  RunningServer running{local_options()};
  CHECK(ask_udp(running.at(), "web.marathon.mesos", type::kA).rcode == rcode::kServFail);
  CHECK_FALSE(running.server.status().ready);
  running.server.apply(with_task());
  CHECK(running.server.status().ready);
  const Reply reply = ask_udp(running.at(), "web.marathon.mesos", type::kA);
  CHECK(reply.rcode == rcode::kNoError);
  CHECK(reply.data(1) == std::vector<std::string>{"10.0.0.5"});
  CHECK(ask_udp(running.at(), "nobody.marathon.mesos", type::kA).rcode == rcode::kNxDomain);
  CHECK(counter_value(running.server, "muster_dns_queries_total", "nxdomain") == 1);
  CHECK(counter_value(running.server, "muster_dns_received_total", "udp") == 3);
}

TEST_CASE("garbage is not answered, and what follows it is") {
  RunningServer running{local_options()};
  running.server.apply(with_task());
  const UniqueFd client = open_client(running.at(), SOCK_DGRAM);
  transmit(client, bytes_of("x"));
  transmit(client, Bytes(11, std::byte{0xFF}));
  Bytes response = make_query(name("web.marathon.mesos"), type::kA, {.id = 1});
  response[2] |= std::byte{0x80};
  transmit(client, response);
  transmit(client, Bytes(5000, std::byte{0}));  // longer than any query may be
  transmit(client, make_query(name("web.marathon.mesos"), type::kA, {.id = 2}));
  const auto reply = parse_reply(receive(client));
  REQUIRE(reply.has_value());
  CHECK(reply->id == 2);
  CHECK(counter_value(running.server, "muster_dns_dropped_total", "invalid") == 4);
}

TEST_CASE("more queries at once than a batch holds are all answered") {
  RunningServer running{local_options(2)};
  running.server.apply(with_task());
  const UniqueFd client = open_client(running.at(), SOCK_DGRAM);
  constexpr std::uint16_t kQueries = 200;
  for (std::uint16_t id = 1; id <= kQueries; ++id) {
    transmit(client, make_query(name("web.marathon.mesos"), type::kA, {.id = id}));
  }
  std::set<std::uint16_t> ids;
  for (std::uint16_t i = 0; i < kQueries; ++i) {
    const auto reply = parse_reply(receive(client));
    REQUIRE(reply.has_value());
    ids.insert(reply->id);
  }
  CHECK(ids.size() == kQueries);
}

TEST_CASE("a socket whose backlog exceeds one turn is drained, and is then watched again") {
  constexpr std::size_t kClients = 3;
  constexpr std::size_t kQueriesEach = 100;
  static_assert(kClients * kQueriesEach > UdpSocket::kBatch * UdpSocket::kBatchesPerWake);
  boost::asio::io_context control;
  prometheus::Registry registry;
  Server server{control.get_executor(), control.get_executor(), local_options(1), registry};
  REQUIRE(server.bind().has_value());
  const Endpoint endpoint = server.bound().at(0);
  const Bytes query = make_query(name("web.marathon.mesos"), type::kA, {.id = 7});
  std::vector<UniqueFd> clients;
  for (std::size_t i = 0; i < kClients; ++i) {
    clients.push_back(open_client(endpoint, SOCK_DGRAM));
    for (std::size_t sent = 0; sent < kQueriesEach; ++sent) transmit(clients.back(), query);
  }
  server.apply(with_task());
  server.serve();
  control.run();
  for (const UniqueFd& client : clients) {
    for (std::size_t i = 0; i < kQueriesEach; ++i)
      REQUIRE(parse_reply(receive(client)).has_value());
  }
  for (int i = 0; i < 3; ++i) {
    CHECK(ask_udp(endpoint, "web.marathon.mesos", type::kA).rcode == rcode::kNoError);
  }
  server.stop();
}

TEST_CASE("several addresses of both families, each with UDP and TCP on one port") {
  ServerOptions options = local_options(2);
  options.listen = {
      {ip("127.0.0.1"), port(53)}, {ip("127.0.0.2"), port(53)}, {ip("::1"), port(53)}};
  RunningServer running{options};
  running.server.apply(with_task());
  REQUIRE(running.server.bound().size() == 3);
  for (const Endpoint& at : running.server.bound()) {
    CAPTURE(to_string(at));
    CHECK(ask_udp(at, "web.marathon.mesos", type::kA).rcode == rcode::kNoError);
    const UniqueFd tcp = open_client(at, SOCK_STREAM);
    transmit(tcp, framed(make_query(name("web.marathon.mesos"), type::kA, {.id = 5})));
    const auto reply = parse_reply(read_message(tcp));
    REQUIRE(reply.has_value());
    CHECK(reply->id == 5);
  }
}

TEST_CASE("on a wildcard address the reply comes from the address that was asked") {
  ServerOptions options = local_options();
  options.listen = {{ip("0.0.0.0"), port(53)}, {ip("::"), port(53)}};
  RunningServer running{options};
  running.server.apply(with_task());
  // Connected sockets: a reply from another address would not arrive.
  for (const char* const asked : {"127.0.0.1", "127.3.2.1"}) {
    CAPTURE(asked);
    const Endpoint at{ip(asked), running.at(0).port};
    CHECK(ask_udp(at, "web.marathon.mesos", type::kA).rcode == rcode::kNoError);
  }
  CHECK(ask_udp({ip("::1"), running.at(1).port}, "web.marathon.mesos", type::kA).rcode ==
        rcode::kNoError);
}

TEST_CASE("a reply has the address that was asked, but by which interface it goes routes decide") {
  const auto sent_back = [](int level, int type, const auto& info) {
    alignas(cmsghdr) std::array<char, 64> control{};
    msghdr message{};
    message.msg_control = control.data();
    message.msg_controllen = CMSG_SPACE(sizeof info);
    cmsghdr* const at = CMSG_FIRSTHDR(&message);
    at->cmsg_level = level;
    at->cmsg_type = type;
    at->cmsg_len = CMSG_LEN(sizeof info);
    std::memcpy(CMSG_DATA(at), &info, sizeof info);
    forget_interface(message);
    auto out = info;
    std::memcpy(&out, CMSG_DATA(at), sizeof out);
    return out;
  };
  in_pktinfo v4{};
  v4.ipi_ifindex = 7;
  v4.ipi_spec_dst.s_addr = htonl(0x0A000001);
  const in_pktinfo v4_back = sent_back(IPPROTO_IP, IP_PKTINFO, v4);
  CHECK(v4_back.ipi_ifindex == 0);
  CHECK(v4_back.ipi_spec_dst.s_addr == v4.ipi_spec_dst.s_addr);
  for (const auto& one : {std::pair{"2001:db8::1", 0U}, std::pair{"fe80::1", 7U}}) {
    const char* const address = one.first;
    in6_pktinfo v6{};
    v6.ipi6_ifindex = 7;
    REQUIRE(inet_pton(AF_INET6, address, &v6.ipi6_addr) == 1);
    const in6_pktinfo v6_back = sent_back(IPPROTO_IPV6, IPV6_PKTINFO, v6);
    CHECK(v6_back.ipi6_ifindex == one.second);
    CHECK(std::memcmp(&v6_back.ipi6_addr, &v6.ipi6_addr, sizeof v6.ipi6_addr) == 0);
  }
  msghdr none{};
  forget_interface(none);
}

TEST_CASE("an address in use is an error that names it, and nothing runs") {
  RunningServer first{local_options()};
  ServerOptions options = local_options();
  options.any_port = false;
  options.listen = {first.at()};
  boost::asio::io_context control;
  prometheus::Registry registry;
  Server second{control.get_executor(), control.get_executor(), options, registry};
  const auto started = second.start();
  REQUIRE_FALSE(started.has_value());
  CHECK(started.error() == boost::system::errc::address_in_use);
  CHECK(second.status().last_error.find(to_string(first.at())) != std::string::npos);
  CHECK(second.bound().empty());
  second.stop();
}

TEST_CASE("pipelined TCP queries are all answered on one connection") {
  RunningServer running{local_options()};
  running.server.apply(with_task());
  const UniqueFd client = open_client(running.at(), SOCK_STREAM);
  Bytes all;
  constexpr std::uint16_t kQueries = 500;
  for (std::uint16_t id = 1; id <= kQueries; ++id) {
    const Bytes one = framed(make_query(name("web.marathon.mesos"), type::kA, {.id = id}));
    all.insert(all.end(), one.begin(), one.end());
  }
  transmit(client, all);
  for (std::uint16_t id = 1; id <= kQueries; ++id) {
    const auto reply = parse_reply(read_message(client));
    REQUIRE(reply.has_value());
    REQUIRE(reply->id == id);
  }
  // The client says that it is done: so is the connection.
  shutdown(client.get(), SHUT_WR);
  CHECK(read_exactly(client, 1).empty());
}

TEST_CASE("a TCP client that sends octet by octet is answered") {
  RunningServer running{local_options()};
  running.server.apply(with_task());
  const UniqueFd client = open_client(running.at(), SOCK_STREAM);
  const int now = 1;
  setsockopt(client.get(), IPPROTO_TCP, 1 /* TCP_NODELAY */, &now, sizeof now);
  for (const std::byte octet :
       framed(make_query(name("web.marathon.mesos"), type::kA, {.id = 7}))) {
    transmit(client, {octet});
  }
  const auto reply = parse_reply(read_message(client));
  REQUIRE(reply.has_value());
  CHECK(reply->id == 7);
}

TEST_CASE("a TCP message longer than the first buffer is read whole") {
  RunningServer running{local_options()};
  running.server.apply(with_task());
  Bytes query = make_query(name("web.marathon.mesos"), type::kA, {.id = 8});
  query.resize(60'000);  // what follows the records is ignored
  const UniqueFd client = open_client(running.at(), SOCK_STREAM);
  Bytes two = framed(query);
  const Bytes next = framed(make_query(name("web.marathon.mesos"), type::kA, {.id = 9}));
  two.insert(two.end(), next.begin(), next.end());
  transmit(client, two);
  for (const unsigned id : {8U, 9U}) {
    const auto reply = parse_reply(read_message(client));
    REQUIRE(reply.has_value());
    CHECK(reply->id == id);
  }
}

TEST_CASE("a TCP client that does not speak DNS is hung up on") {
  RunningServer running{local_options()};
  const UniqueFd client = open_client(running.at(), SOCK_STREAM);
  transmit(client, bytes_of(std::string{"\0\4abcd", 6}));
  CHECK(read_exactly(client, 1).empty());
}

TEST_CASE("a TCP client that asks much and reads late gets every answer") {
  ClusterDelta delta = complete_delta();
  for (int i = 0; i < 200; ++i) {
    Task task = make_task("web." + std::to_string(i), "web");
    task.addresses = {ip("10.1.0." + std::to_string(i))};
    delta.tasks.push_back(came(task));
  }
  RunningServer running{local_options()};
  running.server.apply(delta);
  running.control.run();
  REQUIRE(running.server.status().ready);

  const UniqueFd client = open_client(running.at(), SOCK_STREAM);
  constexpr std::uint16_t kQueries = 2000;  // 6 MB of answers, far over what may be buffered
  std::thread sender{[&] {
    for (std::uint16_t id = 1; id <= kQueries; ++id) {
      const Bytes one = framed(make_query(name("web.marathon.mesos"), type::kA, {.id = id}));
      if (send(client.get(), one.data(), one.size(), MSG_NOSIGNAL) < 0) return;
    }
  }};
  std::uint16_t whole = 0;
  for (std::uint16_t i = 0; i < kQueries; ++i) {
    // 200 addresses of 16 octets each.
    if (read_message(client).size() > std::size_t{200 * 16}) ++whole;
  }
  sender.join();
  CHECK(whole == kQueries);
}

TEST_CASE(
    "so many TCP connections of one client, and of all, and the one silent longest makes room") {
  rlimit files{};
  getrlimit(RLIMIT_NOFILE, &files);
  files.rlim_cur = files.rlim_max;
  setrlimit(RLIMIT_NOFILE, &files);
  RunningServer running{local_options()};
  std::vector<UniqueFd> clients;
  const auto dial_from = [&](int last) {
    sockaddr_in from{};
    from.sin_family = AF_INET;
    from.sin_addr.s_addr = htonl(0x7F000000U + static_cast<unsigned>(last));
    UniqueFd fd{socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
    const timeval patience{kPatienceSeconds, 0};
    setsockopt(fd.get(), SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    REQUIRE(bind(fd.get(), reinterpret_cast<const sockaddr*>(&from), sizeof from) == 0);
    const SocketAddress to = to_socket_address(running.at().address, running.at().port);
    REQUIRE(connect(fd.get(), to.get(), to.size) == 0);
    clients.push_back(std::move(fd));
  };
  const auto held = [&](double count) {
    const TimePoint start = Clock::now();
    const auto now = [&] { return counter_value(running.server, "muster_dns_tcp_connections"); };
    while (now() != count && Clock::now() - start < std::chrono::seconds{kPatienceSeconds}) {
      std::this_thread::sleep_for(std::chrono::milliseconds{1});
    }
    return now() == count;
  };
  const auto closed = [&](std::size_t client) {
    pollfd gone{clients[client].get(), POLLIN, 0};
    return poll(&gone, 1, 0) == 1;
  };
  for (std::size_t i = 0; i < TcpConnections::kMaxPerClient; ++i) dial_from(1);
  REQUIRE(held(128));
  CHECK_FALSE(closed(0));
  dial_from(1);
  CHECK(read_exactly(clients[0], 1).empty());
  CHECK_FALSE(closed(1));
  for (int client = 2; client <= 8; ++client) {
    for (std::size_t i = 0; i < TcpConnections::kMaxPerClient; ++i) dial_from(client);
  }
  REQUIRE(held(1024));
  CHECK_FALSE(closed(1));
  dial_from(9);
  CHECK(read_exactly(clients[1], 1).empty());
  CHECK_FALSE(closed(2));
  CHECK(held(1024));
}

TEST_CASE("a truncated UDP answer is whole over TCP") {
  ClusterDelta delta = complete_delta();
  for (int i = 0; i < 50; ++i) {
    Task task = make_task("web." + std::to_string(i), "web");
    task.addresses = {ip("10.1.0." + std::to_string(i))};
    delta.tasks.push_back(came(task));
  }
  RunningServer running{local_options()};
  running.server.apply(delta);
  const Reply cut = ask_udp(running.at(), "web.marathon.mesos", type::kA, {.id = 1, .udp_size = 0});
  CHECK(cut.truncated());
  CHECK(cut.data(1).size() == 29);
  const UniqueFd tcp = open_client(running.at(), SOCK_STREAM);
  transmit(tcp, framed(make_query(name("web.marathon.mesos"), type::kA, {.id = 5})));
  const auto whole = parse_reply(read_message(tcp));
  REQUIRE(whole.has_value());
  CHECK_FALSE(whole->truncated());
  CHECK(whole->data(1).size() == 50);
}

TEST_CASE("a large first state is applied in steps and is complete with the last") {
  ClusterDelta delta = complete_delta();
  for (int i = 0; i < 800; ++i) {
    delta.tasks.push_back(came(make_task("t." + std::to_string(i), "app" + std::to_string(i))));
  }
  RunningServer running{local_options()};
  running.server.apply(delta);
  CHECK_FALSE(running.server.status().ready);
  // A small change behind it waits its turn: order is kept.
  ClusterDelta small = complete_delta();
  small.tasks.push_back(went(make_task("t.7", "app7")));
  running.server.apply(small);
  std::size_t steps = 0;
  while (running.control.run_one() > 0) ++steps;
  CHECK(steps > 1);
  CHECK(running.server.status().ready);
  CHECK(ask_udp(running.at(), "app799.marathon.mesos", type::kA).rcode == rcode::kNoError);
  CHECK(ask_udp(running.at(), "app7.marathon.mesos", type::kA).rcode == rcode::kNxDomain);
}

TEST_CASE("what is asked before the state from disk is whole waits for it") {
  ClusterDelta delta = complete_delta();
  for (int i = 0; i < 800; ++i) {
    delta.tasks.push_back(came(make_task("t." + std::to_string(i), "app" + std::to_string(i))));
  }
  boost::asio::io_context control;
  prometheus::Registry registry;
  Server server{control.get_executor(), control.get_executor(), local_options(), registry};
  REQUIRE(server.bind().has_value());
  const UniqueFd client = open_client(server.bound().at(0), SOCK_DGRAM);
  transmit(client, make_query(name("app799.marathon.mesos"), type::kA, {.id = 7}));
  server.apply(delta);
  server.serve();
  while (control.run_one() > 0) {
  }
  const auto reply = parse_reply(receive(client));
  server.stop();
  REQUIRE(reply.has_value());
  CHECK(reply->rcode == rcode::kNoError);
}

TEST_CASE("a state from disk is taken in while it is being read, and served once all is there") {
  boost::asio::io_context control;
  boost::asio::thread_pool builder{1};
  prometheus::Registry registry;
  Server server{control.get_executor(), builder.get_executor(), local_options(), registry};
  REQUIRE(server.bind().has_value());
  const UniqueFd client = open_client(server.bound().at(0), SOCK_DGRAM);
  transmit(client, make_query(name("app0.marathon.mesos"), type::kA, {.id = 7}));
  const auto parts = std::make_shared<ClusterParts>();
  server.begin(parts);
  server.serve();
  for (int i = 0; i < 3; ++i) {
    control.poll();
    CHECK_FALSE(server.status().ready);
    ClusterDelta part = complete_delta();
    part.complete = i == 2;
    part.tasks.push_back(came(make_task("t." + std::to_string(i), "app" + std::to_string(i))));
    parts->add(std::move(part));
  }
  parts->end();
  builder.join();
  control.restart();
  while (control.run_one() > 0) {
  }
  CHECK(server.status().ready);
  const auto reply = parse_reply(receive(client));
  CHECK(ask_udp(server.bound().at(0), "app2.marathon.mesos", type::kA).rcode == rcode::kNoError);
  server.stop();
  REQUIRE(reply.has_value());
  CHECK(reply->rcode == rcode::kNoError);
}

TEST_CASE("names that an earlier run has kept are served until all is known anew") {
  std::vector<std::byte> file;
  {
    RunningServer before{local_options()};
    before.server.apply(with_task("old.1", "old"));
    NamesWriter writer{before.server.snapshot(), before.server.hash_of_options(), 1};
    for (auto piece = writer.next(); !piece.empty(); piece = writer.next()) {
      file.insert(file.end(), piece.begin(), piece.end());
    }
  }
  boost::asio::io_context control;
  prometheus::Registry registry;
  Server server{control.get_executor(), control.get_executor(), local_options(2), registry};
  REQUIRE(server.bind().has_value());
  CHECK_FALSE(server.serve_kept(file, 2));
  REQUIRE(server.serve_kept(file, 1));
  const auto rcode_of = [&](const char* owner) {
    return ask_udp(server.bound().at(0), owner, type::kA).rcode;
  };
  CHECK(rcode_of("old.marathon.mesos") == rcode::kNoError);
  CHECK_FALSE(server.status().ready);

  ClusterDelta part = with_task("new.1", "new");
  part.complete = false;
  server.apply(part);
  server.serve();
  CHECK(rcode_of("old.marathon.mesos") == rcode::kNoError);
  CHECK(rcode_of("new.marathon.mesos") == rcode::kNxDomain);

  server.apply(complete_delta());
  control.poll();
  CHECK(server.status().ready);
  CHECK(rcode_of("old.marathon.mesos") == rcode::kNxDomain);
  CHECK(rcode_of("new.marathon.mesos") == rcode::kNoError);
  server.stop();
}

namespace {

// As the service manager keeps them of a run that has ended.
struct KeptSockets {
  explicit KeptSockets(const ServerOptions& options) {
    const RunningServer before{options};
    at.port = before.at().port;
    for (const int fd : before.server.sockets()) all.emplace_back(dup(fd));
  }
  Endpoint at{ip("127.0.0.1"), port(1)};
  std::vector<UniqueFd> all;
};

ServerOptions only_at(const Endpoint& at, unsigned workers) {
  ServerOptions options = local_options(workers);
  options.any_port = false;
  options.listen = {at};
  return options;
}

}  // namespace

TEST_CASE(
    "what is asked while nobody runs is answered by the next run, from the sockets that were "
    "kept") {
  const Bytes query = make_query(name("web.marathon.mesos"), type::kA, {.id = 7});
  KeptSockets kept{local_options(2)};
  const Endpoint at = kept.at;
  REQUIRE(kept.all.size() == 4);
  const UniqueFd udp = open_client(at, SOCK_DGRAM);
  const UniqueFd tcp = open_client(at, SOCK_STREAM);
  transmit(udp, query);
  transmit(tcp, framed(query));
  boost::asio::io_context control;
  prometheus::Registry registry;
  Server next{control.get_executor(), control.get_executor(), only_at(at, 2), registry};
  REQUIRE(next.bind(std::move(kept.all)).has_value());
  next.apply(with_task("web.1", "web"));
  next.serve();
  while (control.run_one() > 0) {
  }
  for (const Bytes& message : {receive(udp), read_message(tcp)}) {
    const auto reply = parse_reply(message);
    REQUIRE(reply.has_value());
    CHECK(reply->rcode == rcode::kNoError);
  }
  next.stop();
}

TEST_CASE("what is kept and not listened on any more is closed, and in nobody's way") {
  ServerOptions everywhere = local_options();
  everywhere.listen = {{ip("0.0.0.0"), port(53)}};
  KeptSockets kept{everywhere};
  boost::asio::io_context control;
  prometheus::Registry registry;
  Server next{control.get_executor(), control.get_executor(), only_at(kept.at, 1), registry};
  REQUIRE(next.bind(std::move(kept.all)).has_value());
  CHECK(bind_listeners(ip("127.0.0.2"), kept.at.port, 1).has_value());
  next.stop();
}

TEST_CASE("each address is found first at times, however many questions clients ask at once") {
  RunningServer running{local_options()};
  ClusterDelta delta = complete_delta();
  for (const std::string address : {"10.0.0.1", "10.0.0.2"}) {
    Task task = make_task("web." + address, "web");
    task.addresses = task.agent_addresses = {ip(address)};
    delta.tasks.push_back(came(task));
  }
  running.server.apply(delta);
  for (const int others : {1, 3}) {  // AAAA; and both before, with a search domain behind the name
    CAPTURE(others);
    std::set<std::string> first;
    for (int i = 0; i < 64; ++i) {
      first.insert(ask_udp(running.at(), "web.marathon.mesos", type::kA).data(1).at(0));
      for (int other = 0; other < others; ++other) {
        ask_udp(running.at(), "web.marathon.mesos", type::kAaaa);
      }
    }
    CHECK(first.size() == 2);
  }
}

TEST_CASE("changes while clients ask are never seen half, and never as a dip") {
  RunningServer running{local_options(2)};
  running.server.apply(with_task("fixed.1", "fixed"));
  std::atomic<bool> stop{false};
  std::atomic<int> wrong{0};
  std::atomic<int> asked{0};
  std::vector<std::thread> clients;
  for (int i = 0; i < 2; ++i) {
    clients.emplace_back([&] {
      const UniqueFd client = open_client(running.at(), SOCK_DGRAM);
      std::uint16_t id = 0;
      while (!stop) {
        const Bytes query = make_query(name("fixed.marathon.mesos"), type::kA, {.id = ++id});
        if (send(client.get(), query.data(), query.size(), 0) < 0) continue;
        const auto reply = parse_reply(receive(client));
        if (!reply || reply->rcode != 0 || reply->data(1).empty()) ++wrong;
        ++asked;
      }
    });
  }
  Task task = make_task("moving.1", "moving");
  const TimePoint deadline = Clock::now() + std::chrono::seconds{60};
  for (int i = 0; i < 400 || (asked < 200 && Clock::now() < deadline); ++i) {
    ClusterDelta delta = complete_delta();
    Task next = task;
    next.addresses = {ip("10.2.0." + std::to_string(i % 250))};
    delta.tasks.push_back(i == 0 ? came(next) : became(task, next));
    if (i > 0 && task == next) continue;
    task = next;
    running.server.apply(delta);
  }
  stop = true;
  for (std::thread& client : clients) client.join();
  CHECK(asked >= 200);
  CHECK(wrong == 0);
}

TEST_CASE("a server that stops frees its port, and stop may be called twice") {
  Endpoint at{ip("127.0.0.1"), port(1)};
  {
    RunningServer running{local_options(2)};
    at = running.at();
    running.server.stop();
    running.server.stop();
  }
  ServerOptions options = local_options();
  options.any_port = false;
  options.listen = {at};
  RunningServer again{options};
  CHECK(again.at() == at);
}

TEST_SUITE_END();
