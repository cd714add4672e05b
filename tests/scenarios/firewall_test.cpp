// Compares the firewall evaluator with the kernel, for generated rulesets and real packets.

#include <chrono>
#include <netinet/in.h>  // must precede the kernel's headers
#include <random>
#include <string>
#include <sys/socket.h>
#include <vector>

#include <doctest/doctest.h>
#include <linux/netfilter.h>

#include "base/io/firewall/ruleset.hpp"
#include "tests/support/netns.hpp"
#include "tests/support/seeds.hpp"
#include "tests/support/sockets.hpp"

namespace muster::firewall {
namespace {

using Choices = std::vector<std::string>;

/// The evaluator must decide each of these.
const Choices kNftMatches{"iifname \"eth0\"",
                          "iifname \"eth*\"",
                          "iifname != \"lo\"",
                          "oifname \"eth0\"",
                          "iif lo",
                          "ip saddr 10.9.0.2",
                          "ip saddr != 10.9.0.2/31",
                          "ip daddr 10.9.0.0/30",
                          "ip saddr { 10.9.0.3, 192.0.2.0/24 }",
                          "ip saddr != { 10.9.0.1, 10.9.0.4 }",
                          "ip6 saddr fd00::/8",
                          "th dport 80",
                          "th dport > 80",
                          "th sport != 81-8080",
                          "th dport { 22, 81-100 }",
                          "ip saddr . th dport { 10.9.0.2 . 80, 10.9.0.4 . 8080 }",
                          "ip saddr . th dport { 10.9.0.2/31 . 80-81 }",
                          "meta l4proto udp",
                          "meta l4proto tcp tcp flags & (syn | ack) == syn",
                          "ct state new",
                          "ct state { established, related }"};
/// `@` stands for a verdict.
const Choices kNftMaps{"th dport vmap { 80 : @, 81 : @ }", "ip saddr vmap { 10.9.0.2/31 : @ }",
                       "ct state vmap { new : @, invalid : drop }"};
const Choices kCatchAllMaps{"iifname vmap { \"eth1\" : @, * : @ }",
                            "ip saddr vmap { 10.9.0.2 : @, * : @ }"};
const Choices kIptablesMatches{"-s 10.9.0.2",
                               "! -s 10.9.0.2/31",
                               "-d 10.9.0.0/30 -m comment --comment text",
                               "-p tcp --dport 80",
                               "-p udp --dport 81:8080",
                               "-p tcp --sport 80:81",
                               "-p udp -m multiport --dports 22,81:100",
                               "-p tcp -m multiport ! --sports 80,8080",
                               "-m conntrack --ctstate NEW",
                               "-m conntrack ! --ctstate RELATED,ESTABLISHED"};
/// The evaluator cannot decide these. The first is always false, and the second always true.
const Choices kNftUnknowns{"meta mark 7", "meta length > 10"};
const Choices kIptablesUnknowns{"-m mark --mark 7", "-m length --length 10:2000"};

const Choices kNftVerdicts{"accept", "drop", "return"};
const Choices kNftJumps{"jump", "goto"};
const Choices kIptablesVerdicts{"-j ACCEPT", "-j DROP", "-j RETURN"};
const Choices kIptablesJumps{"-j", "-g"};

constexpr int kChains = 5;  // 0 and 1 are the base chains; a chain jumps only to later ones

class RulesetGenerator {
 public:
  RulesetGenerator(std::uint64_t seed, bool has_unknowns, bool has_catch_all)
      : random_{seed}, has_unknowns_{has_unknowns}, has_catch_all_{has_catch_all} {}

  std::string nft_command() {
    std::string text = "nft -f - <<'END'\ntable inet generated {\n";
    for (int chain = kChains - 1; chain >= 0; --chain) {
      text += "chain c" + std::to_string(chain) + " {\n";
      if (chain < 2) {
        text += std::string{"type filter hook "} + (chain == 0 ? "input" : "output") +
                " priority 0; policy " + pick({"accept", "accept", "drop"}) + ";\n";
      }
      for (auto rules = random_() % 4; rules > 0; --rules) text += nft_rule(chain) + '\n';
      text += "}\n";
    }
    return text + "}\nEND";
  }

  std::string iptables_command() {
    const Choices names{"INPUT", "OUTPUT", "c2", "c3", "c4"};
    std::string text = "iptables-nft-restore <<'END'\n*filter\n:INPUT " + pick({"ACCEPT", "DROP"}) +
                       "\n:c2 -\n:c3 -\n:c4 -\n";
    for (int chain = 0; chain < kChains; ++chain) {
      for (auto rules = random_() % 4; rules > 0; --rules) {
        text += "-A " + names[static_cast<std::size_t>(chain)] + ' ' + pick(kIptablesMatches) +
                unknown(kIptablesUnknowns) + ' ' +
                verdict(chain, kIptablesVerdicts, kIptablesJumps) + '\n';
      }
    }
    return text + "COMMIT\nEND";
  }

 private:
  std::string pick(const Choices& choices) { return choices[random_() % choices.size()]; }

  std::string unknown(const Choices& choices) {
    return has_unknowns_ && random_() % 3 == 0 ? ' ' + pick(choices) : "";
  }

  std::string verdict(int chain, const Choices& simple, const Choices& jumps) {
    const int target = 2 + static_cast<int>(random_() % (kChains - 2));
    if (target <= chain || random_() % 2 == 0) return pick(simple);
    return pick(jumps) + " c" + std::to_string(target);
  }

  std::string nft_rule(int chain) {
    std::string rule = unknown(kNftUnknowns) + ' ';
    if (random_() % 3 != 0) {
      rule += pick(kNftMatches) + " counter @";
    } else {
      rule += pick(has_catch_all_ && random_() % 2 == 0 ? kCatchAllMaps : kNftMaps);
    }
    for (std::size_t at = rule.find('@'); at != std::string::npos; at = rule.find('@')) {
      rule.replace(at, 1, verdict(chain, kNftVerdicts, kNftJumps));
    }
    return rule;
  }

  std::mt19937_64 random_;
  bool has_unknowns_;
  bool has_catch_all_;
};

/// A client, and a server behind the generated firewall.
class FirewallLab {
 public:
  FirewallLab() {
    testing::connect({server, "eth0", "10.9.0.1/24"}, {client_, "eth0", "10.9.0.2/24 10.9.0.4/24"});
  }

  struct Result {
    bool is_predicted_blocked;
    bool arrives;
  };

  /// A TCP connection needs its request and its response, and a UDP datagram only has to arrive.
  Result try_flow(Protocol protocol, const char* source, std::uint16_t port, bool is_exact) {
    const Endpoint from{*IpAddress::parse(source), *Port::from(next_port_++)};
    const Endpoint to{*IpAddress::parse("10.9.0.1"), *Port::from(port)};
    const bool is_blocked = server.run([&] { return predicts_block(protocol, from, to); });
    // A busy machine can only hide a wrong prediction. It cannot fail the test.
    const std::chrono::milliseconds limit{is_blocked || !is_exact ? 3 : 5000};
    if (protocol == Protocol::tcp) {
      const auto listener = server.run([&] { return testing::Socket::tcp_listener(to); });
      return {is_blocked,
              client_.run([&] { return testing::connect_tcp(to, limit, from); }).error == 0};
    }
    const auto receiver = server.run([&] { return testing::Socket::udp_bound(to); });
    const auto sender = client_.run([&] { return testing::Socket::udp_bound(from); });
    sockaddr_in address{AF_INET, htons(port), {htonl(0x0A090001)}, {}};
    ::sendto(sender.fd(), "x", 1, 0, reinterpret_cast<sockaddr*>(&address), sizeof address);
    return {is_blocked, !receiver.receive(limit).empty()};
  }

  testing::Netns server;

 private:
  static bool predicts_block(Protocol protocol, const Endpoint& from, const Endpoint& to) {
    auto rules = Ruleset::read();
    REQUIRE(rules.has_value());
    const Packet request{from.address,     to.address,        "eth0", "", protocol,
                         to.port.number(), from.port.number()};
    Packet response{to.address,         from.address,    "", "eth0", protocol,
                    from.port.number(), to.port.number()};
    response.is_response = true;
    return !rules->blocking_chains(request, NF_INET_LOCAL_IN).empty() ||
           (protocol == Protocol::tcp &&
            !rules->blocking_chains(response, NF_INET_LOCAL_OUT).empty());
  }

  testing::Netns client_;
  std::uint16_t next_port_ = 20000;
};

/// Linux 5.13 added catch-all elements.
bool supports_catch_all(const testing::Netns& netns) {
  return netns.shell(
             "nft -c 'table ip t { chain c { ip saddr vmap { * : accept }; }; }' 2>/dev/null && "
             "echo yes || true") == "yes\n";
}

TEST_CASE("the firewall evaluator agrees with real packets") {
  MUSTER_NEEDS_NETNS();
  FirewallLab lab;
  const bool has_catch_all = supports_catch_all(lab.server);
  testing::for_each_seed(120, [&](std::uint64_t seed) {
    MUSTER_SHOW_SEED(seed);
    // With unknown conditions, only a predicted block must be right.
    const bool has_unknowns = seed % 4 == 0;
    RulesetGenerator generator{seed, has_unknowns, has_catch_all};
    const std::string command =
        seed % 3 == 0 ? generator.iptables_command() : generator.nft_command();
    INFO(command);
    lab.server.shell("nft flush ruleset\n" + command);
    for (const Protocol protocol : {Protocol::tcp, Protocol::udp}) {
      for (const auto& flow : {std::pair<const char*, std::uint16_t>{"10.9.0.2", 80},
                               {"10.9.0.2", 81},
                               {"10.9.0.4", 8080}}) {
        INFO(to_string(protocol), " from ", std::string{flow.first}, " to port ", flow.second);
        const auto result = lab.try_flow(protocol, flow.first, flow.second, !has_unknowns);
        if (result.is_predicted_blocked || !has_unknowns) {
          REQUIRE(result.arrives != result.is_predicted_blocked);
        }
      }
    }
  });
}

}  // namespace
}  // namespace muster::firewall
