// Measures the latency and CPU cost of the path between two network namespaces.
// Usage: network_load SERVER-NETNS CLIENT-NETNS ADDRESS MILLISECONDS
//
// One thread owns both ends of the connection. On a path of veth devices, the kernel delivers each
// packet before send() returns, in the sending thread. The results therefore exclude scheduling
// delays, and the CPU time covers both ends and the path between them.
//
// `woken_us` is the latency that applications see: each end is a thread that blocks in recv().
//
// MILLISECONDS is the duration of each of the three measurements. A VM's CPU changes speed about
// once per second, so callers should compare paths in many runs of a few milliseconds.

#include <algorithm>
#include <arpa/inet.h>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sched.h>
#include <string>
#include <string_view>
#include <sys/socket.h>
#include <thread>
#include <unistd.h>
#include <vector>

namespace {

using Steady = std::chrono::steady_clock;
using Micros = std::chrono::duration<double, std::micro>;

constexpr std::uint16_t kPort = 7;
constexpr int kWarmUpRoundTrips = 50;
constexpr std::size_t kWarmUpBytes = std::size_t{2} << 20;  // enough to leave slow start
constexpr std::size_t kPageSize = 4096;
constexpr int kTimeoutMs = 1000;
// Every kernel has it. Unlike BBR, it does not send from a timer, outside the measured thread.
constexpr std::string_view kCongestionControl = "reno";

[[noreturn]] void die(const std::string& what) {
  std::fprintf(stderr, "network_load: %s: %s\n", what.c_str(), std::strerror(errno));
  std::exit(1);  // NOLINT(concurrency-mt-unsafe): one thread
}

void enter(const char* path) {
  const int netns = ::open(path, O_RDONLY | O_CLOEXEC);
  if (netns < 0 || ::setns(netns, CLONE_NEWNET) != 0) die(path);
  ::close(netns);
}

double cpu_micros() {
  timespec time{};
  ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
  return static_cast<double>(time.tv_sec) * 1e6 + static_cast<double>(time.tv_nsec) / 1e3;
}

void wait(int fd, short event) {
  pollfd request{.fd = fd, .events = event, .revents = 0};
  if (::poll(&request, 1, kTimeoutMs) <= 0) die("timed out waiting for data");
}

/// Each CPU of a VM has its own speed, so all runs use the same one.
void pin_to_first_cpu() {
  cpu_set_t allowed;
  if (::sched_getaffinity(0, sizeof allowed, &allowed) != 0) die("sched_getaffinity");
  std::size_t first = 0;
  while (!CPU_ISSET(first, &allowed)) ++first;
  CPU_ZERO(&allowed);
  CPU_SET(first, &allowed);
  if (::sched_setaffinity(0, sizeof allowed, &allowed) != 0) die("sched_setaffinity");
}

int open_socket() {
  const int fd = ::socket(AF_INET, SOCK_STREAM, 0);
  if (::setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, kCongestionControl.data(),
                   kCongestionControl.size()) != 0) {
    die("TCP_CONGESTION");
  }
  return fd;
}

struct Connection {
  int client = -1;
  int server = -1;
};

Connection connect_both(const char* server, const char* client, const char* address) {
  sockaddr_in at{};
  at.sin_family = AF_INET;
  at.sin_port = htons(kPort);
  enter(server);
  const int listener = open_socket();
  const int on = 1;
  ::setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  if (::bind(listener, reinterpret_cast<sockaddr*>(&at), sizeof at) != 0) die("bind");
  if (::listen(listener, 1) != 0) die("listen");
  enter(client);
  Connection out{open_socket(), -1};
  if (::inet_pton(AF_INET, address, &at.sin_addr) != 1) die(address);
  const linger now{.l_onoff = 1, .l_linger = 0};  // leaves no TIME_WAIT behind
  ::setsockopt(out.client, SOL_SOCKET, SO_LINGER, &now, sizeof now);
  if (::connect(out.client, reinterpret_cast<const sockaddr*>(&at), sizeof at) != 0) die(address);
  out.server = ::accept(listener, nullptr, nullptr);
  if (out.server < 0) die("accept");
  ::close(listener);
  for (const int fd : {out.client, out.server}) {
    ::setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  }
  return out;
}

double median(std::vector<double>& times) {
  const auto middle = times.begin() + static_cast<std::ptrdiff_t>(times.size() / 2);
  std::ranges::nth_element(times, middle);
  return *middle;
}

/// Measures the round trip of one byte between two blocking threads.
void measure_blocking_latency(const Connection& connection, Steady::duration duration) {
  std::thread echo{[&connection] {
    for (char byte = 0; ::recv(connection.server, &byte, 1, 0) == 1 && byte != '.';) {
      if (::send(connection.server, &byte, 1, MSG_NOSIGNAL) != 1) die("send");
    }
  }};
  std::vector<double> times;
  char byte = '!';
  const auto end = Steady::now() + duration;
  for (auto began = Steady::now(); began < end;) {
    if (::send(connection.client, &byte, 1, MSG_NOSIGNAL) != 1) die("send");
    if (::recv(connection.client, &byte, 1, 0) != 1) die("recv");
    const auto now = Steady::now();
    times.push_back(Micros{now - began}.count());
    began = now;
  }
  byte = '.';
  if (::send(connection.client, &byte, 1, MSG_NOSIGNAL) != 1) die("send");
  echo.join();
  std::printf("{\"woken_us\": %.3f, ", median(times));
}

void transfer_byte(int from, int to) {
  char byte = '!';
  if (::send(from, &byte, 1, MSG_NOSIGNAL) != 1) die("send");
  while (::recv(to, &byte, 1, 0) != 1) {
    if (errno != EAGAIN) die("recv");
    wait(to, POLLIN);
  }
}

/// Measures the round trip of one byte within one thread.
void measure_latency(const Connection& connection, Steady::duration duration) {
  for (int i = 0; i < kWarmUpRoundTrips; ++i) {
    transfer_byte(connection.client, connection.server);
    transfer_byte(connection.server, connection.client);
  }
  std::vector<double> times;
  const double cpu = cpu_micros();
  const auto end = Steady::now() + duration;
  for (auto began = Steady::now(); began < end;) {
    transfer_byte(connection.client, connection.server);
    transfer_byte(connection.server, connection.client);
    const auto now = Steady::now();
    times.push_back(Micros{now - began}.count());
    began = now;
  }
  const double cpu_per_round_trip = (cpu_micros() - cpu) / static_cast<double>(times.size());
  std::printf("\"p50_us\": %.3f, \"cpu_us\": %.3f, ", median(times), cpu_per_round_trip);
}

/// Sends one buffer, and returns the number of bytes that have arrived.
std::size_t transfer_buffer(const Connection& connection) {
  // Copying can cost twice as much if the buffers are not aligned with the kernel's pages.
  alignas(kPageSize) static std::array<char, 16 * kPageSize> out;
  alignas(kPageSize) static std::array<char, 64 * kPageSize> in;
  const ssize_t sent = ::send(connection.client, out.data(), out.size(), MSG_NOSIGNAL);
  if (sent < 0 && errno != EAGAIN) die("send");
  const ssize_t got = ::recv(connection.server, in.data(), in.size(), 0);
  if (got == 0 || (got < 0 && errno != EAGAIN)) die("recv");
  if (sent < 0 && got < 0) wait(connection.server, POLLIN);
  return got > 0 ? static_cast<std::size_t>(got) : 0;
}

/// Must run in a new thread. The kernel appends a thread's writes to one page, so an earlier write
/// of a few bytes would misalign all later ones.
void measure_stream_cpu(const Connection& connection, Steady::duration duration) {
  for (std::size_t bytes = 0; bytes < kWarmUpBytes;) bytes += transfer_buffer(connection);
  std::size_t bytes = 0;
  const double cpu = cpu_micros();
  for (const auto end = Steady::now() + duration; bytes == 0 || Steady::now() < end;) {
    bytes += transfer_buffer(connection);
  }
  std::printf("\"cpu_ns_per_kb\": %.3f}\n",
              (cpu_micros() - cpu) * 1e6 / static_cast<double>(bytes));
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 5) {
    std::fprintf(stderr, "usage: network_load SERVER-NETNS CLIENT-NETNS ADDRESS MILLISECONDS\n");
    return 2;
  }
  const Connection connection = connect_both(argv[1], argv[2], argv[3]);
  const std::chrono::milliseconds duration{std::atol(argv[4])};
  measure_blocking_latency(connection, duration);
  for (const int fd : {connection.client, connection.server}) {
    if (::fcntl(fd, F_SETFL, O_NONBLOCK) != 0) die("fcntl");
  }
  pin_to_first_cpu();
  measure_latency(connection, duration);
  std::thread{[&] { measure_stream_cpu(connection, duration); }}.join();
  return 0;
}
