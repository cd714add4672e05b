#pragma once

#include <cstdint>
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
#include "dns/io/server.hpp"
#include "edge/io/edge.hpp"
#include "lb/io/balancer.hpp"
#include "marathon/io/client.hpp"
#include "mesos/io/observer.hpp"
#include "network/core/bgp.hpp"

namespace muster::config {

inline constexpr std::uint16_t kAgentPort = 5051;  // the default port of a Mesos agent
inline constexpr std::uint16_t kGossipPort = 61420;

/// An invalid configuration. The message is one line: `file:line: key: expected ..., got ...`.
/// It is thrown before the first socket is opened, and the process exits with status 2.
class ConfigError : public std::runtime_error {
 public:
  using std::runtime_error::runtime_error;
};

/// A valid configuration needs something that does not exist yet, such as a secret that is
/// provisioned during boot. The process exits with status 1, so that its service is restarted.
class Unavailable : public std::runtime_error {
 public:
  using std::runtime_error::runtime_error;
};

/// A file that the daemon reads.
struct File {
  enum class Kind : std::uint8_t {
    secret,       // a password, a token or keys, one per line
    private_key,  // PEM
    certificate,  // PEM
    ca_bundle,    // PEM
  };
  std::string key;
  Kind kind;
  std::filesystem::path path;
};

/// A server that the daemon connects to. The VIP range, the overlay networks and VIP labels are
/// checked against all peers, so that none of them can make a server unreachable.
struct Peer {
  enum class Kind : std::uint8_t {
    mesos_master,
    zookeeper,
    mesos_agent,
    gossip_seed,
    marathon,
    dcos_overlay,
    name_server,
  };
  std::string key;
  Kind kind;
  std::string host;  // an IP address or a host name
  Port port;

  /// Returns true for a service that may run in the cluster, behind a named VIP.
  bool may_be_named_vip() const {
    return kind == Kind::marathon || kind == Kind::dcos_overlay || kind == Kind::name_server;
  }
};

/// A port or a range of ports that the daemon or its HAProxy opens.
struct Listener {
  enum class Kind : std::uint8_t { dns, http, gossip, ingress_health, haproxy };
  std::string key;
  Kind kind;
  std::optional<IpAddress> address;  // empty: the node's own addresses; see endpoints_of()
  Port first;
  Port last;

  bool is_ingress() const { return kind == Kind::ingress_health || kind == Kind::haproxy; }
};

/// Values that are set outside the file. The environment overrides the file, and `--set` overrides
/// both.
struct Overrides {
  std::map<std::string, std::string> environment;  // MUSTER_DNS_TTL_SECONDS=10
  std::vector<std::string> set;                    // dns.ttl_seconds=10
  /// Collects the variables of this process that start with MUSTER_, and adds `set`.
  static Overrides from_environment(std::vector<std::string> set = {});
};

/// The daemon's configuration, including defaults. See docs/reference/configuration.md.
///
/// A section extends its feature's option struct with the keys that only the daemon uses. Secrets
/// and facts about the host are missing; config/startup.hpp adds them.
struct Config {
  struct Node {
    std::optional<IpAddress> v4;  // `address`, one per family
    std::optional<IpAddress> v6;
    std::optional<Endpoint> agent;     // the local Mesos agent; empty: `address`, port 5051
    std::optional<IpAddress> found{};  // set by with_own_address() if `address` is not set
    /// Returns the address at which other nodes reach this one, or nothing without a route.
    std::optional<IpAddress> own() const { return v4 ? v4 : v6 ? v6 : found; }
    /// Returns all of `v4`, `v6` and `found` that are set.
    std::vector<IpAddress> addresses() const;
    std::uint16_t agent_port() const { return agent ? agent->port.number() : kAgentPort; }
  };
  struct Mesos : muster::mesos::ObserverOptions {
    std::vector<std::string> masters_text;  // `masters` as written, for the Mesos-DNS API
    std::string observer = "auto";          // or "yes", "no": whether it may connect to the master
    bool source_is_agent = false;           // the node polls the local Mesos agent for its tasks
    std::optional<http::Url> agent;         // empty: node.agent
    bool agent_implied_tls = false;         // `agent` is empty, but has a secret and TLS files
    http::Access agent_access;              // the `agent_*` keys
    bool has_masters() const { return !masters.empty() || zookeeper.has_value(); }
  };
  struct Marathon : muster::marathon::ClientOptions {
    bool discovers = true;  // `urls` is not set, not even to an empty list
  };
  struct Dns : muster::dns::ServerOptions {
    bool enabled = true;
    bool use_system_upstreams = true;   // `upstreams` is not set
    bool enumerate = true;              // serve /v1/enumerate and /v1/axfr
    bool bypass_conntrack = false;      // for UDP queries on loopback
    bool monitor_resolver = false;      // also without `muster resolv install`
    std::vector<Endpoint> http_listen;  // serves the Mesos-DNS API, as metrics.listen does
  };
  struct Lb : muster::lb::BalancerOptions {
    bool enabled = true;
    std::string driver = "auto";  // or "ipvs", "nft", "bpf"
    std::string ipset_helper = "/run/muster-ipset.sock";
    bool reset_dead_connections = true;
  };
  struct Edge : muster::edge::EdgeOptions {
    bool enabled = false;              // the file has an [edge] section
    std::uint16_t health_port = 9090;  // 0: disabled
    std::filesystem::path certificates = "/var/lib/muster-edge";
  };
  struct Networks {
    std::uint16_t port = 64000;  // the tunnel's UDP port
    std::string adopt;           // the URL of DC/OS's overlay state, or empty
    std::string direct = "off";  // or "segment", "routed"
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
  struct Policy {
    std::string mode = "auto";   // or "off", "audit", "enforce"
    std::vector<Prefix> always;  // sources that may connect to every container
    bool default_deny = false;
    std::vector<std::string> egress_deny;

    /// Returns true if the operator has chosen `audit` or `enforce`.
    bool is_explicitly_on() const { return mode != "off" && mode != "auto"; }
    /// Returns true if policy is on even in a cluster without policy labels.
    bool is_always_on() const {
      return is_explicitly_on() || (mode == "auto" && (default_deny || !egress_deny.empty()));
    }
  };
  struct Docker {
    bool enabled = false;
    std::optional<IpAddress> dns_address;  // dns.listen covers it; empty if it is not in use
  };
  struct Metrics {
    std::vector<Endpoint> listen{{IpAddress{IpAddress::V4{127, 0, 0, 1}}, *Port::from(61421)}};
    std::vector<std::string> allowed_hosts;
  };
  struct Gossip {
    bool enabled = false;             // by default, whether the file has a [gossip] section
    std::optional<Endpoint> listen;   // empty: the node's addresses
    std::vector<Endpoint> advertise;  // empty: `listen`
    std::vector<std::string> join;    // address:port or name:port
    std::filesystem::path key_file;   // one key per line; the first encrypts
    bool insecure = false;            // no key is required outside loopback
    std::string cluster = "muster";
    std::vector<std::string> publishers;  // 64 hexadecimal digits each; empty: all may publish
    std::filesystem::path signing_key_file;
  };
  struct State {
    std::filesystem::path directory = "/var/lib/muster";  // empty: nothing is saved
  };
  struct Control {
    std::filesystem::path socket = "/run/muster/control.sock";  // empty: disabled
  };
  struct Bgp {
    std::vector<network::BgpPeer> peers;  // without duplicates
  };
  struct SelfTest {
    bool enabled = true;
  };
  struct Log {
    std::string level = "info";
    std::string format = "text";
  };
  /// The input from which the configuration was parsed.
  struct Source {
    std::string name;  // of the main file
    Overrides overrides;
    std::vector<std::pair<std::string, std::string>> files = {};  // names and texts, in merge order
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
  Bgp bgp;
  SelfTest self_test;
  Log log;
  std::vector<ExternalVip> vips;
  Networks networks;
  Policy policy;
  Docker docker;

  // Recorded while the keys are read.
  std::vector<File> files;
  std::vector<Peer> peers;                    // ordered by kind
  std::vector<Listener> listeners;            // of enabled features only
  std::vector<std::string> warnings;          // valid settings that are probably unintended
  std::map<std::string, std::string> values;  // the TOML text of each key that is set
  Source source;                              // a reload does not change it
};

/// Returns the directory of the files that are merged into the main file at `path`.
std::filesystem::path fragment_directory(const std::filesystem::path& path);

/// A file that is read as if it were installed as the main file or as a fragment.
struct Draft {
  std::filesystem::path file = {};
  std::filesystem::path destination = {};
};

/// Reads the main file at `path` and its fragments, without parsing them. Throws ConfigError.
Config::Source read_source(const std::filesystem::path& path, const Overrides& overrides,
                           const Draft& draft = {});

/// Reads and parses the same files. Throws ConfigError, also for an unknown key.
Config load_config(const std::filesystem::path& path, const Overrides& overrides,
                   const Draft& draft = {});

/// These parse text, like load_config(). `name` is the file name in messages.
Config parse_config(Config::Source source);
Config parse_config(std::string_view text, std::string_view name, const Overrides& overrides = {});

/// For client commands: loads the file with the environment's overrides and `set`. A missing file
/// counts as empty. Returns the defaults if the configuration is invalid or unreadable.
Config config_or_defaults(const std::filesystem::path& path, std::vector<std::string> set = {});

/// Returns the keys that differ between two configurations and are not reloadable.
std::vector<std::string> keys_needing_restart(const Config& running, const Config& next);

/// Replaces `running` with a configuration that has the reloadable keys of `next` and otherwise its
/// own. Throws ConfigError and changes nothing if the two conflict, for example if a new overlay
/// network overlaps the VIP range that is in use. Returns the applied keys, separated by commas.
std::string apply_reloadable_keys(Config& running, const Config& next);

/// The documentation of one key.
struct OptionHelp {
  std::string path;      // `dns.ttl_seconds`
  std::string fallback;  // the default, as Markdown or TOML
  std::string meaning;
  bool live = false;  // reloadable with SIGHUP
};

/// Returns all keys, section by section.
std::vector<OptionHelp> config_options();

/// Returns the table of keys in docs/reference/configuration.md.
std::string config_reference();

/// Returns the effective configuration as a valid file, with the defaults as comments and without
/// passwords in URLs. Throws ConfigError like load_config().
std::string print_config(const std::filesystem::path& path, const Overrides& overrides);

}  // namespace muster::config
