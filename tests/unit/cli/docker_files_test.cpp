#include "cli/setup/docker_files.hpp"

#include <random>

#include <boost/json/parse.hpp>
#include <doctest/doctest.h>

#include "cli/setup/docker_engine.hpp"
#include "cli/setup/network_docker.hpp"
#include "config/config.hpp"
#include "tests/support/seeds.hpp"

namespace muster::cli {
namespace {

using NameServers = std::vector<std::string>;

TEST_CASE("invalid Docker settings are rejected with a reason") {
  for (const char* text : {"{", "[]", "{\"dns\": \"8.8.8.8\"}", "{\"dns\": [1]}", "{\"a\": 1,}",
                           "// comment\n{}", "{\"dns\": [], \"\\u0064ns\": []}"}) {
    CAPTURE(text);
    const auto settings = parse_docker_settings(text);
    REQUIRE_FALSE(settings.has_value());
    CHECK_FALSE(settings.error().empty());
  }
}

TEST_CASE("setting Docker's name servers changes only that key") {
  const std::pair<std::string, std::string> cases[] = {
      {"", "{\n  \"dns\": [\"a\"]\n}\n"},
      {"{}", R"({"dns": ["a"]})"},
      {"\xEF\xBB\xBF{\r\n\t\"x\": 1.50\r\n}",
       "\xEF\xBB\xBF{\r\n\t\"dns\": [\"a\"],\r\n\t\"x\": 1.50\r\n}"},
      {R"({"x": {"dns": 1}, "dns" : null })", R"({"x": {"dns": 1}, "dns" : ["a"] })"},
      {R"({"x": "\",\"dns\":","dns":["b","c"]})", R"({"x": "\",\"dns\":","dns":["a"]})"}};
  for (const auto& row : cases) {
    CAPTURE(row.first);
    REQUIRE(parse_docker_settings(row.first).has_value());
    CHECK(with_docker_dns(row.first, NameServers{"a"}) == row.second);
  }
}

TEST_CASE("adding and removing Docker's name servers restores any settings file") {
  testing::for_each_seed(200, [](std::uint64_t seed) {
    CAPTURE(seed);
    std::mt19937_64 random{seed};
    const auto pick = [&random](const NameServers& from) { return from[random() % from.size()]; };
    const auto space = [&pick] { return pick({"", " ", "\n  ", "\r\n\t"}); };
    std::string text = space() + '{';
    for (std::uint64_t count = random() % 5; count > 0; --count) {
      text += space() + "\"key" + std::to_string(count) + '"' + space() + ':' + space() +
              pick({"1e3", "null", R"("}\\")", R"(["dns", {}])", R"({"dns": ["b"]})"}) + space() +
              (count > 1 ? "," : "");
    }
    text += '}' + space();
    const std::string edited = with_docker_dns(text, NameServers{"a"});
    boost::json::object expected = boost::json::parse(text).as_object();
    expected["dns"] = boost::json::array{"a"};
    CHECK(boost::json::parse(edited).as_object() == expected);
    CHECK(with_docker_dns(edited, std::nullopt) == text);
  });
}

TEST_CASE("the userland proxy can be turned off and restored") {
  for (const std::string text : {R"({"bip": "10.9.0.1/24"})", R"({"userland-proxy": true})"}) {
    const std::string edited = with_docker_proxy(text, false);
    CHECK(parse_docker_settings(edited)->userland_proxy == false);
    CHECK(with_docker_proxy(edited, parse_docker_settings(text)->userland_proxy) == text);
  }
}

TEST_CASE("Docker's DNS address can be link-local") {
  const auto address = IpAddress::parse("169.254.123.1");
  const std::string text = with_docker_section("mesos.masters = \"http://m:5050\"\n", address);
  CHECK(config::parse_config(text, "test").docker.dns_address == address);
}

TEST_CASE("the docker section enables DNS and firewall rules, and can be removed again") {
  const auto address = IpAddress::parse("172.17.0.1");
  for (const std::string ending : {"", "\n", "\r\n", "\n\n# comment"}) {
    const std::string text = "mesos.masters = \"http://m:5050\"" + ending;
    const std::string edited = with_docker_section(text, address);
    const config::Config config = config::parse_config(edited, "test");
    CHECK(config.lb.forward_accept);
    REQUIRE(config.dns.listen.size() == 2);
    CHECK(config.dns.listen[1].address == address);
    CHECK(without_docker_section(edited) == text);
    CHECK(without_docker_section(edited + "[log]\n").ends_with("\n[log]\n"));
  }
}

TEST_CASE("removing the docker section also removes the edits inside it") {
  const std::string before = "mesos.masters = \"http://m:5050\"\n[lb]\nenabled = true\n";
  const std::string installed = with_docker_section(before, IpAddress::parse("172.17.0.1"));
  const std::pair<std::string, std::string> edits[] = {
      {"dns_address =", "# our bridge\ndns_address ="},
      {"dns_address =", "\n  \"dns_address\" ="},
      {"[docker]", "# note\n[ docker ]  # [x]"}};
  for (const auto& edit : edits) {
    CAPTURE(edit.second);
    std::string text = installed;
    text.replace(text.find(edit.first), edit.first.size(), edit.second);
    CHECK(without_docker_section(text) == before);
    CHECK(without_docker_section(text + "\n# logs\n[log]\n") == before + "\n\n# logs\n[log]\n");
  }
  const std::string only_marker =
      installed.substr(0, installed.find("[docker]")) + "[dns]\nenabled = false\n";
  CHECK(without_docker_section(only_marker) == only_marker);
}

TEST_CASE("an edit is rejected only if it makes a valid configuration invalid") {
  const std::string valid = "mesos.masters = \"http://m:5050\"\n";
  const std::string invalid = valid + "dns_address = \"172.17.0.1\"\n";
  CHECK(config_edit_error(valid, invalid, "test").contains("dns_address"));
  CHECK(config_edit_error(valid, valid, "test").empty());
  CHECK(config_edit_error(invalid, invalid, "test").empty());
}

TEST_CASE("removal keeps later edits of Docker's name servers") {
  const NameServers installed{"muster", "host"};
  CHECK(dns_after_removal(std::nullopt, installed, installed) == std::nullopt);
  CHECK(dns_after_removal(NameServers{"old"}, installed, installed) == NameServers{"old"});
  CHECK(dns_after_removal(NameServers{"old"}, installed, NameServers{"muster", "new"}) ==
        NameServers{"new"});
  CHECK(dns_after_removal(NameServers{"old"}, installed, NameServers{"muster"}) == std::nullopt);
  CHECK(dns_after_removal(NameServers{"old"}, installed, std::nullopt) == std::nullopt);
}

TEST_CASE("Docker settings in UTF-16 are rejected with the fix") {
  std::string bytes = "\xFF\xFE";
  for (const char c : std::string_view{R"({"bridge": "b0"})"}) bytes += {c, '\0'};
  const auto settings = parse_docker_settings(bytes);
  REQUIRE_FALSE(settings.has_value());
  CHECK(settings.error().contains("iconv"));
}

TEST_CASE("the docker section respects explicit settings") {
  const config::Config config = config::parse_config(
      with_docker_section("mesos.masters = \"http://m:5050\"\nlb.forward_accept = false\n"
                          "dns.listen = \"0.0.0.0\"\n",
                          IpAddress::parse("172.17.0.1")),
      "test");
  CHECK_FALSE(config.lb.forward_accept);
  CHECK(config.dns.listen.size() == 1);
  CHECK(without_docker_section("[docker]\nenabled = true\n") == "[docker]\nenabled = true\n");
}

TEST_CASE("dockerd's options are read in both syntaxes") {
  const auto engine =
      DockerEngine::from_arguments({"dockerd", "--dns", "a", "--dns=b", "--dns-search=c", "-b",
                                    "br0", "--config-file=/d.json", "--userland-proxy=false"});
  CHECK(engine.dns == NameServers{"a", "b"});
  CHECK(engine.bridge == "br0");
  CHECK(engine.settings_file == "/d.json");
  CHECK(engine.userland_proxy == false);
}

TEST_CASE("a Docker network is faulty if its subnet, MTU or gateway mode does not fit") {
  network::NodeNetwork network{.name = "dcos",
                               .cluster = *Prefix::parse("9.0.0.0/8"),
                               .cluster6 = {},
                               .subnets = {*Prefix::parse("9.0.1.0/24")},
                               .subnet6 = {},
                               .docker = true,
                               .mtu = 1450,
                               .name_server = {}};
  const auto description = boost::json::parse(R"({"IPAM": {"Config": [{"Subnet": "9.0.1.128/25"}]},
    "Options": {"com.docker.network.bridge.name": "d-dcos", "com.docker.network.driver.mtu": "1420",
                "com.docker.network.bridge.enable_ip_masquerade": "false"}})");
  CHECK(docker_network_fault(description, network, 26).empty());
  CHECK(docker_network_fault(description, network, 28).ends_with("nat-unprotected"));
  network.mtu = 1400;
  CHECK(docker_network_fault(description, network, 26).ends_with("mtu=1400"));
  network.subnets = {*Prefix::parse("9.0.2.0/24")};
  CHECK(docker_network_fault(description, network, 26).ends_with("9.0.2.128/25"));
}

}  // namespace
}  // namespace muster::cli
