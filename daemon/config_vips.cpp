#include <algorithm>

#include "base/prefix.hpp"
#include "daemon/config_values.hpp"
#include "mesos/core/vip_label.hpp"

// `[[vip]]`: VIPs for what runs outside of Mesos.
namespace muster::daemon {
namespace {

constexpr std::size_t kMaxVips = 1000;      // of one node
constexpr std::size_t kMaxBackends = 1000;  // of one VIP

void read_name(Section& vip, Protocol protocol, std::optional<VipLabel>& out) {
  vip.one_text(
      "name", "a name and a port, like \"db:5432\"", {""}, [&](const std::string& text) -> Verdict {
        const auto label = mesos::parse_vip_value(text, protocol, kExternal);
        if (!label) return std::string{to_string(label.error())};
        if (!std::holds_alternative<VipName>(label->host)) {
          return std::string{
              "expected a name, not an IP address; muster assigns the address of a static VIP"};
        }
        out = *label;
        return true;
      });
}

void read_backends(Section& vip, std::vector<Endpoint>& out) {
  vip.each_text(
      "backends", "addresses with ports, like \"10.0.0.9:5432\"", {""},
      [&](const std::string& text) -> Verdict {
        const auto backend = Endpoint::parse(text);
        if (!backend) return false;
        if (!backend->address.is_unicast() || backend->address.is_loopback()) {
          return text +
                 " is a loopback or non-unicast address; use an address that all nodes can reach";
        }
        out.push_back(*backend);
        return out.size() <= kMaxBackends;
      });
  std::ranges::sort(out);
  out.erase(std::unique(out.begin(), out.end()), out.end());
}

ExternalVip read_vip(Section& vip) {
  std::string protocol = "tcp";
  vip.choice("protocol", {"tcp", "udp"}, protocol, {""});
  std::optional<VipLabel> label;
  read_name(vip, protocol == "udp" ? Protocol::udp : Protocol::tcp, label);
  ExternalVip out{{VipName{}, *Port::from(1)}, {}};
  read_backends(vip, out.backends);
  vip.one_text("policy", "a policy like \"round_robin, affinity=10m\"", {""},
               [&](const std::string& text) -> Verdict {
                 std::vector<std::string> bad;
                 const auto policy = mesos::parse_vip_policy(text, bad);
                 if (label) label->policy = policy;
                 if (bad.empty()) return true;
                 return bad.front() + ": " + std::string{mesos::kPolicyWords};
               });
  vip.finish();  // Report a misspelled key as unknown before reporting the intended key as missing.
  if (!label || out.backends.empty()) {
    vip.refuse(
        "name or backends is missing; set both, like name = \"db:5432\" and backends = "
        "[\"10.0.0.9:5432\"]");
  }
  out.vip = *label;
  return out;
}

}  // namespace

void read_vips(Section& root, std::vector<ExternalVip>& out) {
  root.tables("vip",
              {"[Static VIPs](vips.md) for services outside Mesos: one `[[vip]]` each, with "
               "`name`, `backends` and optional `protocol` and `policy`"},
              [&out](Section& vip) {
                ExternalVip next = read_vip(vip);
                VipLabel plain = next.vip;
                plain.policy = {};
                for (const ExternalVip& other : out) {
                  VipLabel known = other.vip;
                  known.policy = {};
                  if (known == plain) vip.refuse("this VIP is declared twice");
                }
                if (out.size() >= kMaxVips)
                  vip.refuse("too many static VIPs; a node can declare at most 1000");
                out.push_back(std::move(next));
              });
}

void check_vips(const Config& config, std::string_view file) {
  for (const std::string& text : {config.lb.vip_range_v4, config.lb.vip_range_v6}) {
    const auto range = Prefix::parse(text);
    for (const auto& [vip, backends] : config.vips) {
      for (const Endpoint& backend : backends) {
        if (!range || !range->contains(backend.address)) continue;
        throw ConfigError{std::string{file} + ": vip.backends: " + to_string(backend) +
                          " is inside the VIP range " + text + "; use the server's real address"};
      }
    }
  }
}

}  // namespace muster::daemon
