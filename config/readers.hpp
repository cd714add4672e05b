#pragma once

#include <string>
#include <string_view>

#include "config/config.hpp"
#include "config/section.hpp"

/// The readers of the sections. They declare each key once, and throw ConfigError.
namespace muster::config {

/// Reads all sections, without the checks that span several keys.
Config read_sections(ConfigDocument& document);

void read_vips(Section& root, std::vector<ExternalVip>& out);
void read_node(Section node, Config::Node& out);
void read_mesos(Section mesos, Config::Mesos& out);
void read_marathon(Section marathon, Config::Marathon& out);
void read_dns(Section dns, Config::Dns& out);
/// `present` is true if the file has the section, which enables the feature.
void read_gossip(Section gossip, bool present, Config::Gossip& out);
void read_lb(Section lb, Config::Lb& out);
void read_edge(Section edge, bool present, Config::Edge& out);
void read_networks(Section& root, Config::Networks& out);
void read_policy(Section policy, Config::Policy& out);
/// Adds the section's address to `dns.listen`.
void read_docker(Section docker, Config::Docker& out, Config::Dns& dns);
void read_metrics(Section metrics, Config::Metrics& out);
void read_state(Section state, Config::State& out);
void read_control(Section control, Config::Control& out);
void read_bgp(Section bgp, Config::Bgp& out);
void read_self_test(Section self_test, Config::SelfTest& out);
void read_log(Section log, Config::Log& out);

/// The parts of the credential keys' descriptions that differ between servers.
struct CredentialsHelp {
  std::string server;  // "the masters"
  std::string username_note = {};
  std::string token = {};  // replaces the description of the token file
  std::string ca_note = {};
};

/// Reads the six keys from `username` to `key_file`, each with `prefix`. Opens no file.
void read_credentials(Section& section, const std::string& prefix, const CredentialsHelp& help,
                      http::Access& out);
/// Returns true if a password or a token is set.
bool has_secret(const http::Access& access);
/// Returns true if a CA bundle or a client certificate is set.
bool has_tls_files(const http::Access& access);

/// Runs all checks that span several keys, including those below. Errors start with `file`.
void check_consistency(const Config& config, std::string_view file);
/// Skips the listeners on the node's address while that address is unknown.
void check_listeners(const Config& config, std::string_view file);
void check_upstreams(const Config::Dns& config, std::string_view file);
void check_vips(const Config& config, std::string_view file);
void check_networks(const Config& config, std::string_view file);

/// Adds the warnings that depend on several keys to `config.warnings`.
void add_warnings(Config& config);

}  // namespace muster::config
