#include <algorithm>
#include <set>

#include "base/canary_label.hpp"
#include "base/label.hpp"
#include "base/prefix.hpp"
#include "base/problems.hpp"
#include "base/text.hpp"
#include "config/readers.hpp"
#include "config/values.hpp"
#include "config/vip_labels.hpp"
#include "edge/core/task_versions.hpp"
#include "mesos/core/vip_label.hpp"

// Reads the `[[vip]]` entries, which declare VIPs for services outside Mesos.

namespace muster::config {
namespace {

constexpr std::size_t kMaxVips = 1000;      // per node
constexpr std::size_t kMaxBackends = 1000;  // per VIP

/// Shortens "db.external:5432" and the full DNS name of the VIP to "db:5432".
std::string without_vip_suffix(const std::string& text, const std::string& framework) {
  const std::size_t colon = std::min(text.rfind(':'), text.size());
  std::string name = ascii_lower(text.substr(0, colon));
  if (name.ends_with('.')) name.pop_back();
  for (const std::string& suffix : {'.' + framework + std::string{kVipSuffix}, '.' + framework}) {
    if (!name.ends_with(suffix)) continue;
    return text.substr(0, name.size() - suffix.size()) + text.substr(colon);
  }
  return text;
}

/// Returns the framework's name as it appears in VIP names.
std::string read_framework(Section& vip) {
  std::string framework{kExternal};
  vip.one_text("framework", "the name of a Mesos framework, like \"marathon\"", {""},
               [&framework](const std::string& text) -> Verdict {
                 framework = domain_fragment(text);
                 if (!framework.ends_with('.' + std::string{kExternal})) return !framework.empty();
                 return std::string{"names that end in .external are reserved for static VIPs"};
               });
  return framework;
}

void read_name(Section& vip, Protocol protocol, const std::string& framework,
               std::optional<VipLabel>& out, std::string& warning) {
  vip.one_text(
      "name", "a name and a port, like \"db:5432\"", {""}, [&](const std::string& text) -> Verdict {
        const std::string value = without_vip_suffix(text, framework);
        const auto label = mesos::parse_vip_value(value, protocol, framework);
        if (!label) return std::string{to_string(label.error())};
        if (!std::holds_alternative<VipName>(label->host)) {
          return std::string{
              "expected a name, not an IP address; muster assigns the address of a static VIP"};
        }
        if (mesos::reads_otherwise(value, *label)) {
          warning = "vip.name: " + muster::in_quotes(text) + " is interpreted as " +
                    std::get<VipName>(label->host).str() +
                    ": VIP names keep only letters, digits, dots and hyphens, and ." + framework +
                    " is appended";
        }
        out = *label;
        return true;
      });
}

/// A numeric last label is a mistyped IP address, not a DNS name.
bool is_dns_name(std::string_view name) {
  if (!is_zone_name(name)) return false;
  if (name.ends_with('.')) name.remove_suffix(1);
  return name.substr(name.rfind('.') + 1).find_first_not_of("0123456789") != std::string_view::npos;
}

/// Parses "db.example.org:5432" or "srv:_db._tcp.example.org". "srv:5432" is the host `srv`.
std::optional<BackendSource> parse_source(const std::string& written) {
  std::string text = ascii_lower(written);
  if (text.starts_with(kSrvPrefix) && is_dns_name(text.substr(kSrvPrefix.size()))) {
    return BackendSource{std::move(text), std::nullopt};
  }
  const std::size_t colon = text.rfind(':');
  if (colon == std::string::npos) return std::nullopt;
  const auto port = Port::parse(std::string_view{text}.substr(colon + 1));
  text.resize(colon);
  if (!port || !is_dns_name(text)) return std::nullopt;
  return BackendSource{std::move(text), *port};
}

Verdict read_backend(const std::string& text, ExternalVip& out) {
  const auto endpoint = Endpoint::parse(text);
  auto source = endpoint ? std::nullopt : parse_source(text);
  if (!endpoint && !source) return false;
  const bool is_local = endpoint
                            ? !endpoint->address.is_unicast() || endpoint->address.is_loopback()
                            : source->name == "localhost";
  if (is_local) {
    return text + " is a loopback or non-unicast address; use an address that all nodes can reach";
  }
  if (out.backends.size() + out.sources.size() >= kMaxBackends) {
    return "too many backends; a static VIP can have at most " + std::to_string(kMaxBackends);
  }
  if (endpoint) {
    out.backends.push_back(*endpoint);
  } else {
    out.sources.push_back(std::move(*source));
  }
  return true;
}

void read_backends(Section& vip, ExternalVip& out) {
  vip.each_text("backends",
                "addresses or host names with ports, like \"10.0.0.9:5432\", or SRV names without, "
                "like \"srv:_db._tcp.example.org\"",
                {""}, [&out](const std::string& text) { return read_backend(text, out); });
  const auto sort_unique = [](auto& list) {
    std::ranges::sort(list);
    list.erase(std::unique(list.begin(), list.end()), list.end());
  };
  sort_unique(out.backends);
  sort_unique(out.sources);
}

ExternalVip read_vip(Section& vip) {
  std::string protocol = "tcp";
  vip.choice("protocol", {"tcp", "udp"}, protocol, {""});
  std::optional<VipLabel> label;
  ExternalVip out{{VipName{}, *Port::from(1)}, {}};
  const std::string framework = read_framework(vip);
  read_name(vip, protocol == "udp" ? Protocol::udp : Protocol::tcp, framework, label, out.warning);
  read_backends(vip, out);
  vip.one_text("policy", "a policy like \"round_robin, affinity=10m\"", {""},
               [&](const std::string& text) -> Verdict {
                 std::vector<std::string> bad;
                 const auto policy = mesos::parse_vip_policy(text, bad);
                 if (label) label->policy = policy;
                 if (bad.empty()) return true;
                 return bad.front() + ": " + mesos::explain_policy_error(bad.front());
               });
  int percent = 0;
  vip.integer("canary_percent", 0, kMaxCanaryPercent, percent, {""});
  const bool is_joined = framework != kExternal;
  Labels labels = read_vip_labels(vip, protocol, is_joined ? std::optional{percent} : std::nullopt);
  vip.finish();  // Report a misspelled key as unknown before reporting the intended key as missing.
  if (!label || (out.backends.empty() && out.sources.empty())) {
    vip.refuse(
        "name or backends is missing; set both, like name = \"db:5432\" and backends = "
        "[\"10.0.0.9:5432\"]");
  }
  if (is_joined && !vip.has("canary_percent")) {
    vip.refuse("framework",
               "canary_percent is missing; set the entry's share of the connections, from 0 "
               "(standby) to 100");
  }
  if (!is_joined && vip.has("canary_percent")) {
    vip.refuse("canary_percent",
               "a static VIP has no other backends; set framework to join a Mesos app's VIP, or "
               "remove this key");
  }
  if (is_joined) labels.emplace(canary_key(*label), std::to_string(percent));
  if (!labels.empty()) out.labels = Shared{std::move(labels)};
  out.vip = *label;
  return out;
}

}  // namespace

void read_vips(Section& root, std::vector<ExternalVip>& out) {
  std::set<VipLabel> declared;
  std::set<std::string> with_routes;  // the entries of one name are one app for the ingress
  root.tables(
      "vip",
      {"[Static VIPs](../guides/vips.md) for services outside Mesos: one `[[vip]]` each, with "
       "`name`, `backends` and optional `protocol` and `policy`. With `framework`, "
       "`canary_percent` "
       "and `labels`, an entry [joins an app's VIP and route](../guides/moving-out.md)",
       {},
       true},
      [&](Section& vip) {
        ExternalVip next = read_vip(vip);
        VipLabel plain = next.vip;
        plain.policy = {};
        if (!declared.insert(plain).second) vip.refuse("this VIP is declared twice");
        if (edge::has_edge_labels(*next.labels) && !with_routes.insert(host_text(plain)).second) {
          vip.refuse("labels",
                     "another entry of " + host_text(plain) +
                         " has labels; only one port of a name can have an ingress route");
        }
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
