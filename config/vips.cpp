#include <algorithm>
#include <set>

#include "base/prefix.hpp"
#include "base/problems.hpp"
#include "base/text.hpp"
#include "config/readers.hpp"
#include "config/values.hpp"
#include "mesos/core/vip_label.hpp"

// Reads the `[[vip]]` entries, which declare VIPs for services outside Mesos.

namespace muster::config {
namespace {

constexpr std::size_t kMaxVips = 1000;      // per node
constexpr std::size_t kMaxBackends = 1000;  // per VIP

/// Shortens "db.external:5432" and the full DNS name of a static VIP to "db:5432".
std::string without_vip_suffix(const std::string& text) {
  const std::size_t colon = std::min(text.rfind(':'), text.size());
  std::string name = ascii_lower(text.substr(0, colon));
  if (name.ends_with('.')) name.pop_back();
  for (const std::string_view suffix : {".external.l4lb.thisdcos.directory", ".external"}) {
    if (!name.ends_with(suffix)) continue;
    return text.substr(0, name.size() - suffix.size()) + text.substr(colon);
  }
  return text;
}

void read_name(Section& vip, Protocol protocol, std::optional<VipLabel>& out,
               std::string& warning) {
  vip.one_text(
      "name", "a name and a port, like \"db:5432\"", {""}, [&](const std::string& text) -> Verdict {
        const std::string value = without_vip_suffix(text);
        const auto label = mesos::parse_vip_value(value, protocol, kExternal);
        if (!label) return std::string{to_string(label.error())};
        if (!std::holds_alternative<VipName>(label->host)) {
          return std::string{
              "expected a name, not an IP address; muster assigns the address of a static VIP"};
        }
        if (mesos::reads_otherwise(value, *label)) {
          warning = "vip.name: " + muster::in_quotes(text) + " is interpreted as " +
                    std::get<VipName>(label->host).str() +
                    ": VIP names keep only letters, digits, dots and hyphens, and .external is "
                    "appended";
        }
        out = *label;
        return true;
      });
}

/// Parses "db.example.org:5432". A numeric last label is a mistyped IP address, not a host name.
std::optional<HostBackend> parse_host_backend(const std::string& text) {
  const std::size_t colon = text.rfind(':');
  if (colon == std::string::npos) return std::nullopt;
  const auto port = Port::parse(std::string_view{text}.substr(colon + 1));
  std::string host = ascii_lower(text.substr(0, colon));
  if (!port || !is_zone_name(host)) return std::nullopt;
  const std::string_view name{host.data(), host.size() - (host.ends_with('.') ? 1 : 0)};
  const std::string_view last_label = name.substr(name.rfind('.') + 1);
  if (last_label.find_first_not_of("0123456789") == std::string_view::npos) return std::nullopt;
  return HostBackend{std::move(host), *port};
}

Verdict read_backend(const std::string& text, ExternalVip& out) {
  const auto endpoint = Endpoint::parse(text);
  auto host = endpoint ? std::nullopt : parse_host_backend(text);
  if (!endpoint && !host) return false;
  const bool is_local = endpoint
                            ? !endpoint->address.is_unicast() || endpoint->address.is_loopback()
                            : host->host == "localhost";
  if (is_local) {
    return text + " is a loopback or non-unicast address; use an address that all nodes can reach";
  }
  if (out.backends.size() + out.hosts.size() >= kMaxBackends) {
    return "too many backends; a static VIP can have at most " + std::to_string(kMaxBackends);
  }
  if (endpoint) {
    out.backends.push_back(*endpoint);
  } else {
    out.hosts.push_back(std::move(*host));
  }
  return true;
}

void read_backends(Section& vip, ExternalVip& out) {
  vip.each_text("backends", "addresses or host names with ports, like \"10.0.0.9:5432\"", {""},
                [&out](const std::string& text) { return read_backend(text, out); });
  const auto sort_unique = [](auto& list) {
    std::ranges::sort(list);
    list.erase(std::unique(list.begin(), list.end()), list.end());
  };
  sort_unique(out.backends);
  sort_unique(out.hosts);
}

ExternalVip read_vip(Section& vip) {
  std::string protocol = "tcp";
  vip.choice("protocol", {"tcp", "udp"}, protocol, {""});
  std::optional<VipLabel> label;
  ExternalVip out{{VipName{}, *Port::from(1)}, {}};
  read_name(vip, protocol == "udp" ? Protocol::udp : Protocol::tcp, label, out.warning);
  read_backends(vip, out);
  vip.one_text("policy", "a policy like \"round_robin, affinity=10m\"", {""},
               [&](const std::string& text) -> Verdict {
                 std::vector<std::string> bad;
                 const auto policy = mesos::parse_vip_policy(text, bad);
                 if (label) label->policy = policy;
                 if (bad.empty()) return true;
                 return bad.front() + ": " + mesos::explain_policy_error(bad.front());
               });
  vip.finish();  // Report a misspelled key as unknown before reporting the intended key as missing.
  if (!label || (out.backends.empty() && out.hosts.empty())) {
    vip.refuse(
        "name or backends is missing; set both, like name = \"db:5432\" and backends = "
        "[\"10.0.0.9:5432\"]");
  }
  out.vip = *label;
  return out;
}

}  // namespace

void read_vips(Section& root, std::vector<ExternalVip>& out) {
  std::set<VipLabel> declared;
  root.tables(
      "vip",
      {"[Static VIPs](../guides/vips.md) for services outside Mesos: one `[[vip]]` each, with "
       "`name`, `backends` and optional `protocol` and `policy`",
       {},
       true},
      [&](Section& vip) {
        ExternalVip next = read_vip(vip);
        VipLabel plain = next.vip;
        plain.policy = {};
        if (!declared.insert(plain).second) vip.refuse("this VIP is declared twice");
        if (out.size() >= kMaxVips)
          vip.refuse("too many static VIPs; a node can declare at most 1000");
        out.push_back(std::move(next));
      });
}

void check_vips(const Config& config, std::string_view file) {
  for (const std::string& text : {config.lb.vip_range_v4, config.lb.vip_range_v6}) {
    const auto range = Prefix::parse(text);
    for (const ExternalVip& vip : config.vips) {
      for (const Endpoint& backend : vip.backends) {
        if (!range || !range->contains(backend.address)) continue;
        throw ConfigError{std::string{file} + ": vip.backends: " + to_string(backend) +
                          " is inside the VIP range " + text + "; use the server's real address"};
      }
    }
  }
}

}  // namespace muster::config
