#include "base/io/backend_prober.hpp"

#include <cerrno>
#include <optional>
#include <sys/resource.h>
#include <vector>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <doctest/doctest.h>

#include "tests/support/lb_samples.hpp"

namespace muster::lb {
namespace {

using boost::asio::ip::tcp;

TEST_CASE("a probe reports whether the backend accepts or refuses connections") {
  boost::asio::io_context context;
  tcp::acceptor listener{context, {boost::asio::ip::address_v4::loopback(), 0}};
  const auto port = testing::port(listener.local_endpoint().port());
  const Endpoint backend{testing::ip("127.0.0.1"), port};
  const auto prober = std::make_shared<BackendProber>(context.get_executor());
  const auto probe = [&] {
    std::optional<ProbeResult> result;
    prober->start(backend, false, [&](ProbeResult received) { result = received; });
    CHECK_FALSE(result);  // the callback is asynchronous
    context.restart();
    context.run();
    return result;
  };
  CHECK(probe() == ProbeResult::accepted);
  listener.close();
  CHECK(probe() == ProbeResult::refused);
  // After stop(), the callback is not called and no work remains.
  std::optional<ProbeResult> result;
  prober->start(backend, false, [&](ProbeResult received) { result = received; });
  prober->stop();
  context.restart();
  context.run();
  CHECK_FALSE(result);
}

TEST_CASE("a diagnosis distinguishes errors of the path from errors of this host") {
  const auto diagnose = [](int number) {
    return diagnose_probe(ErrorCode{number, boost::system::system_category()});
  };
  for (const int number : {ENETUNREACH, EHOSTUNREACH, ENOPROTOOPT, EHOSTDOWN, EACCES, EINVAL}) {
    CHECK(diagnose(number) == ProbeResult::unreachable);
  }
  for (const int number : {EMFILE, ENFILE, ENOBUFS, ENOMEM, EADDRNOTAVAIL, EADDRINUSE}) {
    CHECK_FALSE(diagnose(number));
  }
  CHECK(diagnose(0) == ProbeResult::accepted);
  CHECK(diagnose(ECONNRESET) == ProbeResult::accepted);
  CHECK(diagnose(ECONNREFUSED) == ProbeResult::refused);
  CHECK(diagnose(ETIMEDOUT) == ProbeResult::timed_out);
}

TEST_CASE("a probe without a free descriptor ejects nothing, and gives no diagnosis") {
  boost::asio::io_context context;
  const tcp::acceptor listener{context, {boost::asio::ip::address_v4::loopback(), 0}};
  const Endpoint backend{testing::ip("127.0.0.1"), testing::port(listener.local_endpoint().port())};
  const auto prober = std::make_shared<BackendProber>(
      context.get_executor(), BackendProber::Options{BackendProber::kTimeout, true});
  std::vector<ProbeResult> results;
  std::vector<std::optional<ProbeResult>> diagnoses;
  const auto start_probes = [&](bool is_protected) {
    prober->start(backend, is_protected, [&](ProbeResult result) { results.push_back(result); });
    prober->connect(backend, is_protected,
                    [&](const ErrorCode& error) { diagnoses.push_back(diagnose_probe(error)); });
  };
  // UBSan opens a pipe when it first checks a dynamic type, so these probes run before the limit.
  start_probes(false);
  context.run();
  REQUIRE(diagnoses == std::vector{std::optional{ProbeResult::accepted}});
  context.restart();
  results.clear();
  diagnoses.clear();

  rlimit original{};
  REQUIRE(getrlimit(RLIMIT_NOFILE, &original) == 0);
  const rlimit exhausted{0, original.rlim_max};
  REQUIRE(setrlimit(RLIMIT_NOFILE, &exhausted) == 0);
  for (const bool is_protected : {false, true}) start_probes(is_protected);
  REQUIRE(setrlimit(RLIMIT_NOFILE, &original) == 0);
  context.run();
  CHECK(results == std::vector{ProbeResult::accepted, ProbeResult::accepted});
  CHECK(diagnoses == std::vector<std::optional<ProbeResult>>(2));
}

}  // namespace
}  // namespace muster::lb
