// Measures the cost of container namespaces, for bench/namespaces/area.py. It is a doctest program
// because it uses the scenarios' fixtures. MUSTER_BENCH_VIPS sets the size of the table.
#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdlib>
#include <ctime>
#include <fstream>
#include <iostream>
#include <string>
#include <string_view>
#include <unistd.h>

#include <doctest/doctest.h>

#include "tests/scenarios/lb_namespace_size_fixture.hpp"

namespace muster::lb {
namespace {

int vip_count() {
  const char* text = std::getenv("MUSTER_BENCH_VIPS");
  return text != nullptr ? std::stoi(text) : 1000;
}

void report(std::string_view name, double value) {
  std::cout << "result " << name << ' ' << value << '\n';
}

double milliseconds(clockid_t clock) {
  timespec time{};
  ::clock_gettime(clock, &time);
  return static_cast<double>(time.tv_sec) * 1e3 + static_cast<double>(time.tv_nsec) / 1e6;
}

double resident_kib() {
  std::ifstream file{"/proc/self/statm"};
  double size = 0;
  double pages = 0;
  file >> size >> pages;
  return pages * static_cast<double>(::sysconf(_SC_PAGESIZE)) / 1024;
}

/// Includes the kernel memory of all other processes, so it needs an idle machine.
double kernel_kib() {
  std::ifstream file{"/proc/meminfo"};
  double sum = 0;
  for (std::string name, unit; file >> name;) {
    double size = 0;
    file >> size;
    if (name == "Slab:" || name == "Percpu:") sum += size;
    std::getline(file, unit);
  }
  return sum;
}

TEST_CASE("size") {
  constexpr std::size_t kAdditional = 10;
  LargeNode large{vip_count(), 1 + kAdditional};
  const Netns& first = large.containers.at(0);

  const double began = milliseconds(CLOCK_MONOTONIC);
  large.register_containers(1);
  REQUIRE(first.run([] {
    return eventually([] { return connect_tcp(at("11.1.0.1:80")).error == 0; }, kHangLimit);
  }));
  report("connect_ms", milliseconds(CLOCK_MONOTONIC) - began);
  large.wait_until_programmed();

  first.run([] {
    const auto driver = open_table_reader();
    const double before = milliseconds(CLOCK_THREAD_CPUTIME_ID);
    REQUIRE(driver->read_counts().has_value());
    const double counted = milliseconds(CLOCK_THREAD_CPUTIME_ID);
    REQUIRE(driver->read().has_value());
    report("read_table_ms", milliseconds(CLOCK_THREAD_CPUTIME_ID) - counted);
    report("read_counts_ms", counted - before);
  });

  const double resident = resident_kib();
  const double kernel = kernel_kib();
  large.register_containers(1 + kAdditional);
  large.wait_until_programmed();
  report("daemon_kib", (resident_kib() - resident) / kAdditional);
  report("kernel_kib", (kernel_kib() - kernel) / kAdditional);
  CHECK(large.node.status().healthy);
}

/// Returns the most CPU time that the control thread spends between two of the next few requests.
double longest_pause_ms(const Node& node) {
  const auto worked = [](Balancer&) { return milliseconds(CLOCK_THREAD_CPUTIME_ID); };
  double longest = 0;
  double previous = node.call(worked);
  for (int request = 0; request < 20; ++request) {
    const double now = node.call(worked);
    longest = std::max(longest, now - previous);
    previous = now;
  }
  return longest;
}

TEST_CASE("changes") {
  constexpr int kChangedVips = 50;
  LargeNode large{vip_count(), 50};
  for (const std::size_t namespaces : {0U, 1U, 50U}) {
    large.register_containers(namespaces);
    large.wait_until_programmed();
    double pause = 0;
    const double before = milliseconds(CLOCK_PROCESS_CPUTIME_ID);
    for (int vip = 0; vip < kChangedVips; ++vip) {
      const Task extra = LargeNode::numbered_task(vip, LargeNode::kBackends);
      large.node.add(extra);
      pause = std::max(pause, longest_pause_ms(large.node));
      large.node.remove(extra);
      pause = std::max(pause, longest_pause_ms(large.node));
    }
    const std::string suffix = "_ms_" + std::to_string(namespaces);
    report("cpu" + suffix, (milliseconds(CLOCK_PROCESS_CPUTIME_ID) - before) / (2 * kChangedVips));
    report("pause" + suffix, pause);
  }
  CHECK(large.node.status().healthy);
}

}  // namespace
}  // namespace muster::lb
