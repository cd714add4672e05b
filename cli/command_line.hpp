#pragma once

#include <optional>
#include <string>
#include <vector>

#include "cli/commands.hpp"
#include "cli/setup/keys.hpp"
#include "cli/setup/network_bird.hpp"
#include "cli/setup/network_install.hpp"
#include "cli/setup/resolv.hpp"
#include "cli/show/drain.hpp"

/// The commands and options of `muster`, with their help. main.cpp runs the commands.
namespace muster::cli::command_line {

/// The parsed command line. Each command reads only the fields that its options fill.
struct Arguments {
  std::string command;
  std::string config_file = "/etc/muster/muster.toml";
  bool is_config_file_named = false;  // by --config or MUSTER_CONFIG_FILE
  std::vector<std::string> set;       // section.key=value
  std::string destination;            // where check-config's file will be installed
  bool print_config = false;
  bool reference = false;
  bool markdown = false;
  bool follow = false;
  bool dry_run = false;
  int pid = 0;          // of the daemon, for reload
  std::string address;  // empty: metrics.listen of the local configuration
  bool json = false;
  bool ready = false;
  std::optional<unsigned> status_wait;  // seconds
  std::string action;
  std::string wanted;  // the main positional argument: an app, a VIP, a file or a URL
  std::string line;    // marathon-lb's command line or URL
  std::string from;    // the calling app, for trace
  std::string node;    // an address or a Mesos agent ID, to select tasks
  std::string dns_server;
  std::string output;
  cli::TopOptions top;
  cli::ResolveOptions question;
  cli::ResolvOptions resolver;
  cli::NetworkOptions network;
  cli::BirdArguments bird;
  cli::KeysOptions keys;
  cli::DrainOptions drain;
  cli::WaitOptions wait;
};

/// Parses the command line into `arguments`. Returns an exit status if nothing is left to run,
/// because the help, `--version` or a usage error has been printed.
std::optional<int> parse(int argc, char** argv, const std::string& version, Arguments& arguments);

}  // namespace muster::cli::command_line
