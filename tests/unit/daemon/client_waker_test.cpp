#include "daemon/lb/client_waker.hpp"

#include <cstdint>

#include <doctest/doctest.h>

namespace muster::daemon {
namespace {

lb::TcpConnection connection_from(std::uint32_t client) {
  const auto byte = [client](unsigned shift) { return static_cast<std::uint8_t>(client >> shift); };
  const Endpoint server = *Endpoint::parse("10.0.0.1:80");
  return {server, {IpAddress{IpAddress::V4{9, byte(16), byte(8), byte(0)}}, server.port}, server};
}

TEST_CASE("resets above the queue's limit are counted as errors") {
  Runtime runtime{Config{}};
  RecentChanges changes;
  prometheus::Registry registry;
  ResetReporter reporter{registry, changes};
  const auto errors = [&registry] {
    for (const auto& family : registry.Collect()) {
      if (family.name.ends_with("errors_total")) return family.metric.at(0).counter.value;
    }
    return -1.0;
  };
  ClientWaker waker{runtime, reporter};  // it never runs, and so sends nothing
  for (std::uint32_t client = 0; client < 100'000; ++client) {
    waker.wake({connection_from(client)}, lb::Wake::reset);
  }
  CHECK(errors() == 0);
  waker.wake({connection_from(100'000)}, lb::Wake::reset);
  CHECK(errors() == 1);
}

}  // namespace
}  // namespace muster::daemon
