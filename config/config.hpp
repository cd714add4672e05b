#pragma once

#include <filesystem>
#include <map>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/container_network.hpp"
#include "base/endpoint.hpp"
#include "base/external_vip.hpp"
#include "base/time.hpp"
#include "dns/core/upstream.hpp"

namespace muster::daemon {

inline constexpr std::uint16_t kAgentPort = 5051;  // of a Mesos agent that says no other
inline constexpr std::uint16_t kGossipPort = 61420;

/// What is wrong with a configuration: one line, `file:line: key: what was expected, what is
/// there`. Thrown before the first socket is opened; main() prints it and exits with 2.
class ConfigError : public std::runtime_error {
 public:
  using std::runtime_error::runtime_error;
};

/// Something that a right configuration needs is not there yet, such as a secret that comes late
/// while the machine boots. main() exits with 1, and the service is started again.
class Unavailable : public std::runtime_error {
 public:
  using std::runtime_error::runtime_error;
};

/// The daemon's configuration, complete with its defaults. docs/configuration.md is its manual.
struct Config {
  struct Node {
    std::optional<IpAddress> v4;    // `address`: of this node, one per family;
    std::optional<IpAddress> v6;    // empty: found from the kernel's routes
    std::optional<Endpoint> agent;  // of the Mesos agent here; none: `address`, port 5051
    /// Not of the file: what with_own_address() found, where `address` is not set.
    std::optional<IpAddress> found{};
    /// By which others reach this node; empty: it has no way to them.
    std::optional<IpAddress> own() const { return v4 ? v4 : v6 ? v6 : found; }
    friend bool operator==(const Node&, const Node&) = default;
  };
  /// As whom masters, or an agent, are asked.
  struct Credentials {
    std::string username;
    std::filesystem::path password_file;
    std::filesystem::path token_file;
    std::filesystem::path ca_file;
    std::filesystem::path cert_file;
    std::filesystem::path key_file;
    friend bool operator==(const Credentials&, const Credentials&) = default;
  };
  struct Mesos : Credentials {
    std::vector<std::string> masters;  // URLs; empty only with gossip, or zookeeper
    std::string zookeeper;             // zk://host:port/path, without user and password
    std::string zookeeper_auth;        // user:password; never shown
    std::filesystem::path zk_auth_file;
    bool https = false;             // of the masters that zookeeper names
    std::string observer = "auto";  // or "yes", "no": may this node ask the master?
    bool poll = false;              // `mode = "poll"`
    Duration poll_interval{5000};
    /// `source = "agent"`: this node asks the agent beside it what runs there.
    bool speaks = false;
    std::string agent;         // URL; empty: node.agent by http
    Credentials agent_access;  // its options begin with `agent_`
    friend bool operator==(const Mesos&, const Mesos&) = default;
  };
  struct Marathon : Credentials {
    std::vector<std::string> urls;  // empty: this node asks none
    friend bool operator==(const Marathon&, const Marathon&) = default;
  };
  struct Dns {
    bool enabled = true;
    std::vector<Endpoint> listen;
    unsigned workers = 1;
    std::string domain = "mesos";
    std::uint32_t ttl_seconds = 5;
    std::optional<std::vector<muster::dns::Upstream>> upstreams;  // none: the system's
    std::map<std::string, std::vector<muster::dns::Upstream>> zones;
    std::filesystem::path upstream_ca_file;
    // Text where dns/ has the type: checked here, made there.
    bool rfc952 = false;
    std::uint16_t srv_weight = 1;
    std::vector<std::string> ip_sources{"netinfo", "host"};
    std::vector<std::string> doubts;  // what was left out or replaced while it was read
    std::string soa_mname;
    std::string soa_rname;
    std::uint32_t soa_refresh = 60;
    std::uint32_t soa_retry = 180;
    std::uint32_t soa_expire = 86400;
    std::uint32_t soa_minimum = 1;
    std::vector<IpAddress> public_addresses;
    std::string cluster_key;
    std::map<std::string, std::string> cnames;
    bool healthy_only = false;
    std::optional<std::vector<std::string>> recursion_from;  // none: private networks
    std::vector<std::string> transfer_to;
    std::vector<Endpoint> notify;
    unsigned rate_limit = 0;
    unsigned query_log = 0;
    bool parallel = false;
    std::size_t cache_megabytes = 16;
    bool enumerate = true;
    std::vector<Endpoint> http_listen;  // of Mesos-DNS's HTTP API, besides metrics.listen
    friend bool operator==(const Dns&, const Dns&) = default;
  };
  struct Lb {
    bool enabled = true;
    std::string vip_range_v4 = "11.0.0.0/8";  // a network that Prefix takes
    std::string vip_range_v6 = "fd01:c::/64";
    std::string driver = "auto";  // or "ipvs", "nft", "bpf"
    std::string ipvs_scheduler = "wlc";
    Duration ipvs_drain{std::chrono::minutes{10}};
    std::string guard = "auto";  // or "nft", "iptables"
    std::string ipset_helper = "/run/muster-ipset.sock";
    std::string bpf_cgroup = {};
    bool forward_accept = false;
    std::vector<std::string> namespace_folders{"/var/run/dcos/cni/l4lb"};
    std::string namespace_helper = "/run/muster-netns.sock";
    friend bool operator==(const Lb&, const Lb&) = default;
  };
  /// The way in from outside, by a HAProxy on this node.
  struct Edge {
    bool enabled = false;  // there is an [edge] section
    std::vector<std::string> groups;
    bool strict = false;
    bool unlabeled_apps = false;
    std::vector<IpAddress> addresses;
    std::uint16_t http_port = 80;  // 0: none, and so with the others
    std::uint16_t https_port = 443;
    std::uint16_t health_port = 9090;
    std::uint16_t app_id_port = 9091;
    std::uint16_t first_port = 10000;  // service ports that are always bound
    std::uint16_t last_port = 10100;
    /// The first and last port of each range that no app may open: SSH, Mesos and its tasks.
    std::vector<std::pair<std::uint16_t, std::uint16_t>> reserved_ports{
        {22, 22}, {5050, 5051}, {31000, 32000}};
    std::filesystem::path directory = "/var/lib/muster/edge";
    std::filesystem::path sockets = "/run/muster-edge";
    std::filesystem::path certificates = "/var/lib/muster-edge";
    std::string acme_thumbprint;
    std::filesystem::path additions = "/etc/muster/edge.d";
    friend bool operator==(const Edge&, const Edge&) = default;
  };
  /// Networks in which each container has an address that all others reach.
  struct Networks {
    std::uint16_t port = 64000;  // UDP, between nodes
    std::string adopt;           // where DC/OS's masters tell of their overlay; empty: nowhere
    std::vector<ContainerNetwork> all;
    /// The settings of a network that may differ between nodes.
    struct Local {
      std::vector<Prefix> allow_from;
      std::vector<Prefix> no_masquerade;
      std::optional<std::vector<std::string>> dns_search;  // unset: the node's search domains
      friend bool operator==(const Local&, const Local&) = default;
    };
    std::map<std::string, Local> local;  // by network name
    friend bool operator==(const Networks&, const Networks&) = default;
  };
  struct Metrics {
    std::vector<Endpoint> listen{{IpAddress{IpAddress::V4{127, 0, 0, 1}}, *Port::from(61421)}};
    std::vector<std::string> allowed_hosts;
    friend bool operator==(const Metrics&, const Metrics&) = default;
  };
  struct Gossip {
    bool enabled = false;                    // there is a [gossip] section
    std::optional<Endpoint> listen;          // none: the node's address
    std::vector<Endpoint> advertise;         // empty: `listen`
    std::vector<std::string> join;           // address:port or name:port
    std::filesystem::path key_file;          // one key a line; the first one seals
    bool insecure = false;                   // beyond loopback without a key
    std::string cluster = "muster";          // nodes of another name are refused
    std::vector<std::string> publishers;     // 64 hexadecimal digits each; empty: all may publish
    std::filesystem::path signing_key_file;  // of this node, if it may
    friend bool operator==(const Gossip&, const Gossip&) = default;
  };
  struct State {
    std::filesystem::path directory = "/var/lib/muster";  // empty: nothing is kept
    friend bool operator==(const State&, const State&) = default;
  };
  struct Control {
    std::filesystem::path socket = "/run/muster/control.sock";  // empty: none
    friend bool operator==(const Control&, const Control&) = default;
  };
  struct Log {
    std::string level = "info";
    std::string format = "text";
    friend bool operator==(const Log&, const Log&) = default;
  };

  Node node;
  Mesos mesos;
  Marathon marathon;
  Dns dns;
  Lb lb;
  Edge edge;
  Metrics metrics;
  Gossip gossip;
  State state;
  Control control;
  Log log;
  std::vector<ExternalVip> vips;
  Networks networks;

  std::map<std::string, std::string> set;  // what is not left at its default: path and value
  friend bool operator==(const Config&, const Config&) = default;
};

/// What a new configuration changed: paths of options, separated by commas.
struct ConfigChange {
  std::string applied;
  std::string later;  // needs a restart
};

/// Takes over from `next` what can change while the daemon serves (OptionHelp::live).
ConfigChange take_live_options(Config& config, const Config& next);

/// One thing that can be set, for the manual and for those who ask what is set.
struct OptionHelp {
  std::string path;      // `dns.ttl_seconds`
  std::string fallback;  // the default, in Markdown or as it would stand in the file
  std::string meaning;
  bool live = false;  // SIGHUP applies it
};

/// What is set outside of the file. It goes over the file's; the command line's goes over all.
struct Overrides {
  std::map<std::string, std::string> environment;  // MUSTER_DNS_TTL_SECONDS=10
  std::vector<std::string> set;                    // dns.ttl_seconds=10
  /// Those variables of this process that start with MUSTER_.
  static Overrides from_environment();
};

/// Reads the file at `path`. Throws ConfigError; every key that is not known is an error too.
Config load_config(const std::filesystem::path& path, const Overrides& overrides);

/// Whether nobody but owner and group can read a file that holds a secret, and nobody but the
/// owner write it. False also where it cannot be asked.
bool is_private(const std::filesystem::path& file);
/// Throws ConfigError where it is not, and Unavailable where it is not there or this user cannot
/// read it. Both name `key`.
void require_private(const std::filesystem::path& file, std::string_view key);

/// The same from text; `name` stands for the file in messages.
Config parse_config(std::string_view text, std::string_view name, const Overrides& overrides = {});

/// What is allowed and hardly meant, a line each: every reader of a configuration says them.
std::vector<std::string> doubts(const Config& config);

/// Every option that there is, section by section.
std::vector<OptionHelp> config_options();

/// The options as the table of docs/configuration.md.
std::string config_reference();

/// What is in force, as a file that could be read again: what is set, and as comments the defaults.
/// Passwords in URLs are left out. Throws ConfigError as load_config() does.
std::string print_config(const std::filesystem::path& path, const Overrides& overrides);

}  // namespace muster::daemon
