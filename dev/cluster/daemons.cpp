#include "dev/cluster/daemons.hpp"

#include <csignal>
#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <iomanip>
#include <random>
#include <sstream>
#include <sys/wait.h>

#include "dev/cluster/overlay_networks.hpp"
#include "dev/json_writer.hpp"
#include "dev/merge_toml.hpp"

namespace muster::dev {

namespace {

constexpr const char* kMarathonPassword = "/run/muster-dev/marathon.password";

constexpr unsigned kEdgeNode = 1;
constexpr const char* kEdgeSection = R"([edge]
groups = ["external"]
directory = "/run/muster-dev/edge"
sockets = "/run/muster-dev"
certificates = "/run/muster-dev/certs"
additions = "/run/muster-dev/edge.d"
)";
/// Like the packaged units, starts HAProxy ($0) once its configuration exists, and after a failure.
constexpr const char* kHaproxyLoop = R"(cd /run/muster-dev
while sleep 0.3; do
  [ ! -e edge/haproxy.cfg ] || "$0" -W -S "$PWD/master.sock" -f "$PWD/edge/haproxy.cfg" -f "$PWD/edge/backends"
done >haproxy.log 2>&1)";

std::string marathon_section(const std::string& credentials) {
  const std::string port = ":" + std::to_string(kMarathonPort) + "\"";
  const std::string urls =
      "\"http://" + master_address() + port + ", \"http://" + standby_address() + port;
  const std::string user = credentials.substr(0, credentials.find(':'));
  return "[marathon]\nurls = [" + urls + "]\n" +
         (credentials.empty() ? ""
                              : "username = " + JsonWriter{}.text(user).str() +
                                    "\npassword_file = \"" + kMarathonPassword + "\"\n");
}

void write_secret(const std::string& path, const std::string& secret) {
  std::ofstream{path} << secret << '\n';
  using std::filesystem::perms;
  std::filesystem::permissions(path, perms::owner_read | perms::owner_write);
}

}  // namespace

std::string daemon_config(unsigned node, const Daemons::Context& context) {
  const std::string address = node_address(node);
  // Any two know the rest; one by itself has nobody to wait for.
  const std::string join = context.nodes.size() < 2 ? ""
                                                    : "join = [\"" + node_address(1) + "\", \"" +
                                                          node_address(2) + "\"]\n";
  const std::string ours = "[node]\naddress = \"" + address +
                           "\"\n"
                           "[mesos]\nmasters = [\"http://" +
                           master_address() + ":" + std::to_string(kMasterPort) +
                           "\"]\nsource = \"" + context.source +
                           "\"\n"
                           "[dns]\nlisten = [\"127.0.0.1:53\", \"" +
                           address + ":53\"]\nupstreams = []\nhttp_listen = \"" + address +
                           ":8123\"\n"
                           "[metrics]\nlisten = \"127.0.0.1:61421\"\n"
                           "[gossip]\nkey_file = \"/run/muster-dev/gossip.key\"\n" +
                           join + "[state]\ndirectory = \"/run/muster-dev/state\"\n" +
                           (context.marathon ? marathon_section(context.marathon_credentials) : "");
  const char* const edge = node == kEdgeNode && !context.haproxy.empty() ? kEdgeSection : "";
  return merge_toml(
      ours + edge + network_sections(context.networks, has_ipv6(), context.allow_marathon),
      context.extra_config);
}

void Daemons::start_all() {
  daemons_.resize(context_.nodes.size());
  std::random_device entropy;
  std::ostringstream key;
  for (int word = 0; word < 8; ++word) {
    key << std::hex << std::setw(8) << std::setfill('0') << entropy();
  }
  for (const Node& node : context_.nodes) {
    std::ofstream{node.root + "/muster-dev/muster.toml"} << daemon_config(node.number, context_);
    write_secret(node.root + "/muster-dev/gossip.key", key.str());
    if (const std::size_t colon = context_.marathon_credentials.find(':');
        colon != std::string::npos) {
      write_secret(node.root + "/muster-dev/marathon.password",
                   context_.marathon_credentials.substr(colon + 1));
    }
    start(node.number);
  }
  if (!context_.haproxy.empty()) start_haproxy();
}

void Daemons::start_haproxy() {
  const UniqueFd log{::open(log_of(kEdgeNode).c_str(), O_WRONLY | O_APPEND | O_CLOEXEC)};
  spawn({.argv = {"/bin/sh", "-c", kHaproxyLoop, context_.haproxy},
         .environment = {"PATH=" + context_.path},
         .directory = "/",
         .entry = context_.nodes[kEdgeNode - 1].spaces.entry(),
         .output = log.get()});
}

std::string Daemons::log_of(unsigned node) const {
  return context_.nodes[node - 1].root + "/muster-dev/muster.log";
}

bool Daemons::start(unsigned number) {
  Daemon& daemon = daemons_[number - 1];
  if (daemon.pid != 0) {
    // One that has been killed may not be gone yet: then the next one follows it.
    if (daemon.note != "killed") return false;
    return daemon.restart = true;
  }
  const UniqueFd log{
      ::open(log_of(number).c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644)};
  try {
    daemon.pid = spawn({.argv = {context_.muster, "agent", "--config", kNodeConfigFile},
                        .environment = {"PATH=" + context_.path, "HOME=/root", "LANG=C.UTF-8"},
                        .directory = "/",
                        .entry = context_.nodes[number - 1].spaces.entry(),
                        .output = log.get()});
  } catch (const std::exception& error) {
    daemon.note = error.what();
    context_.report("node" + std::to_string(number) + ": " + error.what());
    return true;
  }
  daemon.note = "running";
  context_.reaper.watch(daemon.pid, [this, number](int status) { ended(number, status); });
  return true;
}

bool Daemons::kill(unsigned number, bool restart) {
  Daemon& daemon = daemons_[number - 1];
  if (daemon.pid == 0) return false;
  daemon.restart = restart;
  daemon.note = "killed";
  ::kill(daemon.pid, SIGKILL);
  return true;
}

void Daemons::ended(unsigned number, int status) {
  Daemon& daemon = daemons_[number - 1];
  signal_session(daemon.pid, SIGKILL);  // its helpers, as systemd would
  daemon.pid = 0;
  if (daemon.note != "killed") {
    daemon.note = WIFSIGNALED(status) ? std::string{"died: "} + ::strsignal(WTERMSIG(status))
                                      : "exited with status " + std::to_string(WEXITSTATUS(status));
    context_.report("node" + std::to_string(number) + ": muster " + daemon.note +
                    "; see muster-dev logs " + std::to_string(number));
  }
  if (std::exchange(daemon.restart, false)) start(number);
}

}  // namespace muster::dev
