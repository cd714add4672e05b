#include "host/port_owner.hpp"

#include <filesystem>
#include <fstream>
#include <sys/stat.h>
#include <unistd.h>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/udp.hpp>
#include <boost/asio/ip/v6_only.hpp>
#include <boost/system/errc.hpp>
#include <doctest/doctest.h>

#include "tests/support/test_folder.hpp"
#include "tests/unit/daemon/message_checks.hpp"

namespace muster::host {
namespace {

namespace asio = boost::asio;
namespace errc = boost::system::errc;

std::string own() {
  return " (pid " + std::to_string(::getpid()) + ')';
}

Endpoint at(const char* address, std::uint16_t port) {
  return {*IpAddress::parse(address), *Port::from(port)};
}

TEST_CASE("who has a port is named: this very process here") {
  asio::io_context context;
  const asio::ip::udp::socket udp{context, {asio::ip::make_address("127.0.0.1"), 0}};
  const std::uint16_t port = udp.local_endpoint().port();
  CHECK(port_owner({at("127.0.0.1", port)}).ends_with(own()));
  CHECK(port_owner({at("0.0.0.0", port)}).ends_with(own()));
  CHECK(port_owner({at("127.0.0.2", port)}).empty());
  CHECK(port_owner({at("127.0.0.1", port)}, Transport::tcp).empty());

  const asio::ip::tcp::acceptor tcp{context, {asio::ip::make_address("0.0.0.0"), 0}};
  CHECK(port_owner({at("127.0.0.9", tcp.local_endpoint().port())}).ends_with(own()));
}

TEST_CASE("an IPv6 wildcard listener holds the IPv4 port only if it is dual-stack") {
  asio::io_context context;
  for (const bool is_v6_only : {false, true}) {
    asio::ip::tcp::acceptor tcp{context, asio::ip::tcp::v6()};
    tcp.set_option(asio::ip::v6_only{is_v6_only});
    tcp.bind({asio::ip::tcp::v6(), 0});
    tcp.listen();
    const std::uint16_t port = tcp.local_endpoint().port();
    CHECK(port_owner({at("::1", port)}, Transport::tcp).ends_with(own()));
    CHECK(port_owner({at("127.0.0.1", port)}, Transport::tcp).ends_with(own()) != is_v6_only);
  }
}

TEST_CASE("a socket that systemd keeps for a service is the service's") {
  asio::io_context context;
  asio::ip::udp::socket udp{context, {asio::ip::make_address("127.0.0.1"), 0}};
  struct stat status {};
  REQUIRE(::fstat(udp.native_handle(), &status) == 0);
  const muster::testing::TestFolder proc;
  const auto add_holder = [&](const std::string& pid, const char* name) {
    std::filesystem::create_directories(proc.path() / pid / "fd");
    std::filesystem::create_symlink("socket:[" + std::to_string(status.st_ino) + ']',
                                    proc.path() / pid / "fd" / "9");
    std::ofstream{proc.path() / pid / "comm"} << name << '\n';
  };
  const std::vector<Endpoint> wanted{at("127.0.0.1", udp.local_endpoint().port())};
  const auto owner = [&] { return port_owner(wanted, Transport::udp_and_tcp, proc.path()); };
  CHECK(owner().starts_with("a process of user "));
  add_holder("1", "systemd");
  CHECK(owner() == "systemd (pid 1)");
  add_holder("812", "muster");
  CHECK(owner() == "muster (pid 812)");
}

TEST_CASE("an address that cannot be listened on comes with what to do") {
  asio::io_context context;
  const asio::ip::udp::socket udp{context, {asio::ip::make_address("127.0.0.1"), 0}};
  const std::vector<Endpoint> taken{at("127.0.0.1", udp.local_endpoint().port())};
  const auto advice = [&](errc::errc_t error) {
    return bind_advice(make_error_code(error), taken, "dns.listen");
  };
  muster::testing::check_mentions(advice(errc::address_in_use), {own(), "dns.listen"});
  muster::testing::check_mentions(advice(errc::address_not_available), {"dns.listen"});
  CHECK(advice(errc::address_not_available).find(own()) == std::string::npos);
  muster::testing::check_mentions(advice(errc::permission_denied),
                                  {"CAP_NET_BIND_SERVICE", "dns.listen"});
  CHECK(advice(errc::io_error).empty());
}

}  // namespace
}  // namespace muster::host
