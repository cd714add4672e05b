#include "dns/core/resolv_conf.hpp"

#include <arpa/inet.h>
#include <array>
#include <cstdint>
#include <random>
#include <string>

#include <doctest/doctest.h>

#include "base/resolv_conf.hpp"
#include "base/text.hpp"
#include "tests/support/seeds.hpp"

namespace muster::dns {
namespace {

std::string listed_servers(const std::string& text) {
  return join(parse_resolv_conf(text, {}), " ", [](const Upstream& server) {
    return server.endpoint.address.to_string() + (server.tcp_only ? "/tcp" : "");
  });
}

TEST_CASE("resolv.conf: the servers of lines that glibc ignores come last") {
  for (const std::string ignored :
       {"\xef\xbb\xbfnameserver 10.0.0.2", "\tnameserver 10.0.0.2", "nameserver 10.0.0.2\r",
        "nameserver 10.0.0.2#old", "nameserver 10.0.0.2;"}) {
    CAPTURE(ignored);
    CHECK(listed_servers(ignored + "\nnameserver 10.0.0.1 # new\r\n") == "10.0.0.1 10.0.0.2");
  }
  CHECK(listed_servers("nameserver 10.0.0.2\r\nnameserver ::2\r\n") == "10.0.0.2 ::2");
}

TEST_CASE("resolv.conf: the servers after muster are fallbacks, if muster is the first") {
  const auto divided = [](const std::string& servers, const char* listen) {
    std::string text;
    for (const auto server : split(servers, " "))
      text += "nameserver " + std::string{server} + '\n';
    const FallbackSetup setup =
        find_fallbacks(parse_resolv_conf(text, {}), {*Endpoint::parse(listen)});
    const auto to_text = [](const IpAddress& address) { return address.to_string(); };
    return join(setup.own, " ", to_text) + '|' + join(setup.fallbacks, " ", to_text);
  };
  CHECK(divided("127.0.0.1 10.0.0.2 fe80::1%eth0", "127.0.0.1:53") == "127.0.0.1|10.0.0.2 fe80::1");
  CHECK(divided("127.0.0.1 127.0.0.2 10.0.0.2", "0.0.0.0:53") == "127.0.0.1 127.0.0.2|10.0.0.2");
  CHECK(divided("127.0.0.1", "127.0.0.1:53") == "|");
  CHECK(divided("10.0.0.2 127.0.0.1 10.0.0.3", "127.0.0.1:53") == "|");
  CHECK(divided("127.0.0.1 10.0.0.2", "127.0.0.1:8053") == "|");
}

TEST_CASE("resolv.conf: use-vc applies to all servers") {
  CHECK(listed_servers("nameserver ::1\noptions ndots:2 use-vc\r\nnameserver ::2") ==
        "::1/tcp ::2/tcp");
  CHECK(listed_servers("nameserver ::1\n#options use-vc\nsearch use-vc\n") == "::1");
}

TEST_CASE("resolv.conf: an option is any word that starts with its name, even after a #") {
  CHECK(has_resolver_option("options rotate,timeout:1\n", "rotate"));
  CHECK(has_resolver_option("options timeout:1 # rotate\n", "rotate"));
  CHECK_FALSE(has_resolver_option("options timeout:1,rotate\n options rotate\n", "rotate"));
}

TEST_CASE("resolv.conf: IPv4 addresses are read as inet_aton() reads them") {
  constexpr std::array kParts{"0",   "1",   "001", "010",   "08",       "0x1f",       "0XA", "10",
                              "255", "256", "",    "65536", "16777216", "4294967296", "-1",  "a"};
  muster::testing::for_each_seed(2000, [&](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    std::mt19937_64 random{seed};
    std::string word = kParts.at(random() % kParts.size());
    for (auto dots = random() % 5; dots > 0; --dots) {
      word.append(".").append(kParts.at(random() % kParts.size()));
    }
    in_addr address{};
    std::array<char, INET_ADDRSTRLEN> expected{};
    if (inet_aton(word.c_str(), &address) != 0) {
      inet_ntop(AF_INET, &address, expected.data(), expected.size());
    }
    CAPTURE(word);
    CHECK(listed_servers("nameserver " + word) == std::string{expected.data()});
  });
}

}  // namespace
}  // namespace muster::dns
