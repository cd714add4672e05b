// Measures the cost of a node's rules per TCP connection, on several paths in random order.
// Usage: flow_load connect|round-trip|end LISTENER-FD TURNS PATH...
//
// A PATH is four arguments: the node's network namespace, the client's, an address and a port.
// Every path must end at the inherited listening socket. The output has one time per path, in
// microseconds.
//
// One thread owns both ends of each connection. On veth devices, the kernel delivers a packet in
// the sending thread, so the times include the whole path and no scheduling delay.

#include <algorithm>
#include <arpa/inet.h>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <fcntl.h>
#include <netinet/in.h>
#include <numeric>
#include <random>
#include <sched.h>
#include <stdexcept>
#include <string>
#include <sys/socket.h>
#include <system_error>
#include <unistd.h>
#include <vector>

#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <linux/netlink.h>

namespace {

using Steady = std::chrono::steady_clock;
using Micros = std::chrono::duration<double, std::micro>;

/// Operations on one path before the next path has its turn.
constexpr int kBurst = 32;
/// Flows that one flush deletes. Their cost must stand out from the scan of the hash table.
constexpr int kFlowsPerFlush = 1024;
constexpr std::size_t kArgumentsPerPath = 4;

template <typename Number>
Number checked(Number result, const std::string& operation) {
  if (result < 0) throw std::system_error{errno, std::generic_category(), operation};
  return result;
}

int open_namespace(const std::string& path) {
  return checked(::open(path.c_str(), O_RDONLY | O_CLOEXEC), path);
}

void enter(int netns) {
  checked(::setns(netns, CLONE_NEWNET), "setns");
}

double cpu_micros() {
  timespec time{};
  ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
  return (static_cast<double>(time.tv_sec) * 1e6) + (static_cast<double>(time.tv_nsec) / 1e3);
}

struct Connection {
  int client = -1;
  int server = -1;
  double connect_micros = 0;
};

void transfer_byte(int from, int to) {
  char byte = '!';
  checked(::send(from, &byte, 1, MSG_NOSIGNAL), "send");
  checked(::recv(to, &byte, 1, 0), "recv");
}

/// Closes with FIN. After a reset, some rulesets delete the conntrack entry and others keep it.
void close_gracefully(const Connection& connection) {
  ::close(connection.server);
  ::close(connection.client);
}

class Path {
 public:
  Path(int listener, const std::string* arguments)
      : listener_{listener}, client_netns_{open_namespace(arguments[1])} {
    enter(open_namespace(arguments[0]));
    conntrack_ = checked(::socket(AF_NETLINK, SOCK_RAW, NETLINK_NETFILTER), "netlink socket");
    destination_.sin_family = AF_INET;
    destination_.sin_port = htons(static_cast<std::uint16_t>(std::stoi(arguments[3])));
    if (::inet_pton(AF_INET, arguments[2].c_str(), &destination_.sin_addr) != 1) {
      throw std::invalid_argument{arguments[2] + " is not an IPv4 address"};
    }
    flush_conntrack();  // a connection that reuses an old entry would also pay for its deletion
  }

  void measure_connects() {
    enter(client_netns_);
    for (int i = 0; i < kBurst; ++i) {
      const Connection connection = connect();
      samples_.push_back(connection.connect_micros);
      close_gracefully(connection);
    }
  }

  void measure_round_trips() {
    enter(client_netns_);
    const Connection connection = connect();
    for (int i = 0; i < kBurst; ++i) {
      const auto began = Steady::now();
      transfer_byte(connection.client, connection.server);
      transfer_byte(connection.server, connection.client);
      samples_.push_back(Micros{Steady::now() - began}.count());
    }
    close_gracefully(connection);
  }

  /// A flush deletes an entry as its expiry does, but in this thread. A flush of one entry gives
  /// the cost of the scan, which the kernel skips if there is none.
  void measure_flow_ends() {
    enter(client_netns_);
    const double many = flush_micros(1 + kFlowsPerFlush);
    samples_.push_back((many - flush_micros(1)) / kFlowsPerFlush);
  }

  double median() {
    const auto middle = samples_.begin() + static_cast<std::ptrdiff_t>(samples_.size() / 2);
    std::ranges::nth_element(samples_, middle);
    return *middle;
  }

 private:
  [[nodiscard]] Connection connect() const {
    Connection connection{.client = checked(::socket(AF_INET, SOCK_STREAM, 0), "socket")};
    const auto* address = reinterpret_cast<const sockaddr*>(&destination_);
    const auto began = Steady::now();
    const int result = ::connect(connection.client, address, sizeof destination_);
    connection.connect_micros = Micros{Steady::now() - began}.count();
    checked(result, "connect");
    connection.server = checked(::accept(listener_, nullptr, nullptr), "accept");
    return connection;
  }

  [[nodiscard]] double flush_micros(int flows) const {
    for (int i = 0; i < flows; ++i) close_gracefully(connect());
    const double before = cpu_micros();
    flush_conntrack();
    return cpu_micros() - before;
  }

  void flush_conntrack() const {
    struct {
      nlmsghdr header;
      nfgenmsg body;
    } request{};
    request.header.nlmsg_len = sizeof request;
    request.header.nlmsg_type = (NFNL_SUBSYS_CTNETLINK << 8) | IPCTNL_MSG_CT_DELETE;
    request.header.nlmsg_flags = NLM_F_REQUEST | NLM_F_ACK;
    checked(::send(conntrack_, &request, sizeof request, 0), "conntrack flush");
    struct {
      nlmsghdr header;
      nlmsgerr body;
    } response{};
    checked(::recv(conntrack_, &response, sizeof response, 0), "conntrack flush");
    errno = -response.body.error;
    checked(response.body.error, "conntrack flush");
  }

  int listener_;
  int client_netns_;
  int conntrack_ = -1;
  sockaddr_in destination_{};
  std::vector<double> samples_;
};

auto measurement_named(const std::string& name) {
  if (name == "connect") return &Path::measure_connects;
  if (name == "round-trip") return &Path::measure_round_trips;
  if (name == "end") return &Path::measure_flow_ends;
  throw std::invalid_argument{"unknown measurement " + name};
}

void run(const std::vector<std::string>& arguments) {
  constexpr std::size_t kFirstPath = 3;
  if (arguments.size() <= kFirstPath || (arguments.size() - kFirstPath) % kArgumentsPerPath != 0) {
    throw std::invalid_argument{"usage: see bench/kube/flow_load.cpp"};
  }
  const auto measure = measurement_named(arguments[0]);
  std::vector<Path> paths;
  for (std::size_t i = kFirstPath; i < arguments.size(); i += kArgumentsPerPath) {
    paths.emplace_back(std::stoi(arguments[1]), &arguments[i]);
  }
  std::vector<std::size_t> order(paths.size());
  std::iota(order.begin(), order.end(), 0);
  std::mt19937 random{std::random_device{}()};
  for (int turn = std::max(1, std::stoi(arguments[2])); turn > 0; --turn) {
    std::ranges::shuffle(order, random);
    for (const std::size_t index : order) (paths[index].*measure)();
  }
  for (Path& path : paths) std::printf("%.4f\n", path.median());
}

}  // namespace

int main(int argc, char** argv) {
  try {
    run({argv + 1, argv + argc});
    return 0;
  } catch (const std::exception& error) {
    std::fprintf(stderr, "flow_load: %s\n", error.what());
    return 1;
  }
}
