#include "cli/command_line.hpp"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <filesystem>
#include <map>

#include "base/nearest.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/command_help.hpp"

namespace muster::cli::command_line {
namespace {

constexpr const char* kMainFooter =
    "Exit status:\n"
    "  0  Success\n"
    "  1  Failure, such as an unreachable daemon or an unknown name\n"
    "  2  Invalid arguments or configuration\n"
    "  3  The command ran and found a problem, or timed out\n"
    "\n"
    "Run `muster help COMMAND` for the options and examples of a command.\n";

/// Converts an age such as `5m` to a Unix time in place. Returns an error, or an empty string.
std::string to_unix_time(std::string& text) {
  if (parse_number<std::int64_t>(text)) return {};
  const std::size_t unit =
      text.empty() ? std::string_view::npos : std::string_view{"smh"}.find(text.back());
  const auto count = parse_number<std::uint32_t>(std::string_view{text}.substr(0, text.size() - 1));
  if (unit == std::string_view::npos || !count) {
    return "expected a Unix time such as $(date +%s), or an age such as 90s, 5m or 1h";
  }
  constexpr std::array<std::int64_t, 3> kUnitSeconds{1, 60, 3600};
  text = std::to_string(std::time(nullptr) - *count * kUnitSeconds.at(unit));
  return {};
}

/// Adds the arguments of one command.
class CommandBuilder {
 public:
  CommandBuilder(CLI::App& command, Arguments& given) : command_{command}, given_{given} {}

  /// Adds an option with a value. `value_name` stands for the value in the help.
  template <class T>
  CLI::Option* option(const char* name, const char* value_name, T& value, const char* help) {
    return command_.add_option(name, value, help)->option_text(value_name);
  }
  template <class T>
  CLI::Option* positional(const char* name, T& value, const char* help) {
    return command_.add_option(name, value, help);
  }
  CLI::Option* action(std::string& value, const std::vector<std::string>& choices,
                      const char* help) {
    std::string list;
    for (const std::string& choice : choices) list += (list.empty() ? "" : ",") + choice;
    return positional("action", value, help)
        ->option_text('{' + list + '}')
        ->check(CLI::IsMember(choices));
  }
  CLI::Option* flag(const char* name, bool& value, const char* help) {
    return command_.add_flag(name, value, help);
  }

  CLI::Option* config() {
    return option("--config", "FILE", given_.config_file, "Read this configuration file")
        ->each([&is_named = given_.is_config_file_named](const std::string&) { is_named = true; })
        ->capture_default_str();
  }
  void overrides() {
    option("--set", "KEY=VALUE", given_.set, "Override a configuration key; can be repeated")
        ->allow_extra_args(false);
  }
  void address() {
    option("--address", "HOST[:PORT]", given_.address,
           "Query the daemon at this HTTP address (default: metrics.listen from the local "
           "configuration, or 127.0.0.1:61421)");
  }
  void json() { flag("--json", given_.json, "Print JSON"); }
  void setup_json() {
    flag("--json", given_.json, "Print whether anything changed as JSON, and the text to stderr");
  }
  void dry_run() { flag("--dry-run", given_.dry_run, "Print the changes without making them"); }
  /// Adds an option whose value is a number of seconds, or has a unit.
  template <class T>
  CLI::Option* duration(const char* name, T& seconds, const char* help) {
    const std::map<std::string, unsigned> units{{"s", 1}, {"m", 60}, {"h", 3600}};
    return option(name, "DURATION", seconds, help)->transform(CLI::AsNumberWithUnit(units));
  }
  void timeout() {
    duration("--timeout,--time", given_.wait.seconds, "Wait at most this long: 90s, 5m, 1h")
        ->default_str(std::to_string(given_.wait.seconds) + 's');
  }
  /// Adds the two ways to select tasks. The command must check that one of them is used.
  void tasks_or_node(std::vector<std::string>& tasks) {
    positional("task", tasks, "Task IDs, as listed by `muster tasks`")
        ->excludes(option("--node", "ADDRESS", given_.node,
                          "Select all tasks on the node with this IP address or Mesos agent ID"));
  }
  /// Adds the hidden option with which tests redirect changes to another root directory.
  void root(std::filesystem::path& value) { command_.add_option("--root", value)->group(""); }

 private:
  CLI::App& command_;
  Arguments& given_;
};

/// Defines all commands, in the order of the help.
class CommandTable {
 public:
  CommandTable(CLI::App& app, Arguments& given) : app_{app}, given_{given} {
    group_ = "Daemon and node setup";
    add_daemon();
    add_host_setup();
    add_docker_setup();
    add_network_setup();
    add_keys();
    group_ = "Cluster state";
    add_status();
    add_listings();
    group_ = "Troubleshooting";
    add_troubleshooting();
    group_ = "Deployments";
    add_deployments();
    add_drains();
    group_ = "Migration";
    add_migration();
    group_ = "Help";
    add("help", "Show the help for a command", {"help wait"})
        .positional("command", given_.wanted, "Command name");
    add("version", "Print the version", {"version"}).json();
  }

 private:
  using Examples = std::vector<std::string>;

  CommandBuilder add(const char* name, const char* description, const Examples& examples) {
    std::string footer = examples.size() == 1 ? "Example:\n" : "Examples:\n";
    for (const std::string& example : examples) footer += "  muster " + example + '\n';
    CLI::App* const command = app_.add_subcommand(name, description);
    command->group(group_)->footer(footer);
    return {*command, given_};
  }
  /// Adds a command that queries the daemon and can print JSON.
  CommandBuilder add_client(const char* name, const char* description, const Examples& examples) {
    CommandBuilder command = add(name, description, examples);
    command.address();
    command.json();
    return command;
  }

  void add_daemon() {
    auto agent = add("agent", "Run the muster daemon", {"agent --set dns.ttl_seconds=10"});
    agent.config();
    agent.overrides();
    agent.flag("--print-config", given_.print_config, "Print the effective configuration and exit");

    auto check =
        add("check",
            "Check that this host can run muster, and suggest fixes\n"
            "Run as root to test the drivers. Exits with 1 if the daemon, its overlay network or "
            "its Docker setup cannot work, or if the running daemon has no cluster state. Exits "
            "with 2 if the configuration is invalid.",
            {"check"});
    check.config();
    check.json();

    auto check_config =
        add("check-config",
            "Validate a configuration file\n"
            "Exits with 2 if the file is invalid, and with 1 if gossip.publishers "
            "omits the signing key of this observer.",
            {"check-config muster.toml", "check-config draft --as /etc/muster/conf.d/dns.toml"});
    check_config.positional("file", given_.config_file, "Same as --config")
        ->excludes(check_config.config());
    check_config.option(
        "--as", "PATH", given_.destination,
        "Validate the file as if it were installed as this main file or conf.d file");
    check_config.overrides();
    check_config.flag("--reference", given_.reference, "List all configuration keys and exit");
    // The empty group hides this option, which only generates the manual.
    check_config.flag("--markdown", given_.markdown, "Print the reference as a table")->group("");

    auto reload = add("reload",
                      "Reload the daemon's configuration\n"
                      "Exits with 2 if the file is invalid. `systemctl reload muster` runs this "
                      "command.",
                      {"reload"});
    reload.config();
    reload.json();
    reload.option("--pid", "PID", given_.pid,
                  "Send SIGHUP to this process if the control socket is unavailable");

    auto cleanup = add("cleanup",
                       "Remove muster's rules and routes from the kernel\n"
                       "Stop the daemon first. Requires root.",
                       {"cleanup"});
    cleanup.config();
    cleanup.overrides();
    cleanup.setup_json();
  }

  void add_host_setup() {
    auto resolv =
        add("resolv",
            "Configure this host's resolver (resolv.conf) to use muster\n"
            "Registers with the resolver's manager. To look up a name, use `muster resolve`.",
            {"resolv install"});
    resolv.action(given_.action, {"install", "remove", "check"}, "Apply, undo or test the setup")
        ->required();
    resolv.config();
    resolv.flag("--no-verify", given_.resolver.skip_verification,
                "Install without testing the result, such as in an image build");
    // The empty group hides this option, which only the package's scripts use.
    resolv.flag("--upgrade", given_.resolver.is_upgrade, "Only repair an earlier release's files")
        ->group("");
    resolv.dry_run();
    resolv.setup_json();
    resolv.root(given_.resolver.root);
  }

  void add_docker_setup() {
    auto docker = add("docker",
                      "Give Docker containers cluster names, VIPs and overlay networks\n"
                      "Requires root. Never restarts Docker. `muster check` tests the result.",
                      {"docker install --dry-run", "docker install"});
    docker
        .action(given_.action, {"install", "remove", "sync"},
                "install edits daemon.json and conf.d/docker.toml; remove undoes that; sync "
                "creates or repairs Docker's overlay networks")
        ->required();
    docker.config();
    docker.dry_run();
    docker.setup_json();
  }

  void add_network_setup() {
    auto network = add("network",
                       "Set up the Mesos agent, Docker or BIRD for overlay networks\n"
                       "To see the state of the networks, use `muster networks`.",
                       {"network install", "network docker dcos",
                        "network bird --as 64513 --peer 10.0.0.254 --peer-as 64512"});
    network
        .action(given_.action, {"install", "remove", "docker", "bird"},
                "install writes CNI files and enables IP forwarding; remove deletes the files; "
                "docker prints a `docker network create` command; bird prints a BGP configuration")
        ->required();
    network.positional("name", given_.wanted, "Network name, for docker");
    network.config();
    network
        .option("--folder", "DIR", given_.network.cni_directory,
                "Use this CNI directory, the Mesos agent's --network_cni_config_dir")
        ->default_str(given_.network.cni_directory.string());
    network.option("--as", "NUMBER", given_.bird.local_as, "This node's AS number, for bird");
    network
        .option("--peer", "ADDRESS", given_.bird.peers,
                "Announce to this router; can be repeated (default: bgp.peers)")
        ->allow_extra_args(false);
    network.option("--peer-as", "NUMBER", given_.bird.peer_as,
                   "The routers' AS number (default: --as)");
    network.flag("--vips", given_.bird.vips, "Also announce the VIP range");
    network.flag("--public", given_.bird.allow_public, "Allow public address ranges");
    network.dry_run();
    network.setup_json();
    network.root(given_.network.root);
  }

  void add_keys() {
    auto keys =
        add("keys", "List, generate and rotate gossip keys", {"keys list", "keys add < new.key"});
    keys.action(given_.keys.action, {"list", "new", "public", "add", "use", "drop"},
                "new generates a key; public prints the public key for a signing key on stdin; add "
                "installs a key from stdin; use makes a key primary; drop removes a key")
        ->capture_default_str();
    keys.positional("id", given_.keys.id,
                    "Key ID, or - to read the key from stdin, for use and drop");
    keys.json();
    keys.config();
    given_.keys.socket.clear();  // Empty selects control.socket from the configuration.
    keys.option("--socket", "PATH", given_.keys.socket,
                "Use this control socket (default: control.socket)");
    keys.flag("--force", given_.keys.force, "Proceed even if nodes would lose contact");
    keys.flag("--ignore-offline", given_.keys.ignore_offline,
              "Proceed even if offline nodes could not rejoin");
  }

  void add_status() {
    auto status = add_client("status",
                             "Show this node's health and problems\n"
                             "Exits with 3 if the node is not ready or has a problem.",
                             {"status", "status --wait 60"});
    status
        .duration("--wait", given_.status_wait,
                  "Wait at most this long until the node works and uses its configuration; the "
                  "exit status ignores failing apps and other nodes")
        ->excludes(status.flag("--ready", given_.ready, "Base the exit status on readiness only"));
    add_client("apps", "List the apps of the cluster with their health, failing ones first",
               {"apps"});
    add_client("members", "List the cluster's nodes with their status and role", {"members"});
    add_client("vips", "List VIPs and their backends", {"vips", "vips web"})
        .positional("name", given_.wanted, "VIP name or address (default: all VIPs)");
    add_client("vip", "Show one VIP and explain the state of each backend", {"vip web"})
        .positional("name", given_.wanted, "VIP name (web, web.marathon:80), DNS name or address")
        ->required();
    auto tasks =
        add_client("tasks", "List Mesos tasks", {"tasks /shop/api", "tasks --node 10.0.0.7"});
    tasks.positional("app", given_.wanted, "Task name or Marathon app ID (default: all tasks)");
    tasks.option("--node", "ADDRESS", given_.node,
                 "List only the tasks on the node with this IP address or Mesos agent ID");
    add_client("records", "List the cluster's DNS records", {"records web"})
        .positional("name", given_.wanted, "An app ID, or text that the record name must contain");
  }

  void add_listings() {
    add_client("networks",
               "List overlay networks and each node's subnets\n"
               "To set up a node, use `muster network`.",
               {"networks"});
    auto policy = add_client("policy",
                             "Show network policy: protected apps and denied connections\n"
                             "Exits with 3 if there is a problem.",
                             {"policy", "policy suggest db"});
    policy.action(given_.action, {"suggest"}, "Print a MUSTER_ALLOW from observed connections");
    policy.positional("app", given_.wanted, "Task name or Marathon app ID, for suggest");
    auto edge = add_client("edge", "Show this edge node's ingress routes and certificates",
                           {"edge", "edge compare http://10.0.0.9:9090"});
    edge.action(given_.action, {"compare"}, "Compare the routes with a running marathon-lb");
    edge.positional("url", given_.line, "URL of marathon-lb, for compare");
    add_client("calls", "Show the service map: which apps connect to which VIPs", {"calls web"})
        .positional("name", given_.wanted, "App or VIP name (default: all, busiest first)");
    auto changes = add_client("changes", "List recent cluster events, newest first",
                              {"changes", "changes web --follow"});
    changes.positional("name", given_.wanted, "App, or text that the event must contain");
    changes.flag("-f,--follow", given_.follow,
                 "Print one event per line, oldest first, and keep printing new events");

    auto top = add_client("top", "Monitor connection rates per VIP", {"top --interval 5"});
    top.option("--interval", "SECONDS", given_.top.interval_seconds, "Set the refresh interval")
        ->capture_default_str()
        ->check(CLI::Range(1, 3600));
    top.option("--count", "N", given_.top.count, "Exit after N samples (default: never)");
    top.option("--rows", "N", given_.top.rows, "Show at most N VIPs (default: fill the terminal)");
  }

  void add_troubleshooting() {
    auto trace = add_client(
        "trace",
        "Diagnose an app, or test each step of a connection to a VIP, URL or host\n"
        "Run as root to include the kernel state. Exits with 3 if a step fails.",
        {"trace /shop/api", "trace web.marathon:80", "trace https://www.example.org/api"});
    trace.option("--from", "APP", given_.from,
                 "Instead, show which network policy label allows or denies this app");
    trace
        .positional("name", given_.wanted,
                    "App ID with its leading slash, VIP as NAME:PORT or NAME:PORT/udp, any URL, "
                    "or a host name or task address with an optional port")
        ->required();

    auto resolve = add("resolve",
                       "Look up a name in muster's DNS server, like dig\n"
                       "To configure the host's resolver, use `muster resolv`.",
                       {"resolve _web._tcp.marathon.mesos SRV"});
    resolve.positional("name", given_.question.name, "Domain name")->required();
    resolve
        .positional("type", given_.question.type,
                    "A, AAAA, SRV, PTR, SOA, NS, TXT, ANY or a number")
        ->capture_default_str();
    resolve.address();
    resolve.json();
    resolve.option("--server", "HOST:PORT", given_.dns_server, "Query this DNS server instead");

    add_client("connectivity", "Test the network paths between nodes", {"connectivity"});

    auto debug = add("debug", "Collect diagnostics for a bug report, with secrets redacted",
                     {"debug --output report.txt"});
    debug.address();
    debug.config();
    debug.option("--output", "FILE", given_.output,
                 "Write to this new file, or - for stdout (default: muster-debug-HOST-TIME.txt)");
  }

  void add_deployments() {
    auto wait = add_client("wait",
                           "Wait until an app's tasks are ready on all nodes\n"
                           "Without --since, tasks from the previous deployment also count. "
                           "Without --json, prints its progress to stderr.",
                           {"wait web --instances 3 --timeout 5m"});
    wait.positional("app", given_.wanted, "Task name or Marathon app ID")->required();
    wait.timeout();
    wait.option("--instances", "N", given_.wait.instances,
                "Require this number of tasks (default: Marathon's number, if known)");
    wait.option("--since", "TIME", given_.wait.since,
                "Require that no task is older than this Unix time, or than an age such as 5m")
        ->transform(CLI::Validator{to_unix_time, ""});
    wait.option("--framework", "NAME", given_.wait.framework,
                "Consider only the tasks of this framework (name or ID)");

    auto drained =
        add_client("drained",
                   "Wait until no node has connections to the given tasks\n"
                   "Warns if a task still receives new connections; `muster drain` stops them.\n"
                   "With `--node`, also waits until every task of the node is drained.",
                   {"drained web.instance-1 --timeout 90s"});
    drained.tasks_or_node(given_.wait.what);
    drained.timeout();
  }

  void add_drains() {
    auto drain = add("drain",
                     "Stop new connections to the given tasks on all nodes\n"
                     "Open connections continue, and the drain lasts until the task ends. Warns if "
                     "an app has no usable task left. Exits with 3 if a node cannot apply it.",
                     {"drain web.instance-1", "drain --node 10.0.0.7"});
    auto undrain = add("undrain", "Undo `muster drain`", {"undrain web.instance-1"});
    for (CommandBuilder* const command : {&drain, &undrain}) {
      command->tasks_or_node(given_.drain.tasks);
      command->address();
      command->json();
      command->config();
      command->option("--socket", "PATH", given_.drain.socket,
                      "Use this control socket (default: control.socket)");
      command->option("--framework", "NAME", given_.drain.framework,
                      "Select the framework, by name or ID, if several have the task ID");
    }
  }

  void add_migration() {
    auto importer = add("import",
                        "Convert Mesos-DNS, DC/OS or marathon-lb settings to TOML\n"
                        "Prints the configuration to stdout and conversion notes to stderr.",
                        {"import config.json", "import marathon-lb 'sse --group external'"});
    importer
        .positional("file", given_.wanted,
                    "Mesos-DNS config.json, DC/OS dcos-dns.json, or the word marathon-lb")
        ->required();
    importer.positional("line", given_.line, "Quoted marathon-lb command line");
    add_client("compare", "Compare VIPs or DNS records with dcos-net or Mesos-DNS",
               {"compare http://127.0.0.1:62080"})
        .positional("name", given_.wanted, "URL of dcos-net or Mesos-DNS")
        ->required();
  }

  CLI::App& app_;
  Arguments& given_;
  std::string group_;
};

const CLI::App* find_command(const CLI::App& app, const std::string& name) {
  const std::vector<const CLI::App*> commands = app.get_subcommands(nullptr);
  const auto found = std::ranges::find_if(
      commands, [&name](const CLI::App* command) { return command->get_name() == name; });
  return found == commands.end() ? nullptr : *found;
}

int report_unknown_command(const CLI::App& app, const std::string& name) {
  std::vector<std::string> names;
  for (const CLI::App* command : app.get_subcommands(nullptr)) names.push_back(command->get_name());
  const auto similar = nearest(name, names);
  const std::string hint =
      similar ? "did you mean \"" + *similar + "\"?" : "run `muster help` to list the commands";
  return cli::complain("unknown command \"" + name + "\"; " + hint, cli::kUsage);
}

/// Reports a parse error in one line. `first` is the first argument on the command line.
int report_usage_error(const CLI::App& app, const CLI::ParseError& error,
                       const std::string& first) {
  if (first.empty()) {
    std::fputs(render_help(app).c_str(), stderr);
    return cli::kUsage;
  }
  if (first.front() == '-') {
    return cli::complain("expected a command before " + first + ", as in `muster vips --json`",
                         cli::kUsage);
  }
  if (find_command(app, first) == nullptr) return report_unknown_command(app, first);
  return cli::complain(std::string{error.what()} + "; see `muster " + first + " --help`",
                       cli::kUsage);
}

int print_help(const CLI::App& app, const std::string& name) {
  const CLI::App* const page = name.empty() ? &app : find_command(app, name);
  if (page == nullptr) return report_unknown_command(app, name);
  cli::print(render_help(*page));
  return cli::kGood;
}

}  // namespace

std::optional<int> parse(int argc, char** argv, const std::string& version, Arguments& arguments) {
  if (const char* file = std::getenv("MUSTER_CONFIG_FILE"); file != nullptr && *file != '\0') {
    arguments.config_file = file;
    arguments.is_config_file_named = true;
  }
  CLI::App app{"muster: service discovery and load balancing for Apache Mesos", "muster"};
  app.formatter_fn([](const CLI::App* page, const std::string&, CLI::AppFormatMode) {
    return render_help(*page);
  });
  app.set_help_flag("-h,--help", "Show the help");
  app.set_version_flag("--version", "muster " + version)->description("Print the version");
  app.require_subcommand(1);
  app.footer(kMainFooter);
  const CommandTable table{app, arguments};
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    if (error.get_exit_code() == 0) return app.exit(error);  // --help, --version
    return report_usage_error(app, error, argc > 1 ? argv[1] : "");
  }
  arguments.command = app.get_subcommands().front()->get_name();
  if (arguments.command == "help") return print_help(app, arguments.wanted);
  return std::nullopt;
}

}  // namespace muster::cli::command_line
