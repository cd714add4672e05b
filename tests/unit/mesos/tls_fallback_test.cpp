// The choice between TLS and plain HTTP if the configuration has TLS files, but no scheme.

#include <algorithm>
#include <memory>
#include <string>

#include <doctest/doctest.h>

#include "observer_fixture.hpp"
#include "scripted_zookeeper.hpp"
#include "tls_fixture.hpp"

using namespace muster;
using namespace muster::mesos;
using namespace muster::mesos::testing;

namespace {

/// An observer with credentials, and a master in ZooKeeper whose name it must not need to resolve.
struct Discovered : Observed {
  explicit Discovered(bool has_tls) : Observed{0} {
    masters.push_back(
        std::make_unique<ScriptedMaster>(context, has_tls ? &authority.server : nullptr));
    master().allows_downgrade = true;
    master().script = {empty_stream()};
    zookeeper.set({{"json.info_0000000001", master_info(master().port(), "m.invalid")}});
    options.zookeeper =
        *ZkUrl::parse("zk://127.0.0.1:" + std::to_string(zookeeper.port()) + "/mesos");
    options.prefers_tls = true;
    options.access.ca_file = authority.ca_file;
    options.access.bearer_token = "t0ken";
  }
  Discovered(const Discovered&) = delete;
  Discovered& operator=(const Discovered&) = delete;
  ~Discovered() {
    bool joined = false;
    boost::asio::post(context, [this] { zookeeper.stop(); });
    boost::asio::co_spawn(context, zookeeper.join(),
                          [&](const std::exception_ptr&) { joined = true; });
    CHECK(until([&] { return joined; }));
    stop();
  }

  bool subscribes() {
    start();
    return until([&] { return observer->status().state == SessionState::subscribed; });
  }
  bool fails_with(const std::string& text) {
    start();
    return until([&] { return has_text(observer->status().last_error, text); });
  }

  Authority authority{"DNS:m.invalid"};
  ScriptedZooKeeper zookeeper{context};
};

}  // namespace

TEST_SUITE_BEGIN("mesos/io/tls_fallback");

TEST_CASE("a master that offers both schemes gets only TLS requests") {
  Discovered cluster{true};
  REQUIRE(cluster.subscribes());
  CHECK(cluster.master().plain_connections == 0);
  CHECK(std::ranges::count(cluster.master().sni, "m.invalid") >= 2);  // also for /version
  CHECK_FALSE(cluster.observer->status().fell_back_to_http);
}

TEST_CASE("a master's certificate may have its address instead of its name") {
  Discovered cluster{true};
  cluster.authority.serve(TestCertificate::make("m", &cluster.authority.root, "IP:127.0.0.1"));
  REQUIRE(cluster.subscribes());
  CHECK(cluster.master().plain_connections == 0);
  cluster.observer->restart();
  REQUIRE(cluster.until([&] { return cluster.master().requests.size() == 2; }));
  SSL_CTX* const server = cluster.authority.server.native_handle();
  CHECK(cluster.until([&] {  // only the first handshake has tried the name
    return SSL_CTX_sess_accept(server) - SSL_CTX_sess_accept_good(server) == 1;
  }));
}

TEST_CASE("one interrupted handshake does not expose the credentials") {
  Discovered cluster{true};
  cluster.master().dropped_handshakes = 1;
  REQUIRE(cluster.subscribes());
  CHECK(cluster.master().plain_connections == 1);  // /version, which is not among the requests
  CHECK(cluster.master().requests.size() == 1);
  CHECK_FALSE(cluster.observer->status().fell_back_to_http);
}

TEST_CASE("slow handshakes of a master that has used TLS do not expose the credentials") {
  Discovered cluster{true};
  cluster.options.connect_timeout = Duration{200};
  REQUIRE(cluster.subscribes());
  cluster.master().stalled_handshakes = 1'000;
  cluster.observer->restart();
  REQUIRE(cluster.until([&] { return cluster.master().plain_connections >= 3; }));  // /version
  CHECK_FALSE(cluster.observer->status().fell_back_to_http);
  CHECK(cluster.master().requests.size() == 1);
}

TEST_CASE("a master that returns without TLS keeps working") {
  Discovered cluster{true};
  REQUIRE(cluster.subscribes());
  cluster.master().dropped_handshakes = 1'000;
  cluster.observer->restart();
  CHECK(cluster.until([&] { return cluster.observer->status().fell_back_to_http; }));
}

TEST_CASE("a failed verification never falls back") {
  Discovered cluster{true};
  const Authority other;
  std::string expected;
  SUBCASE("another CA") {
    cluster.options.access.ca_file = other.ca_file;
    expected = "certificate verify failed";
  }
  SUBCASE("another host") {
    cluster.authority.serve(TestCertificate::make("m", &cluster.authority.root, "IP:127.0.0.2"));
    expected = "not valid for m.invalid";
  }
  SUBCASE("a missing CA file") {
    cluster.options.access.ca_file += ".missing";
    expected = "cannot load ca_file";
  }
  SUBCASE("a missing client certificate") {
    cluster.authority.want_client_certificates();
    expected = "mesos.cert_file";
  }
  REQUIRE(cluster.fails_with(expected));
  CHECK(cluster.master().plain_connections == 0);
}

TEST_CASE("a master without TLS works despite leftover files") {
  Discovered cluster{true};
  cluster.master().dropped_handshakes = 1'000;
  SUBCASE("valid files") {}
  SUBCASE("a deleted file") {
    cluster.options.access.ca_file += ".missing";
  }
  REQUIRE(cluster.subscribes());
  CHECK(cluster.observer->status().fell_back_to_http);
  CHECK(has_text(cluster.master().requests.at(0), "t0ken"));
  CHECK(cluster.master().dropped_handshakes == 998);  // later requests skip the handshake
}

TEST_CASE("a master that waits for the end of a ClientHello counts as one without TLS") {
  Discovered cluster{false};
  cluster.options.connect_timeout = Duration{200};
  REQUIRE(cluster.subscribes());
  CHECK(cluster.observer->status().fell_back_to_http);
}

TEST_CASE("the fallback ends when the master returns with TLS") {
  Discovered cluster{true};
  cluster.master().dropped_handshakes = 1'000;
  REQUIRE(cluster.subscribes());
  cluster.master().allows_downgrade = false;
  cluster.observer->restart();
  CHECK(cluster.until([&] { return !cluster.observer->status().fell_back_to_http; }));
}

TEST_CASE("a configured scheme is final") {
  Discovered cluster{true};
  cluster.options.prefers_tls = false;
  SUBCASE("HTTP") {
    REQUIRE(cluster.subscribes());
    CHECK(cluster.master().sni.empty());
    CHECK_FALSE(cluster.observer->status().fell_back_to_http);
  }
  SUBCASE("HTTPS") {
    cluster.options.zookeeper_https = true;
    cluster.master().dropped_handshakes = 1'000'000;
    cluster.zookeeper.set(
        {{"json.info_0000000001", master_info(cluster.master().port(), "localhost")}});
    REQUIRE(cluster.fails_with("check that the server uses TLS"));
    CHECK(cluster.master().plain_connections == 0);
  }
}

TEST_SUITE_END();
