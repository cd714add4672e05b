#include "host/system.hpp"

#include <cstdlib>

#include <doctest/doctest.h>

#include "tests/support/test_folder.hpp"

namespace muster::host {
namespace {

namespace fs = std::filesystem;

TEST_CASE("check_system reports the distribution and the CA bundle") {
  for (const char* name : {"SSL_CERT_FILE", "SSL_CERT_DIR"})
    ::unsetenv(name);  // they take precedence
  const muster::testing::TestFolder root;
  fs::create_directories(root.path() / "etc/pki/tls/certs");
  CHECK(check_system(root.path()).at(0).what.starts_with("unknown distribution, Linux "));
  root.put("etc/os-release", "NAME=Rocky\r\nPRETTY_NAME=\"Rocky Linux 9\"\r\n");
  auto found = check_system(root.path());
  REQUIRE(found.size() == 2);
  CHECK(found[0].what.starts_with("Rocky Linux 9, Linux "));
  CHECK(found[1].level == PreflightResult::Level::advice);
  root.put("etc/pki/tls/certs/ca-bundle.crt", "x");
  found = check_system(root.path());
  CHECK(found[1].remedy.empty());
  CHECK(found[1].what.starts_with((root.path() / "etc/pki/tls/certs/ca-bundle.crt").string()));
}

}  // namespace
}  // namespace muster::host
