#include <CLI/CLI.hpp>
#include <algorithm>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <exception>
#include <filesystem>
#include <stdexcept>
#include <string>
#include <string_view>
#include <sys/resource.h>
#include <vector>

#include "base/nearest.hpp"
#include "dev/apps/app_files.hpp"
#include "dev/cluster/network_plan.hpp"
#include "dev/commands.hpp"
#include "dev/load/load.hpp"
#include "dev/load/serve.hpp"
#include "dev/run.hpp"

namespace fs = std::filesystem;
using namespace muster::dev;

namespace {

unsigned node_argument(const std::string& text) {
  const std::string digits = text.starts_with("node") ? text.substr(4) : text;
  char* end = nullptr;
  const unsigned long number = std::strtoul(digits.c_str(), &end, 10);
  if (digits.empty() || *end != '\0' || number == 0 || number > kMaxNodes) {
    throw UsageError{"\"" + text + "\": expected a node such as 1 or node1"};
  }
  return static_cast<unsigned>(number);
}

/// Every option of every subcommand, and what to do once they are parsed.
class CommandLine {
 public:
  CommandLine() {
    add_run();
    add_cluster_commands();
    add_marathon();
    add_task_commands();
    add_node_commands();
    add_traffic();
  }

  int run(int argc, char** argv) {
    // What follows -- is somebody else's command line.
    int own = 0;
    while (own < argc && std::string_view{argv[own]} != "--") ++own;
    for (int i = own + 1; i < argc; ++i) argv_.emplace_back(argv[i]);
    if (own > 1) refuse_mistyped(argv[1]);
    try {
      app_.parse(own, argv);
    } catch (const CLI::ParseError& error) {
      if (error.get_exit_code() == static_cast<int>(CLI::ExitCodes::ExtrasError) && own == argc &&
          std::string_view{argv[1]} == "exec") {
        throw UsageError{"put the command after --, for example: muster-dev exec 1 -- sh"};
      }
      const int status = app_.exit(error);
      return status == 0 ? 0 : 2;
    }
    return action_();
  }

 private:
  /// What is no command is an app's file, unless it cannot be one.
  void refuse_mistyped(const std::string& first) const {
    std::vector<std::string> commands;
    for (const CLI::App* command : app_.get_subcommands(nullptr)) {
      commands.push_back(command->get_name());
    }
    std::error_code ignored;
    const bool is_path = first.find_first_of("./") != std::string::npos;
    if (first.starts_with('-') || is_path || fs::exists(first, ignored) ||
        std::ranges::find(commands, first) != commands.end()) {
      return;
    }
    const auto meant = muster::nearest(first, commands);
    throw UsageError{
        "unknown command or file \"" + first + "\"" +
        (meant ? "; did you mean \"" + *meant + "\"?" : "; muster-dev --help lists the commands")};
  }

  CLI::App* add(const std::string& name, const std::string& what, std::function<int()> action) {
    CLI::App* command = app_.add_subcommand(name, what);
    command->callback([this, action] { action_ = action; });
    return command;
  }

  CLI::App* add_named(const std::string& name, const std::string& what,
                      std::function<int()> action) {
    CLI::App* command = add(name, what, std::move(action));
    name_option(command);
    return command;
  }

  void name_option(CLI::App* command) {
    command->add_option("--name", name_, "Select the cluster by name (or set MUSTER_DEV_NAME)")
        ->type_name("NAME")
        ->capture_default_str();
  }

  void add_run() {
    app_.require_subcommand(0, 1);
    name_option(&app_);
    app_.add_option("APP.json", run_.files, "Run the Marathon app definitions in these files")
        ->type_name("");
    app_.add_flag(
        "--stand-ins", run_.stand_ins,
        "Replace each app's command with a stand-in server that listens on the app's ports");
    app_.add_option("--nodes", run_.nodes,
                    "Set the number of nodes, from 1 to " + std::to_string(kMaxNodes))
        ->type_name("COUNT")
        ->check(CLI::Range(1U, kMaxNodes).description(""))
        ->capture_default_str();
    app_.add_option("--muster", run_.muster, "Run this muster binary on each node")
        ->type_name("PATH");
    app_.add_option("--extra-config", run_.extra_config,
                    "Merge this TOML file into every node's configuration")
        ->type_name("FILE");
    app_.add_option("--source", run_.source,
                    "Read each node's tasks from the Mesos master or from the local Mesos agent")
        ->type_name("SOURCE")
        ->check(CLI::IsMember({"master", "agent"}))
        ->capture_default_str();
    app_.add_flag("--marathon", run_.marathon, "Set marathon.urls on every daemon");
    app_.add_flag("--no-webui-url", run_.no_webui_url,
                  "Hide Marathon's URL, so that the daemons cannot discover it");
    app_.add_flag("--edge", run_.edge, "Run the ingress on node 1, for the group \"external\"");
    app_.add_option("--marathon-credentials", run_.marathon_credentials,
                    "Require these credentials for requests to Marathon")
        ->type_name("USER:PASSWORD");
    app_.add_flag("--no-task-killing", run_.no_task_killing,
                  "Keep stopping tasks in TASK_RUNNING, as Marathon does by default");
    app_.add_flag("--slow-acknowledgements", run_.slow_acknowledgements,
                  "Report a task as running in the event that carries its TASK_STARTING");
    app_.add_option("--reconciliation-interval", run_.reconciliation_seconds,
                    "Apply a nonzero unreachableStrategy at this interval")
        ->type_name("SECONDS")
        ->check(CLI::Range(0.1, 86400.0))
        ->capture_default_str();
    app_.add_option("--status-port", run_.status_port,
                    "Serve node 1's status page on this port of 127.0.0.1 (default: a free port)")
        ->type_name("PORT");
    app_.add_option("--ready-file", run_.ready_file,
                    "Create this file when all apps are running and all nodes are ready")
        ->type_name("FILE");
    action_ = [this]() -> int {
      if (run_.files.empty()) {
        std::printf("%s", app_.help().c_str());
        return 2;
      }
      run_named_cluster(name_, run_);
    };
  }

  void add_cluster_commands() {
    CLI::App* check =
        add("check", "Validate app definitions and their labels without starting a cluster",
            [this] { return check_files(run_.files); });
    check->add_option("APP.json", run_.files, "Read the Marathon app definitions in these files")
        ->type_name("")
        ->required();
    CLI::App* ps =
        add_named("ps", "List nodes and tasks", [this] { return command_ps(name_, json_); });
    ps->add_flag("--json", json_, "Print the output as JSON");
    CLI::App* wait = add_named("wait", "Wait until all apps are running and all nodes are ready",
                               [this] { return command_wait(name_, seconds_, apps_only_); });
    wait->add_option("--seconds", seconds_, "Fail after this many seconds")
        ->type_name("SECONDS")
        ->capture_default_str();
    wait->add_flag("--apps", apps_only_, "Wait only for the apps, not for the daemons");
    add_named("stop", "Stop the cluster", [this] { return command_stop(name_); });
    CLI::App* master = add_named("master", "Stop, start or fail over the Mesos master",
                                 [this] { return command_master(name_, what_); });
    master
        ->add_option("ACTION", what_,
                     "Stop the master (kill), start it again (start) or make the standby the "
                     "leader (failover)")
        ->type_name("CHOICE")
        ->required()
        ->check(CLI::IsMember({"kill", "start", "failover"}));
  }

  void add_marathon() {
    CLI::App* marathon = add_named("marathon", "Simulate a Marathon restart, failover or outage",
                                   [this] { return command_marathon(name_, what_, value_); });
    marathon
        ->add_option(
            "ACTION", what_,
            "Restart Marathon (restart), make the standby the leader (failover), stop it "
            "temporarily (away), fail all requests (refuse) or restore normal operation (start)")
        ->type_name("CHOICE")
        ->required()
        ->check(CLI::IsMember({"restart", "failover", "away", "refuse", "start"}));
    marathon
        ->add_option("VALUE", value_,
                     "Set the seconds for away, or the failure for refuse: 503, 401 or silent")
        ->type_name("");
  }

  void add_task_commands() {
    CLI::App* kill = add_named("kill", "Kill a task and start a replacement", [this] {
      if (kill_.task.empty() == kill_.app.empty())
        throw UsageError{"specify either TASK or --app APP"};
      if (!what_.empty()) {
        kill_.signal = parse_signal(what_);
        if (!kill_.signal) throw UsageError{"\"" + what_ + "\": expected a signal, such as KILL"};
      }
      return command_kill(name_, kill_);
    });
    kill->add_option("TASK", kill_.task, "Select the task by its ID, as listed by muster-dev ps")
        ->type_name("");
    kill->add_option("--app", kill_.app, "Select a task of this app instead of TASK")
        ->type_name("APP");
    kill->add_option("--instance", kill_.instance, "Select the instance of --app")
        ->type_name("NUMBER")
        ->capture_default_str();
    kill->add_option("--signal", what_,
                     "Send this signal to simulate a crash. By default the task stops gracefully, "
                     "with TASK_KILLING, SIGTERM and a grace period")
        ->type_name("SIGNAL");
    CLI::App* scale = add_named("scale", "Set the number of instances of an app",
                                [this] { return command_scale(name_, what_, instances_); });
    scale->add_option("APP", what_, "Select the app by its ID")->type_name("")->required();
    scale->add_option("N", instances_, "Run this many instances, from 0 to 1000")
        ->type_name("")
        ->required()
        ->check(CLI::Range(0U, 1000U).description(""));
    add_named("remove", "Stop all instances of an app and remove the app",
              [this] { return command_remove(name_, what_); })
        ->add_option("APP", what_, "Select the app by its ID")
        ->type_name("")
        ->required();
    CLI::App* logs = add_named("logs", "Print the log of a daemon or a task",
                               [this] { return command_logs(name_, what_, follow_); });
    logs->add_option("WHICH", what_,
                     "Select a node (1), a task ID, an app (/app) or an instance (/app#2)")
        ->type_name("")
        ->required();
    logs->add_flag("-f,--follow", follow_, "Keep printing new log output");
  }

  void add_node_commands() {
    CLI::App* exec = add_named("exec", "Run a command on a node", [this] {
      if (argv_.empty())
        throw UsageError{"specify a command after --, for example: muster-dev exec 1 -- sh"};
      return command_exec(name_, node_argument(node_), container_, argv_);
    });
    exec->add_option("NODE", node_, "Select the node, such as 1 or node1")
        ->type_name("")
        ->required();
    exec->add_flag("--container", container_,
                   "Run the command in a container network namespace on the node");
    exec->footer(
        "Put the command and its arguments after --, for example: muster-dev exec 1 -- sh");
    const auto node_command = [this](const std::string& name, const std::string& what) {
      CLI::App* command = add_named(name, what, [this, name] {
        return command_node(name_, name, node_argument(node_), restart_);
      });
      command->add_option("NODE", node_, "Select the node, such as 1 or node1")
          ->type_name("")
          ->required();
      return command;
    };
    node_command("kill-agent", "Kill the muster daemon on a node with SIGKILL")
        ->add_flag("--restart", restart_, "Restart the daemon immediately");
    node_command("start-agent", "Start the muster daemon on a node");
    node_command("cut", "Disconnect a node from the network");
    node_command("heal", "Reconnect a node to the network");
  }

  void add_traffic() {
    CLI::App* serve = add("serve", "Run a test server that responds with its task ID",
                          [this] { return run_serve(serve_); });
    serve->add_option("--http", serve_.http, "Serve HTTP on this TCP port (repeatable)")
        ->type_name("PORT")
        ->allow_extra_args(false);
    serve->add_option("--udp", serve_.udp, "Echo datagrams on this UDP port (repeatable)")
        ->type_name("PORT")
        ->allow_extra_args(false);
    serve->add_option("--text", serve_.text, "Add this text to each response")->type_name("TEXT");
    serve
        ->add_option("--health-file", serve_.health_file,
                     "Return 503 from /health while this file does not exist")
        ->type_name("FILE");
    serve->add_option("--delay-ms", serve_.delay_ms, "Delay each HTTP response")
        ->type_name("MILLISECONDS");
    serve->add_option("--delay-file", serve_.delay_file, "Delay only while this file exists")
        ->type_name("FILE");
    serve
        ->add_option("--linger", serve_.linger_seconds,
                     "Keep accepting connections for this long after SIGTERM")
        ->type_name("SECONDS");
    CLI::App* load = add(
        "load", "Generate load at a fixed rate, with a DNS lookup and a new connection per request",
        [this] {
          if (url_.empty() == udp_.empty()) throw UsageError{"specify either --url or --udp"};
          if (url_.empty()) {
            parse_udp_target(udp_, load_);
          } else {
            parse_url(url_, load_);
          }
          return run_load(load_);
        });
    load->add_option("--url", url_, "Send HTTP requests to this URL (http://NAME:PORT/PATH)")
        ->type_name("URL");
    load->add_option("--udp", udp_, "Send UDP datagrams to this address")->type_name("NAME:PORT");
    load->add_option("--rate", load_.rate, "Send this many requests per second, from 0.1 to 100000")
        ->type_name("RATE")
        ->check(CLI::Range(0.1, 100000.0).description(""))
        ->capture_default_str();
    load->add_option("--seconds", load_.seconds, "Run for this long, from 0.1 to 86400")
        ->type_name("SECONDS")
        ->check(CLI::Range(0.1, 86400.0).description(""))
        ->capture_default_str();
    load->add_option("--while-file", load_.while_file,
                     "Continue after --seconds for as long as this file exists")
        ->type_name("FILE");
    load->add_option("--timeout", load_.timeout_seconds,
                     "Fail a request after this long, from 0.01 to 3600")
        ->type_name("SECONDS")
        ->check(CLI::Range(0.01, 3600.0).description(""))
        ->capture_default_str();
    load->add_flag("--json", load_.json, "Print the report as JSON");
  }

  CLI::App app_{
      "Run a development cluster on one machine: an emulated Mesos master and Marathon, and nodes\n"
      "that run tasks and the muster daemon.\n"
      "Example: muster-dev --nodes 3 examples/web.json"};
  std::function<int()> action_;
  // Not CLI11's envname(): several commands share this, and one that was not given would undo the
  // option of the one that was.
  std::string name_ = std::getenv("MUSTER_DEV_NAME") ? std::getenv("MUSTER_DEV_NAME") : "default";
  RunOptions run_;
  KillOptions kill_;
  ServeOptions serve_;
  LoadOptions load_;
  bool json_ = false;
  bool apps_only_ = false;
  bool follow_ = false;
  bool container_ = false;
  bool restart_ = false;
  unsigned seconds_ = 60;
  unsigned instances_ = 1;
  std::string what_;
  std::string value_;
  std::string node_;
  std::string url_;
  std::string udp_;
  std::vector<std::string> argv_;
};

}  // namespace

int main(int argc, char** argv) {
  ::signal(SIGPIPE, SIG_IGN);
  // A cluster holds four descriptors a node and one a container; load one a request under way.
  rlimit files{};
  if (::getrlimit(RLIMIT_NOFILE, &files) == 0 && files.rlim_cur < files.rlim_max) {
    files.rlim_cur = files.rlim_max;
    ::setrlimit(RLIMIT_NOFILE, &files);
  }
  try {
    return CommandLine{}.run(argc, argv);
  } catch (const UsageError& error) {
    print_usage_error(error);
    return 2;
  } catch (const std::exception& error) {
    std::fprintf(stderr, "muster-dev: %s\n", error.what());
    return 1;
  }
}
