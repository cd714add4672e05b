#include "base/io/backend_prober.hpp"

#include <optional>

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

}  // namespace
}  // namespace muster::lb
