// Certificate rotations during an open subscription.

#include <chrono>
#include <filesystem>
#include <memory>
#include <string>

#include <doctest/doctest.h>

#include "observer_fixture.hpp"
#include "tls_fixture.hpp"

using namespace muster;
using namespace muster::mesos;
using namespace muster::mesos::testing;

namespace {

/// An observer with a client certificate, which has subscribed to a TLS master.
struct Subscribed : Observed {
  explicit Subscribed(Duration grace, Duration probe_interval = std::chrono::hours{1})
      : Observed{0} {
    authority.want_client_certificates();
    masters.push_back(std::make_unique<ScriptedMaster>(context, &authority.server));
    master().script = {empty_stream(), {{answer("200 OK", "", "")}}};
    options.access.ca_file = authority.ca_file;
    options.access.cert_file = authority.cert_file;
    options.access.key_file = authority.key_file;
    options.access.bearer_token = "t0ken";
    options.rotation_grace = grace;
    options.probe_interval = probe_interval;
    start();
    REQUIRE(until([&] { return is_subscribed(); }));
  }
  Subscribed(const Subscribed&) = delete;
  Subscribed& operator=(const Subscribed&) = delete;
  ~Subscribed() { stop(); }

  /// Returns true while the first subscription is open and current.
  bool is_subscribed() const {
    const Observer::Status& status = observer->status();
    return status.state == SessionState::subscribed && status.last_error.empty() &&
           counts("muster_mesos_reconnects_total 0");
  }
  /// Also advances the file's time, whose resolution may be coarse.
  void replace(const std::string& name, const std::string& text) {
    const auto before = std::filesystem::last_write_time(authority.folder.path() / name);
    std::filesystem::last_write_time(authority.folder.put(name, text),
                                     before + std::chrono::seconds{5});
  }
  Observer::CertificateStatus check() {
    bool done = false;
    boost::asio::co_spawn(context, observer->check_certificates(),
                          [&](const std::exception_ptr& failure) { done = !failure; });
    REQUIRE(until([&] { return done; }));
    return observer->status().certificates;
  }

  Authority authority;
  TestCertificate other_ca = TestCertificate::make("other", nullptr, "");
  TestCertificate renewed = TestCertificate::make("renewed", &authority.root, "");
};

constexpr Duration kLongGrace = std::chrono::hours{1};

}  // namespace

TEST_SUITE_BEGIN("mesos/io/certificate_check");

TEST_CASE("a wrong CA is reported until it is repaired, and the subscription stays") {
  Subscribed node{kLongGrace};
  CHECK(node.check().error == "");
  CHECK_FALSE(has_text(node.master().requests.back(), "t0ken"));
  node.replace("ca.pem", node.other_ca.certificate_pem());
  const auto status = node.check();
  CHECK(status.is_confirmed);
  CHECK(has_text(status.error, "mesos.ca_file"));
  CHECK(node.counts("muster_mesos_problems_total{kind=\"certificates\"} 1"));
  node.replace("ca.pem", node.authority.root.certificate_pem());
  CHECK(node.check().error == "");
  CHECK(node.is_subscribed());
}

TEST_CASE("other failed rotations are reported") {
  Subscribed node{Duration{0}};
  std::string expected = "mesos.cert_file";
  SUBCASE("a server certificate of another CA") {
    node.authority.serve(TestCertificate::make("master", &node.other_ca, "IP:127.0.0.1"));
    expected = "certificate verify failed";
  }
  SUBCASE("a key that does not match") {
    node.replace("client.key", node.renewed.key_pem());
    expected = "key_file";
  }
  SUBCASE("a client certificate of another CA") {
    const auto foreign = TestCertificate::make("muster", &node.other_ca, "");
    node.replace("client.pem", foreign.certificate_pem());
    node.replace("client.key", foreign.key_pem());
  }
  SUBCASE("a client certificate for which the master closes the connection") {
    node.replace("client.pem", node.renewed.certificate_pem());
    node.replace("client.key", node.renewed.key_pem());
    node.master().script.clear();
  }
  const auto status = node.check();
  CAPTURE(status.error);
  CHECK(status.is_confirmed);
  CHECK(has_text(status.error, expected));
}

TEST_CASE("replacing a certificate and its key in two steps is no problem") {
  Subscribed node{kLongGrace};
  node.replace("client.pem", node.renewed.certificate_pem());
  CHECK_FALSE(node.check().is_confirmed);
  node.replace("client.key", node.renewed.key_pem());
  CHECK(node.check().error == "");
  CHECK(node.master().shown == "/CN=renewed");
  CHECK_FALSE(has_text(node.metrics(), "kind=\"certificates\""));
}

TEST_CASE("an unreachable master is not a certificate problem") {
  Subscribed node{Duration{0}};
  boost::asio::post(node.context, [&node] { node.master().stop(); });
  CHECK(node.check().error == "");
}

TEST_CASE("a proxy that closes each check is not a certificate problem, even after a rotation") {
  Subscribed node{Duration{0}};
  node.master().script.clear();
  CHECK(node.check().error == "");
  node.replace("client.pem", node.renewed.certificate_pem());
  node.replace("client.key", node.renewed.key_pem());
  CHECK(node.check().error == "");
}

TEST_CASE("probes that fail their verification do not make a subscription stale") {
  Subscribed node{kLongGrace, Duration{100}};
  REQUIRE(node.until([&] { return node.master().requests.size() >= 3; }));
  node.replace("ca.pem", node.other_ca.certificate_pem());
  SSL_CTX* const server = node.authority.server.native_handle();
  const long handshakes = SSL_CTX_sess_accept(server);
  REQUIRE(node.until([&] { return SSL_CTX_sess_accept(server) >= handshakes + 4; }));
  CHECK(node.until([&] { return node.observer->status().last_error.empty(); }));
}

TEST_SUITE_END();
