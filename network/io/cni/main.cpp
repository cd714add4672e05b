// muster-cni: attaches containers to muster's networks, for runtimes that speak CNI. It is started
// once for each container, as root, and reads all that it has to know from files (node_file.hpp):
// the daemon may be down. It answers on its standard output, errors too.

#include <array>
#include <cerrno>
#include <cstdlib>
#include <string>
#include <unistd.h>

#include "network/io/cni/attachments.hpp"

namespace muster::network::cni {
namespace {

std::string variable(const char* name) {
  const char* value = std::getenv(name);  // NOLINT(concurrency-mt-unsafe): one thread
  return value == nullptr ? "" : value;
}

std::string read_input() {
  std::string text;
  std::array<char, 4096> part{};
  for (;;) {
    const ssize_t got = ::read(STDIN_FILENO, part.data(), part.size());
    if (got < 0 && errno == EINTR) continue;
    if (got <= 0 || text.size() > kMaxConfig) return text;
    text.append(part.data(), static_cast<std::size_t>(got));
  }
}

void say(const std::string& text) {
  std::size_t written = 0;
  while (written < text.size()) {
    const ssize_t size = ::write(STDOUT_FILENO, text.data() + written, text.size() - written);
    if (size < 0 && errno == EINTR) continue;
    if (size <= 0) return;
    written += static_cast<std::size_t>(size);
  }
}

int refuse(const Error& error, std::string_view version) {
  say(encode(error, version));
  return 1;
}

Result<Call, Error> read_call(const std::string& command) {
  Call call{variable("CNI_CONTAINERID"), variable("CNI_NETNS"), variable("CNI_IFNAME")};
  if (!is_container_id(call.container)) {
    return Error{Code::environment, "CNI_CONTAINERID: expected letters, digits, '.', '_' and '-'"};
  }
  if (!is_interface_name(call.interface)) {
    return Error{Code::environment, "CNI_IFNAME: expected an interface name, such as eth0"};
  }
  if (call.sandbox.empty() && command != "DEL") {
    return Error{Code::environment, "CNI_NETNS: expected the path of a network namespace"};
  }
  return call;
}

int run() {
  const std::string command = variable("CNI_COMMAND");
  const std::string input = read_input();
  auto config = decode_config(input);
  const std::string version{config ? config->version : *std::rbegin(kVersions)};
  if (command == "VERSION") {
    say(encode_versions(version));
    return 0;
  }
  if (command != "ADD" && command != "DEL" && command != "CHECK") {
    return refuse({Code::environment,
                   "CNI_COMMAND: expected ADD, DEL, CHECK or VERSION; muster-cni is a CNI plugin "
                   "and is run by the container runtime (see docs/networks.md)"},
                  version);
  }
  const auto call = read_call(command);
  if (!call) return refuse(call.error(), version);
  if (command == "DEL") {
    // A container that cannot be detached is never cleaned up: what can be done is done, whatever
    // has become of its configuration.
    const auto done = detach(*call, config ? *config : Config{});
    return done ? 0 : refuse(done.error(), version);
  }
  if (!config) return refuse(config.error(), version);
  if (command == "CHECK") {
    const auto done = check(*call, *config);
    return done ? 0 : refuse(done.error(), version);
  }
  const auto attached = attach(*call, *config);
  if (!attached) return refuse(attached.error(), version);
  say(encode(*attached, version));
  return 0;
}

}  // namespace
}  // namespace muster::network::cni

int main() {
  const int status = muster::network::cni::run();
  ::_exit(status);  // the kernel frees all that there is, and faster
}
