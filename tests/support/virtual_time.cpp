#include "tests/support/virtual_time.hpp"

#include <atomic>
#include <cerrno>
#include <latch>
#include <memory>

#include <boost/asio/ip/udp.hpp>
#include <boost/asio/post.hpp>

namespace muster::testing {
namespace {

namespace asio = boost::asio;
using SystemTime = std::chrono::system_clock::time_point;

// The daemon uses TimePoint{} for "never", so the clock must start well after it.
std::atomic<TimePoint> steady_time{TimePoint{} + std::chrono::hours{1000}};
std::atomic<SystemTime> system_time{};

/// Returns when the workers have completed all jobs that were posted before.
void wait_for_workers(asio::thread_pool& workers, std::size_t threads) {
  const auto all_idle = std::make_shared<std::latch>(threads + 1);
  for (std::size_t i = 0; i < threads; ++i) {
    asio::post(workers, [all_idle] { all_idle->arrive_and_wait(); });
  }
  all_idle->arrive_and_wait();
}

/// Returns when earlier loopback packets have arrived. A busy kernel defers their delivery, but
/// keeps their order.
void wait_for_loopback(asio::io_context& context) {
  asio::ip::udp::socket socket{context, {asio::ip::address_v4::loopback(), 0}};
  char byte = 0;
  socket.send_to(asio::buffer(&byte, 1), socket.local_endpoint());
  socket.receive(asio::buffer(&byte, 1));
}

}  // namespace

// The linker redirects calls to these three functions; see tests/marathon.cmake.
TimePoint virtual_steady_now() noexcept asm("__wrap__ZNSt6chrono3_V212steady_clock3nowEv");
SystemTime virtual_system_now() noexcept asm("__wrap__ZNSt6chrono3_V212system_clock3nowEv");
int refuse_timerfd(int clock, int flags) noexcept asm("__wrap_timerfd_create");

TimePoint virtual_steady_now() noexcept {
  return steady_time;
}

SystemTime virtual_system_now() noexcept {
  return system_time;
}

/// A timerfd would run in real time. Without one, Asio compares its timers with the clock whenever
/// it polls.
int refuse_timerfd(int /*clock*/, int /*flags*/) noexcept {
  errno = ENOSYS;
  return -1;
}

void advance_virtual_time(Duration duration) {
  steady_time = steady_time.load() + duration;
  system_time = system_time.load() + duration;
}

void set_virtual_system_time(SystemTime time) {
  system_time = time;
}

void run_until_idle(asio::io_context& context, asio::thread_pool& workers, std::size_t threads) {
  while (context.poll() > 0) {
    wait_for_workers(workers, threads);
    wait_for_loopback(context);
  }
}

}  // namespace muster::testing
