#pragma once

#include <string>
#include <string_view>

#include <boost/asio/ssl/context.hpp>

#include "cluster_text.hpp"
#include "scripted_master.hpp"
#include "tests/support/test_certificates.hpp"
#include "tests/support/test_folder.hpp"

namespace muster::mesos::testing {

using muster::testing::TestCertificate;
using muster::testing::TestFolder;
namespace ssl = boost::asio::ssl;

inline Reply empty_stream() {
  return {{stream_head(),
           chunk(record(subscribed(get_state("", agent_v1("S0", "slave(1)@10.0.0.1:5051"), ""))))},
          true};
}

inline bool has_text(const std::string& text, std::string_view part) {
  return text.contains(part);
}

/// A private CA, a server's TLS context, and a client's files.
struct Authority {
  TestFolder folder;
  TestCertificate root = TestCertificate::make("root", nullptr, "");
  TestCertificate client = TestCertificate::make("muster", &root, "", 7200);
  ssl::context server{ssl::context::tls_server};
  std::string ca_file = folder.put("ca.pem", root.certificate_pem());
  std::string cert_file = folder.put("client.pem", client.certificate_pem());
  std::string key_file = folder.put("client.key", client.key_pem());

  explicit Authority(const std::string& names = "IP:127.0.0.1", long valid_seconds = 3600) {
    serve(TestCertificate::make("master", &root, names, valid_seconds));
  }
  void serve(const TestCertificate& with) {
    const std::string chain = with.certificate_pem();
    server.use_certificate_chain({chain.data(), chain.size()});
    const std::string key = with.key_pem();
    server.use_private_key({key.data(), key.size()}, ssl::context::pem);
  }
  void want_client_certificates() {
    server.set_verify_mode(ssl::verify_peer | ssl::verify_fail_if_no_peer_cert);
    server.load_verify_file(ca_file);
  }
};

}  // namespace muster::mesos::testing
