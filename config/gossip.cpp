#include <algorithm>
#include <utility>

#include "base/parse_endpoint.hpp"
#include "config/readers.hpp"
#include "config/values.hpp"
#include "gossip/io/node.hpp"

namespace muster::config {
namespace {

constexpr std::size_t kKeyDigits = 64;
constexpr std::size_t kMaxPublishers = 1024;  // allows one per node in a large cluster

void read_publishers(Section& gossip, Config::Gossip& out) {
  gossip.each_text("publishers", "public keys of 64 hexadecimal digits (from `muster keys public`)",
                   {"Public keys of the nodes that may publish. Must match on all nodes. See "
                    "[gossip](../guides/gossip.md)",
                    "none (any node may publish)"},
                   [&](std::string text) {
                     const bool valid =
                         text.size() == kKeyDigits && out.publishers.size() < kMaxPublishers &&
                         text.find_first_not_of("0123456789abcdefABCDEF") == std::string::npos;
                     if (valid) out.publishers.push_back(std::move(text));
                     return valid;
                   });
  out.signing_key_file =
      gossip.file("signing_key_file", File::Kind::secret,
                  {"File with this node's signing key (`muster keys new`)", "none"});
}

void record_gossip_addresses(Section& gossip, const Config::Gossip& config) {
  for (const std::string& seed : config.join) {
    const std::size_t colon = seed.rfind(':');
    const auto endpoint = Endpoint::parse(seed);
    const Port port = *Port::parse(seed.substr(colon + 1));
    gossip.add_peer("join", Peer::Kind::gossip_seed,
                    endpoint ? endpoint->address.to_string() : seed.substr(0, colon), port);
  }
  if (config.listen)
    return gossip.add_listeners("listen", Listener::Kind::gossip, {*config.listen});
  const Port port = *Port::from(kGossipPort);
  gossip.add_listener("listen", Listener::Kind::gossip, std::nullopt, port, port);
}

}  // namespace

void read_gossip(Section gossip, bool present, Config::Gossip& out) {
  out.enabled = present;
  gossip.boolean("enabled", out.enabled,
                 {"Enable gossip. Otherwise this node connects to the master itself",
                  "`true` with a `[gossip]` section"});
  gossip.one_text("listen", "an address like \"10.0.0.1\" or \"10.0.0.1:61420\"",
                  {"Listen address (UDP and TCP)", "`node.address`, port 61420"},
                  [&](const std::string& text) {
                    out.listen = parse_endpoint(text, kGossipPort);
                    return out.listen.has_value();
                  });
  if (out.listen) refuse_link_local(gossip, "listen", {*out.listen});
  gossip.each_text("advertise", "an address like \"10.0.0.1:61420\", or a list of them",
                   {"Addresses advertised to other nodes", "`gossip.listen`"},
                   [&](const std::string& text) {
                     const auto endpoint = parse_endpoint(text, kGossipPort);
                     const bool valid = endpoint && endpoint->address.is_unicast();
                     if (valid) out.advertise.push_back(*endpoint);
                     return valid;
                   });
  gossip.each_text("join", "an address or name like \"10.0.0.1\" or \"node1.example:61420\"",
                   {"Seed addresses or host names (default port 61420), retried indefinitely along "
                    "with the last known members",
                    "the hosts of the Mesos agents"},
                   [&](std::string text) {
                     const bool valid = is_join(text, kGossipPort);
                     if (valid) out.join.push_back(std::move(text));
                     return valid;
                   });
  const auto is_name = [](const std::string& seed) { return !Endpoint::parse(seed); };
  if (std::cmp_greater(std::ranges::count_if(out.join, is_name), muster::gossip::kMaxJoinNames)) {
    gossip.refuse("join", "the list has more than " +
                              std::to_string(muster::gossip::kMaxJoinNames) +
                              " host names; list only a few nodes, or use addresses");
  }
  out.key_file = gossip.file(
      "key_file", File::Kind::secret,
      {"File with gossip keys (`openssl rand -hex 32`), one per line. The first encrypts; "
       "all decrypt. SIGHUP rereads it",
       "none"});
  gossip.boolean("insecure", out.insecure,
                 {"Allow gossip without a key on addresses other than loopback"});
  gossip.one_text("cluster", "a name of 1 to 64 characters",
                  {"Cluster name. Nodes with a different name are rejected", "`\"muster\"`"},
                  [&](const std::string& text) {
                    out.cluster = text;
                    return !text.empty() && text.size() <= 64;
                  });
  read_publishers(gossip, out);
  if (out.enabled) record_gossip_addresses(gossip, out);
  gossip.finish();
}

}  // namespace muster::config
