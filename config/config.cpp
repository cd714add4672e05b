#include "config/config.hpp"

#include <algorithm>
#include <cctype>
#include <sstream>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io/users.hpp"
#include "base/parse_endpoint.hpp"
#include "base/prefix.hpp"
#include "config/config_section.hpp"
#include "config/config_values.hpp"
#include "lb/core/netns.hpp"
#include "mesos/core/zk_url.hpp"
#include "mesos/io/http.hpp"

namespace muster::daemon {
namespace {

constexpr std::size_t kMaxScheduler = 16;  // linux/ip_vs.h, IP_VS_SCHEDNAME_MAXLEN
constexpr std::size_t kKeyDigits = 64;
constexpr std::size_t kMaxPublishers = 1024;  // some are enough; one for each node, if need be

void read_node(Section node, Config::Node& out) {
  node.each_text("address", "one IPv4 and/or one IPv6 address of this node",
                 {"Node address, or one per IP family. Also the source of local VIP connections",
                  "source address of the route to `gossip.join` or a master; for VIP connections, "
                  "the local Mesos agent's or master's"},
                 [&](const std::string& text) {
                   const auto address = IpAddress::parse(text);
                   if (!address || !address->is_unicast()) return false;
                   auto& slot = address->is_v4() ? out.v4 : out.v6;
                   if (slot) return false;
                   slot = address;
                   return true;
                 });
  node.one_text("agent", "an address and port like \"10.0.0.1:5051\"",
                {"Local Mesos agent. Other nodes probe it before declaring this host down",
                 "`node.address`, port 5051"},
                [&](const std::string& text) {
                  out.agent = parse_endpoint(text, kAgentPort);
                  return out.agent && out.agent->address.is_unicast();
                });
  node.finish();
}

// The one zk:// there may be; what is secret in it is kept apart.
Verdict take_zookeeper(const std::string& text, Config::Mesos& out) {
  auto url = mesos::ZkUrl::parse(text);
  if (!url && text.starts_with("zk://")) return url.error();
  if (!url || !out.zookeeper.empty()) return false;
  out.zookeeper = to_string(*url);
  out.zookeeper_auth = url->auth;
  return true;
}

Verdict is_server(const std::string& text) {
  const auto url = mesos::MasterUrl::parse(text);
  return url ? Verdict{true} : Verdict{url.error()};
}

// The agent beside this node: what it is asked with goes to nobody else.
void read_mesos_agent(Section& mesos, Config::Mesos& out) {
  mesos.text("agent", out.agent,
             {"URL of the local Mesos agent, for `source = \"agent\"`", "`node.agent` over HTTP"});
  if (out.agent.find('@') != std::string::npos) {
    mesos.fail(
        "agent",
        "a URL without credentials (use mesos.agent_username and mesos.agent_password_file)");
  }
  if (const Verdict verdict = is_server(out.agent); !out.agent.empty() && !verdict.good) {
    mesos.refuse("agent", verdict.why);
  }
  mesos.text("agent_username", out.agent_access.username,
             {"Basic authentication user for the Mesos agent; master credentials are never reused",
              "none"});
  mesos.path("agent_password_file", out.agent_access.password_file,
             {"Password file for the Mesos agent", "none"});
  mesos.path("agent_token_file", out.agent_access.token_file,
             {"Token file for the Mesos agent", "none"});
  mesos.path("agent_ca_file", out.agent_access.ca_file,
             {"CA bundle (PEM) for the Mesos agent", "system CAs"});
  mesos.path("agent_cert_file", out.agent_access.cert_file,
             {"Client certificate (PEM) for the Mesos agent", "none"});
  mesos.path("agent_key_file", out.agent_access.key_file, {"Unencrypted client key (PEM)", "none"});
}

void read_mesos(Section mesos, Config::Mesos& out) {
  mesos.each_text("masters",
                  "URLs like \"http://10.0.0.1:5050\", or one like \"zk://10.0.0.1:2181/mesos\"",
                  {"HTTP(S) URLs of Mesos masters (muster follows redirects to the leader), or one "
                   "`zk://host1:2181,host2:2181/mesos` URL",
                   "none (required without gossip)"},
                  [&](const std::string& text) -> Verdict {
                    const bool http = text.starts_with("http://") || text.starts_with("https://");
                    if (!http) return take_zookeeper(text, out);
                    // What is said of a wrong URL has all of it: none with a password.
                    if (text.find('@') != std::string::npos) return false;
                    out.masters.push_back(text);
                    return is_server(text);
                  });
  mesos.choice("observer", {"auto", "yes", "no"}, out.observer,
               {"Whether this node may connect to the master: `\"auto\"` (if masters are set), "
                "`\"yes\"` or `\"no\"` (requires gossip). With gossip, one observer publishes and "
                "one is on standby. In large clusters, set `\"no\"` on all but three nodes"});
  std::string mode = out.poll ? "poll" : "stream";
  mesos.choice("mode", {"stream", "poll"}, mode,
               {"`\"stream\"` subscribes to the operator API, and polls if that is refused or "
                "Mesos predates 1.7. `\"poll\"` polls `/state`"});
  out.poll = mode == "poll";
  mesos.duration("poll_interval", std::chrono::seconds{1}, std::chrono::hours{1}, out.poll_interval,
                 {"Minimum time between polls, `1s` to `1h`. Slow masters are polled less often"});
  mesos.path("zk_auth_file", out.zk_auth_file,
             {"File with `user:password` for ZooKeeper digest authentication", "none"});
  mesos.boolean("https", out.https,
                {"Connect to masters found through ZooKeeper over HTTPS, by host name"});
  mesos.text("username", out.username, {"Basic authentication user for the masters", "none"});
  mesos.path("password_file", out.password_file, {"Password file for the masters", "none"});
  mesos.path("token_file", out.token_file,
             {"Token file, instead of Basic authentication. Sent as `Bearer`, or unchanged if it "
              "starts with `token=` (DC/OS)",
              "none"});
  mesos.path("ca_file", out.ca_file,
             {"CA bundle (PEM) for the masters. Verification cannot be disabled", "system CAs"});
  mesos.path("cert_file", out.cert_file, {"Client certificate (PEM) for the masters", "none"});
  mesos.path("key_file", out.key_file, {"Unencrypted client key (PEM)", "none"});
  std::string source = out.speaks ? "agent" : "master";
  mesos.choice("source", {"master", "agent"}, source,
               {"Source of this node's tasks: `\"master\"`, or `\"agent\"` to poll the local Mesos "
                "agent and publish them directly"});
  out.speaks = source == "agent";
  read_mesos_agent(mesos, out);
  mesos.finish();
}

void read_publishers(Section& gossip, Config::Gossip& out) {
  gossip.each_text("publishers", "public keys of 64 hexadecimal digits (from `muster keys public`)",
                   {"Public keys of the nodes that may publish. Must match on all nodes. See "
                    "[gossip](gossip.md)",
                    "none (any node may publish)"},
                   [&](std::string text) {
                     const bool good =
                         text.size() == kKeyDigits && out.publishers.size() < kMaxPublishers &&
                         text.find_first_not_of("0123456789abcdefABCDEF") == std::string::npos;
                     if (good) out.publishers.push_back(std::move(text));
                     return good;
                   });
  gossip.path("signing_key_file", out.signing_key_file,
              {"File with this node's signing key (`muster keys new`)", "none"});
}

void read_gossip(Section gossip, bool there, Config::Gossip& out) {
  out.enabled = there;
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
                     const bool good = endpoint && endpoint->address.is_unicast();
                     if (good) out.advertise.push_back(*endpoint);
                     return good;
                   });
  gossip.each_text("join", "an address or name like \"10.0.0.1\" or \"node1.example:61420\"",
                   {"Seed addresses or host names (default port 61420), retried indefinitely along "
                    "with the last known members",
                    "the hosts of the Mesos agents"},
                   [&](std::string text) {
                     const bool good = is_join(text, kGossipPort);
                     if (good) out.join.push_back(std::move(text));
                     return good;
                   });
  gossip.path("key_file", out.key_file,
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
  gossip.finish();
}

/// Not so small that names have no room, nor so large that it must hit somebody.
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

void read_lb(Section lb, Config::Lb& out) {
  lb.boolean("enabled", out.enabled,
             {"Enable load balancing. `false` is a dry run for [migration](migration.md)"});
  lb.text("vip_range_v4", out.vip_range_v4,
          {"Address range of named [VIPs](vips.md). Must be otherwise unused and match on all "
           "nodes, even with `enabled = false`"});
  reject_range_host_bits(lb, "vip_range_v4", out.vip_range_v4, "11.0.0.0/8");
  if (!is_vip_range(out.vip_range_v4, Family::v4)) {
    lb.fail("vip_range_v4", "an IPv4 network from /8 to /28 like \"11.0.0.0/8\"");
  }
  lb.text("vip_range_v6", out.vip_range_v6, {"IPv6 address range of named VIPs"});
  reject_range_host_bits(lb, "vip_range_v6", out.vip_range_v6, "fd01:c::/64");
  if (!is_vip_range(out.vip_range_v6, Family::v6)) {
    lb.fail("vip_range_v6", "an IPv6 network from /8 to /124 like \"fd01:c::/64\"");
  }
  lb.choice(
      "driver", {"auto", "ipvs", "nft", "bpf"}, out.driver,
      {"Load balancer [driver](data-plane.md): `\"auto\"`, `\"ipvs\"`, `\"nft\"` or `\"bpf\"`"});
  lb.one_text("ipvs_scheduler", "the name of an IPVS scheduler like \"wlc\" or \"rr\"",
              {"IPVS scheduler", "`\"wlc\"`"}, [&](const std::string& text) {
                out.ipvs_scheduler = text;
                return !text.empty() && text.size() < kMaxScheduler &&
                       std::all_of(text.begin(), text.end(), [](char c) {
                         return std::islower(static_cast<unsigned char>(c)) != 0;
                       });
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
  if (lb.has("namespace_folders")) out.namespace_folders.clear();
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
  lb.finish();
}

void read_rest(Section& root, Config& config) {
  Section metrics = root.table("metrics");
  constexpr std::string_view kListen =
      "an address and port like \"127.0.0.1:61421\", or a list of them";
  if (metrics.has("listen")) config.metrics.listen.clear();
  metrics.each_text(
      "listen", kListen,
      {"Listen addresses of the HTTP API, metrics and status page", "`\"127.0.0.1:61421\"`"},
      [&](const std::string& text) {
        const auto endpoint = Endpoint::parse(text);
        if (endpoint) config.metrics.listen.push_back(*endpoint);
        return endpoint.has_value();
      });
  if (config.metrics.listen.empty()) metrics.fail("listen", kListen);
  refuse_link_local(metrics, "listen", config.metrics.listen);
  metrics.each_text("allowed_hosts", "a host name or a list of them",
                    {"Additional accepted `Host` headers. Others are rejected, which keeps web "
                     "pages from reading the API",
                     "none"},
                    [&](const std::string& text) {
                      if (!text.empty()) config.metrics.allowed_hosts.push_back(text);
                      return !text.empty();
                    });
  metrics.finish();

  Section state = root.table("state");
  state.path("directory", config.state.directory,
             {"Directory of the saved state, served after a restart until Mesos responds. `\"\"` "
              "disables saving"});
  state.finish();

  Section control = root.table("control");
  control.path(
      "socket", config.control.socket,
      {"Control socket (mode 0660) for `muster keys` and `muster drain`. `\"\"` disables it"});
  control.finish();

  Section log = root.table("log");
  log.choice(
      "level", {"debug", "info", "warn", "warning", "error"}, config.log.level,
      {"Minimum log level: `\"debug\"`, `\"info\"`, `\"warn\"` (or `\"warning\"`) or `\"error\"`",
       {},
       true});
  log.choice("format", {"text", "json"}, config.log.format,
             {"Format of the log on stderr: `\"text\"` or `\"json\"`"});
  log.finish();
}

Config read(ConfigDocument& document) {
  Config config;
  Section root{document};
  read_vips(root, config.vips);
  read_node(root.table("node"), config.node);
  read_mesos(root.table("mesos"), config.mesos);
  read_marathon(root.table("marathon"), config.marathon);
  read_dns(root.table("dns"), config.dns);
  read_gossip(root.table("gossip"), root.has("gossip"), config.gossip);
  read_lb(root.table("lb"), config.lb);
  read_edge(root.table("edge"), root.has("edge"), config.edge);
  read_networks(root, config.networks);
  read_rest(root, config);
  root.finish();
  return config;
}

}  // namespace

Config parse_config(std::string_view text, std::string_view name, const Overrides& overrides) {
  ConfigDocument document = parse_document(text, name, overrides);
  Config config = read(document);
  check_together(config, name);
  // A section may mean something by being there.
  if (config.gossip.enabled) config.set.emplace("gossip.enabled", "true");
  for (const OptionHelp& option : document.options) {
    if (const toml::node* node = find_path(document.table, option.path)) {
      config.set.emplace(option.path, text_of(*node));
    }
  }
  return config;
}

ConfigChange take_live_options(Config& config, const Config& next) {
  ConfigChange change;
  for (const OptionHelp& option : config_options()) {
    const auto now = next.set.find(option.path);
    const auto before = config.set.find(option.path);
    const bool set = now != next.set.end();
    const bool was_set = before != config.set.end();
    if (set ? was_set && before->second == now->second : !was_set) continue;
    std::string& list = option.live ? change.applied : change.later;
    list += (list.empty() ? "" : ", ") + option.path;
    if (!option.live) continue;
    if (set) {
      config.set[option.path] = now->second;
    } else {
      config.set.erase(before);
    }
  }
  config.log.level = next.log.level;
  config.vips = next.vips;
  config.networks = next.networks;
  config.dns.upstreams = next.dns.upstreams;
  config.dns.zones = next.dns.zones;
  config.dns.upstream_ca_file = next.dns.upstream_ca_file;
  config.dns.parallel = next.dns.parallel;
  config.dns.cache_megabytes = next.dns.cache_megabytes;
  config.dns.recursion_from = next.dns.recursion_from;
  config.dns.transfer_to = next.dns.transfer_to;
  config.dns.rate_limit = next.dns.rate_limit;
  config.dns.query_log = next.dns.query_log;
  return change;
}

bool is_private(const std::filesystem::path& file) {
  using std::filesystem::perms;
  std::error_code error;
  const auto mode = std::filesystem::status(file, error).permissions();
  const auto others = perms::others_all | perms::group_write;
  return !error && (mode & others) == perms::none;
}

namespace {

// Without the others' right to read it, the daemon has to have its own.
std::string how_to_guard(const std::filesystem::path& file) {
  struct stat found {};
  (void)::stat(file.c_str(), &found);
  const auto packaged = ::geteuid() == 0 ? find_user("muster") : std::nullopt;
  const bool ours = packaged ? found.st_uid == packaged->id || found.st_gid == packaged->group
                             : found.st_uid == ::geteuid() || found.st_gid == ::getegid();
  return ours ? "chmod 640" : "chown root:muster and chmod 640";
}

}  // namespace

void require_private(const std::filesystem::path& file, std::string_view key) {
  const std::string start = file.string() + ": " + std::string{key} + ": ";
  std::error_code error;
  if (!std::filesystem::exists(file, error) && !error) {
    throw Unavailable{start + "the file does not exist; create it or correct the path"};
  }
  if (::access(file.c_str(), R_OK) != 0) {
    throw Unavailable{
        start +
        "the current user cannot read the file; fix it with chown root:muster and chmod 640"};
  }
  if (is_private(file)) return;
  throw ConfigError{start +
                    "the file contains a secret, but other users can access it; fix it with " +
                    how_to_guard(file)};
}

Config load_config(const std::filesystem::path& path, const Overrides& overrides) {
  const std::string text = read_config_text(path);
  Config config = parse_config(text, path.string(), overrides);
  if (!is_private(path) && has_password(text, path.string())) {
    throw ConfigError{path.string() +
                      ": the file contains the ZooKeeper password, but other users can access it; "
                      "move the password to mesos.zk_auth_file, or run chmod 640 on the file"};
  }
  return config;
}

std::vector<OptionHelp> config_options() {
  ConfigDocument nothing;
  (void)read(nothing);
  return std::move(nothing.options);
}

std::string config_reference() {
  std::string out = "| Key | Default | Reloadable | Description |\n|---|---|---|---|\n";
  for (const OptionHelp& option : config_options()) {
    const bool value = option.fallback.find_first_of("\"0123456789") == 0 ||
                       option.fallback == "true" || option.fallback == "false";
    const std::string mark = value ? "`" : "";
    out += "| `" + option.path + "` | " + mark + option.fallback + mark + " | " +
           (option.live ? "yes" : "") + " | " + option.meaning + " |\n";
  }
  return out;
}

std::string print_config(const std::filesystem::path& path, const Overrides& overrides) {
  ConfigDocument document = parse_document(read_config_text(path), path.string(), overrides);
  check_together(read(document), path.string());
  hide_passwords(document.table);
  std::ostringstream out;
  std::string section;
  for (const OptionHelp& option : document.options) {
    const std::size_t dot = option.path.rfind('.');
    const std::string of = dot == std::string::npos ? std::string{} : option.path.substr(0, dot);
    if (of != section) {
      section = of;
      // A section may mean something by being there.
      const bool there = find_path(document.table, section) != nullptr;
      out << (out.tellp() == 0 ? "" : "\n") << (there ? "[" : "# [") << section << "]\n";
    }
    const std::string key = option.path.substr(dot + 1);
    const toml::node* node = find_path(document.table, option.path);
    if (node == nullptr) {
      std::string fallback = option.fallback;
      std::erase(fallback, '`');
      out << "# " << key << " = " << fallback << '\n';
      continue;
    }
    out << key << " = " << text_of(*node);
    const auto origin = document.origins.find(option.path);
    if (origin != document.origins.end()) out << "  # " << origin->second;
    out << '\n';
  }
  return out.str();
}

}  // namespace muster::daemon
