#include <chrono>
#include <filesystem>

#include <boost/asio/ssl/context.hpp>
#include <doctest/doctest.h>

#include "cluster_text.hpp"
#include "observer_fixture.hpp"
#include "scripted_zookeeper.hpp"
#include "tls_fixture.hpp"

using namespace muster;
using namespace muster::mesos;
using namespace muster::mesos::testing;

TEST_SUITE_BEGIN("mesos/io/observer TLS");

TEST_CASE("a master without a good certificate is not asked, and gets no credentials") {
  struct Row {
    const char* what;
    std::string names;
    long valid_seconds;
    bool own_ca;
    const char* error;
  };
  const Row rows[] = {
      {"another host's", "IP:127.0.0.2,DNS:localhost", 3600, true, "not valid for 127.0.0.1"},
      {"nobody's", "", 3600, true, "certificate verify failed: IP address mismatch"},
      {"one that has ended", "IP:127.0.0.1", -60, true, "certificate has expired"},
      {"one of an authority that is not ours", "IP:127.0.0.1", 3600, false,
       "mesos.ca_file must contain"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.what);
    Authority authority{row.names, row.valid_seconds};
    Authority other;
    Observed observed{1, &authority.server};
    observed.options.access.ca_file = row.own_ca ? authority.ca_file : other.ca_file;
    observed.options.access.bearer_token = "t0ken";
    observed.master().script = {empty_stream()};
    observed.start();
    REQUIRE(observed.until(
        [&] { return has_text(observed.observer->status().last_error, row.error); }));
    CHECK(observed.master().requests.empty());
    CHECK(observed.seen.empty());
  }
}

TEST_CASE("files that are no certificates are said, and no connection is made") {
  Authority authority;
  Observed observed{1, &authority.server};
  ObserverOptions& options = observed.options;
  options.access.ca_file = authority.ca_file;
  options.access.cert_file = authority.cert_file;
  options.access.key_file = authority.key_file;
  std::string error;
  SUBCASE("no such file") {
    options.access.ca_file = (authority.folder.path() / "none").string();
    error = "ca_file";
  }
  SUBCASE("no certificate in it") {
    options.access.cert_file = authority.folder.put("junk", "junk");
    error = "cert_file";
  }
  SUBCASE("another one's key") {
    options.access.key_file = authority.folder.put("other", authority.root.key_pem());
    error = "key_file";
  }
  SUBCASE("a key that needs a password, which nobody is asked for") {
    options.access.key_file = authority.folder.put("locked", authority.client.key_pem("hunter2"));
    error = "key_file";
  }
  observed.start();
  REQUIRE(observed.until([&] { return has_text(observed.observer->status().last_error, error); }));
  CHECK(observed.master().sni.empty());
}

TEST_CASE("a private authority's master is asked by https, and when it ends is a metric") {
  Authority authority;
  Observed observed{1, &authority.server};
  observed.options.access.ca_file = authority.ca_file;
  observed.options.access.bearer_token = "t0ken";
  observed.master().script = {empty_stream()};
  observed.start();
  REQUIRE(observed.until([&] { return !observed.seen.empty(); }));
  CHECK(has_text(observed.master().requests.at(0), "Authorization: Bearer t0ken\r\n"));
  CHECK(observed.master().sni.at(0).empty());  // RFC 6066 §3: an address is no server name
  CHECK(observed.master().shown.empty());
  const std::string metrics = observed.metrics();
  const std::string series = "expiry_timestamp_seconds{certificate=\"master\"} ";
  REQUIRE(has_text(metrics, series));
  const double ends = std::stod(metrics.substr(metrics.find(series) + series.size()));
  const auto now =
      std::chrono::duration<double>(std::chrono::system_clock::now().time_since_epoch());
  CHECK(ends > now.count() + 3000);
  CHECK(ends < now.count() + 4200);
  const http::Validity& its = observed.observer->certificates().at("master");
  CHECK(static_cast<double>(its.ends) == ends);
  CHECK(static_cast<double>(its.begins) <= now.count());
  CHECK_FALSE(has_text(metrics, "certificate=\"client\""));
  CHECK_FALSE(has_text(metrics, "t0ken"));
}

TEST_CASE("a name is sent as server name and checked") {
  Authority authority{"DNS:localhost"};
  Observed observed{1, &authority.server};
  observed.options.access.ca_file = authority.ca_file;
  observed.options.masters = {
      *MasterUrl::parse("https://localhost:" + std::to_string(observed.master().port()))};
  observed.master().script = {empty_stream()};
  observed.start();
  REQUIRE(observed.until([&] { return !observed.seen.empty(); }));
  CHECK(observed.master().sni.at(0) == "localhost");
}

TEST_CASE("a TLS error names the setting that causes it") {
  Authority authority{"DNS:other.example,IP:127.0.0.1"};
  Observed observed{1, &authority.server};
  observed.options.access.ca_file = authority.ca_file;
  const std::string port = std::to_string(observed.master().port());
  std::string expected;
  SUBCASE("no CA") {
    observed.options.access.ca_file.clear();
    expected = "set mesos.ca_file";
  }
  SUBCASE("another name") {
    observed.options.masters = {*MasterUrl::parse("https://localhost:" + port)};
    expected = "not valid for localhost";
  }
  SUBCASE("plain HTTP") {
    observed.options.masters = {*MasterUrl::parse("http://127.0.0.1:" + port)};
    expected = "https:// in mesos.masters";
  }
  SUBCASE("no client certificate with TLS 1.2") {
    authority.want_client_certificates();
    authority.server.set_options(ssl::context::no_tlsv1_3);
    expected = "set mesos.cert_file";
  }
  SUBCASE("a connection that closes after the handshake") {
    observed.options.access.cert_file = authority.cert_file;
    observed.options.access.key_file = authority.key_file;
    expected = "names this node";
  }
  observed.start();
  const std::string& error = observed.observer->status().last_error;
  REQUIRE(observed.until([&] { return !error.empty(); }));
  CAPTURE(error);
  CHECK(has_text(error, expected));
  CHECK_FALSE(has_text(error, ": cannot connect: "));
}

TEST_CASE("a master that wants a certificate gets ours") {
  Authority authority;
  authority.want_client_certificates();
  Observed observed{1, &authority.server};
  observed.options.access.ca_file = authority.ca_file;
  observed.master().script = {empty_stream()};
  SUBCASE("where we have one") {
    observed.options.access.cert_file = authority.cert_file;
    observed.options.access.key_file = authority.key_file;
    observed.start();
    REQUIRE(observed.until([&] { return !observed.seen.empty(); }));
    CHECK(observed.master().shown == "/CN=muster");
    CHECK(has_text(observed.metrics(), "certificate=\"client\""));
  }
  SUBCASE("and where we have none it refuses us") {
    observed.start();
    REQUIRE(observed.until([&] { return !observed.observer->status().last_error.empty(); }));
    CHECK(has_text(observed.observer->status().last_error, "set mesos.cert_file"));
    CHECK(observed.seen.empty());
  }
}

TEST_CASE("a renewed certificate is shown with the next connection") {
  Authority authority;
  authority.want_client_certificates();
  Observed observed{1, &authority.server};
  observed.options.access.ca_file = authority.ca_file;
  observed.options.access.cert_file = authority.cert_file;
  observed.options.access.key_file = authority.key_file;
  observed.master().script = {empty_stream()};
  observed.start();
  REQUIRE(observed.until([&] { return observed.seen.size() == 1; }));
  const auto next = TestCertificate::make("muster-renewed", &authority.root, "");
  authority.folder.put("client.pem", next.certificate_pem());
  authority.folder.put("client.key", next.key_pem());
  // File systems may count time in steps longer than this test takes.
  for (const std::string& file : {authority.cert_file, authority.key_file}) {
    std::filesystem::last_write_time(
        file, std::filesystem::last_write_time(file) + std::chrono::seconds{5});
  }
  observed.observer->restart();
  REQUIRE(observed.until([&] { return observed.seen.size() == 2; }));
  CHECK(observed.master().shown == "/CN=muster-renewed");
}

TEST_CASE("https is not left for http, wherever a master sends us") {
  Authority authority;
  Observed observed{1, &authority.server};
  observed.options.access.ca_file = authority.ca_file;
  observed.options.access.bearer_token = "t0ken";
  observed.options.masters = {*MasterUrl::parse(observed.master().url())};
  observed.masters.push_back(std::make_unique<ScriptedMaster>(observed.context));
  const ScriptedMaster& plain = observed.master(1);
  observed.master().script = {
      {{answer("307 Temporary Redirect", "Location: " + plain.url() + "\r\n", "")}, false}};
  observed.start();
  REQUIRE(
      observed.until([&] { return has_text(observed.observer->status().last_error, "redirect"); }));
  CHECK(plain.requests.empty());
}

TEST_SUITE_END();
