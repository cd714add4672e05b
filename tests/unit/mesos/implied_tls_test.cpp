// Connections to masters if the configuration has a secret and TLS files, but no scheme.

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
  Discovered() : Observed{0} {
    masters.push_back(std::make_unique<ScriptedMaster>(context, &authority.server));
    master().allows_downgrade = true;
    master().script = {empty_stream()};
    zookeeper.set({{"json.info_0000000001", master_info(master().port(), "m.invalid")}});
    options.zookeeper =
        *ZkUrl::parse("zk://127.0.0.1:" + std::to_string(zookeeper.port()) + "/mesos");
    options.implied_tls = true;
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

TEST_SUITE_BEGIN("mesos/io/implied_tls");

TEST_CASE("a master that offers both schemes gets only TLS requests") {
  Discovered cluster;
  REQUIRE(cluster.subscribes());
  CHECK(cluster.master().plain_connections == 0);
  CHECK(std::ranges::count(cluster.master().sni, "m.invalid") >= 2);  // also for /version
}

TEST_CASE("a master's certificate may have its address instead of its name") {
  Discovered cluster;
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

TEST_CASE("an interrupted handshake is repeated") {
  Discovered cluster;
  cluster.master().dropped_handshakes = 1;
  REQUIRE(cluster.subscribes());
  CHECK(cluster.master().plain_connections == 0);
  CHECK(cluster.master().requests.size() == 1);
}

TEST_CASE("a failed verification does not expose the credentials") {
  Discovered cluster;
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

TEST_CASE("a master that ignores the handshake gets no plain request") {
  Discovered cluster;
  cluster.options.connect_timeout = Duration{200};
  int* handshakes = &cluster.master().dropped_handshakes;
  SUBCASE("it closes the connection") {}
  SUBCASE("it stays silent") {
    handshakes = &cluster.master().stalled_handshakes;
  }
  *handshakes = 1'000;
  REQUIRE(cluster.fails_with("mesos.https = false"));
  REQUIRE(cluster.until([&] { return *handshakes <= 997; }));
  *handshakes = 0;
  CHECK(
      cluster.until([&] { return cluster.observer->status().state == SessionState::subscribed; }));
  CHECK(cluster.master().plain_connections == 0);
}

TEST_CASE("a configured scheme is final") {
  Discovered cluster;
  cluster.options.implied_tls = false;
  SUBCASE("HTTP") {
    REQUIRE(cluster.subscribes());
    CHECK(cluster.master().sni.empty());
    CHECK(has_text(cluster.master().requests.at(0), "t0ken"));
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
