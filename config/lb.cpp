#include <algorithm>

#include "base/prefix.hpp"
#include "config/readers.hpp"
#include "config/values.hpp"
#include "host/namespace_directories.hpp"
#include "lb/core/driver_limits.hpp"
#include "lb/core/netns.hpp"

namespace muster::config {
namespace {

constexpr std::size_t kMaxScheduler = 16;  // linux/ip_vs.h, IP_VS_SCHEDNAME_MAXLEN

/// A smaller range has too few addresses, and a larger one would cover real hosts.
bool is_vip_range(const std::string& text, Family family) {
  const auto range = Prefix::parse(text);
  if (!range || range->address.family() != family) return false;
  const std::size_t bits = range->address.octets().size() * 8;
  return range->length >= 8 && range->length <= bits - 4 && range->address.is_unicast() &&
         !range->address.is_loopback();
}

/// Throws ConfigError if `text`, the value of `key`, is in CIDR notation but has host bits set.
void reject_range_host_bits(const Section& section, std::string_view key, const std::string& text,
                            const std::string& example) {
  if (is_prefix(text) && !Prefix::parse(text)) {
    section.fail(key, "a network like \"" + example + "\" with no host bits set");
  }
}

void read_vip_ranges(Section& lb, Config::Lb& out) {
  lb.text("vip_range_v4", out.vip_range_v4,
          {"Address range of named [VIPs](../guides/vips.md). Must be otherwise unused and match "
           "on all nodes, even with `enabled = false`"});
  reject_range_host_bits(lb, "vip_range_v4", out.vip_range_v4, "11.0.0.0/8");
  if (!is_vip_range(out.vip_range_v4, Family::v4)) {
    lb.fail("vip_range_v4", "an IPv4 network from /8 to /28 like \"11.0.0.0/8\"");
  }
  lb.text("vip_range_v6", out.vip_range_v6, {"IPv6 address range of named VIPs"});
  reject_range_host_bits(lb, "vip_range_v6", out.vip_range_v6, "fd01:c::/64");
  if (!is_vip_range(out.vip_range_v6, Family::v6)) {
    lb.fail("vip_range_v6", "an IPv6 network from /8 to /124 like \"fd01:c::/64\"");
  }
}

void read_outside_clients(Section& lb, Config::Lb& out) {
  constexpr std::size_t kMaxClientRanges = 64;
  lb.each_text("outside",
               "at most 64 addresses or networks like \"192.0.2.0/24\", without host bits",
               {"Clients [outside the cluster](../guides/outside-clients.md#masquerading) whose "
                "connections to VIPs are masqueraded"},
               [&](const std::string& text) {
                 const auto range = Prefix::parse(text);
                 if (range) out.outside.push_back(*range);
                 return range && out.outside.size() <= kMaxClientRanges;
               });
}

void read_direct_return(Section& lb, Config::Lb& out) {
  lb.boolean("direct_return", out.direct_return,
             {"Relay outside clients of the VIPs with the [policy](../guides/vips.md#policies) "
              "`direct_return` to the tasks' nodes, over UDP port 61423. Set it on all nodes"});
  if (!out.direct_return) return;
  if (out.outside.empty())
    lb.fail("direct_return", "false, unless lb.outside lists the clients' networks");
  if (!lb::limits_of(out.driver).direct_return.empty()) {
    lb.fail("direct_return", "false, unless lb.driver is nft, bpf or auto");
  }
}

void read_algorithm(Section& section, Config::Lb& out) {
  using enum lb::Policy;
  std::string name{to_string(out.policy)};
  section.choice("algorithm", {"random", "round_robin", "source_hash", "least_connections"}, name,
                 {"Algorithm for the VIPs whose [policy](../guides/vips.md#policies) names none: "
                  "`\"random\"`, `\"round_robin\"`, `\"source_hash\"` or `\"least_connections\"`"});
  for (const lb::Policy policy : {random, round_robin, source_hash, least_connections}) {
    if (name == to_string(policy)) out.policy = policy;
  }
}

void read_namespaces(Section& lb, Config::Lb& out) {
  if (!lb.has("namespace_folders")) out.namespace_folders = {host::kDefaultNamespaceDirectory};
  lb.each_text("namespace_folders", "an absolute path or a list of at most 16 paths",
               {"Directories of network namespace files, for containers that bypass the host's "
                "network stack. `muster-netns.service` has a separate list",
                "`[\"/var/run/dcos/cni/l4lb\"]`"},
               [&](const std::string& text) {
                 out.namespace_folders.push_back(text);
                 return text.starts_with('/') && text.size() > 1 && !text.ends_with('/') &&
                        out.namespace_folders.size() <= lb::netns::kMaxFolders;
               });
  lb.text("namespace_helper", out.namespace_helper,
          {"Socket of `muster-netns`, the helper for a daemon without `CAP_SYS_ADMIN`"});
}

}  // namespace

void read_lb(Section lb, Config::Lb& out) {
  lb.boolean(
      "enabled", out.enabled,
      {"Enable load balancing. `false` is a dry run for [migration](../guides/migration.md)"});
  read_vip_ranges(lb, out);
  lb.choice(
      "driver", {"auto", "ipvs", "nft", "bpf"}, out.driver,
      {"Load balancer [driver](data-plane.md): `\"auto\"`, `\"ipvs\"`, `\"nft\"` or `\"bpf\"`"});
  read_algorithm(lb, out);
  lb.one_text("ipvs_scheduler", "the name of an IPVS scheduler like \"wlc\" or \"rr\"",
              {"IPVS scheduler", "`\"wlc\"`"}, [&](const std::string& text) {
                out.ipvs_scheduler = text;
                return !text.empty() && text.size() < kMaxScheduler &&
                       std::ranges::all_of(text, [](char c) { return c >= 'a' && c <= 'z'; });
              });
  lb.duration("ipvs_drain", std::chrono::seconds{0}, std::chrono::hours{24}, out.ipvs_drain,
              {"Time that IPVS keeps connections to a removed backend"});
  lb.choice(
      "guard", {"auto", "nft", "iptables"}, out.guard,
      {"Firewall that holds the rules that IPVS needs: `\"auto\"`, `\"nft\"` or `\"iptables\"`"});
  lb.text("ipset_helper", out.ipset_helper,
          {"Socket of `muster-ipset`, the helper for `guard = \"iptables\"`"});
  lb.text("bpf_cgroup", out.bpf_cgroup,
          {"Directory of the cgroup (v2) whose processes the bpf driver serves", "root cgroup"});
  lb.boolean("forward_accept", out.forward_accept,
             {"Add rules that accept container traffic to VIPs, and overlay network traffic, in "
              "host firewalls that drop it"});
  lb.boolean(
      "reset_dead_connections", out.reset_dead_connections,
      {.meaning =
           "Reset the [TCP connections that hang](../guides/vips.md#connections-to-dead-tasks) "
           "because their task has ended or was lost",
       .live = true});
  read_outside_clients(lb, out);
  read_direct_return(lb, out);
  read_namespaces(lb, out);
  lb.finish();
}

}  // namespace muster::config
