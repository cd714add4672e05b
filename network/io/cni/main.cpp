// muster-cni, the CNI plugin for overlay networks. The runtime runs it as root for each container.
// It reads its settings from files (node_file.hpp), so it works while the daemon is stopped, and
// writes results and errors to standard output.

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
    if (got <= 0 || text.size() > kMaxConfigBytes) return text;
    text.append(part.data(), static_cast<std::size_t>(got));
  }
}

void write_output(const std::string& text) {
  std::size_t written = 0;
  while (written < text.size()) {
    const ssize_t size = ::write(STDOUT_FILENO, text.data() + written, text.size() - written);
    if (size < 0 && errno == EINTR) continue;
    if (size <= 0) return;
    written += static_cast<std::size_t>(size);
  }
}

int report_error(const Error& error, std::string_view version) {
  write_output(encode(error, version));
  return 1;
}

Result<AttachmentId, Error> read_call(const std::string& command) {
  AttachmentId call{variable("CNI_CONTAINERID"), variable("CNI_NETNS"), variable("CNI_IFNAME")};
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
    write_output(encode_versions(version));
    return 0;
  }
  if (command != "ADD" && command != "DEL" && command != "CHECK") {
    return report_error(
        {Code::environment,
         "CNI_COMMAND: expected ADD, DEL, CHECK or VERSION; muster-cni is a CNI plugin "
         "and is run by the container runtime (see docs/guides/networks.md)"},
        version);
  }
  const auto call = read_call(command);
  if (!call) return report_error(call.error(), version);
  if (command == "DEL") {
    // A failed DEL keeps the runtime from destroying the container, so an invalid configuration is
    // tolerated.
    const auto done = detach(*call, config ? *config : Config{});
    return done ? 0 : report_error(done.error(), version);
  }
  if (!config) return report_error(config.error(), version);
  if (command == "CHECK") {
    const auto done = check(*call, *config);
    return done ? 0 : report_error(done.error(), version);
  }
  if (auto problem = config->request.add_cni_args(variable("CNI_ARGS")); !problem.empty()) {
    return report_error({Code::environment, std::move(problem)}, version);
  }
  const auto attached = attach(*call, *config);
  if (!attached) return report_error(attached.error(), version);
  write_output(encode(*attached, version, config->previous_result, config->from_mesos));
  return 0;
}

}  // namespace
}  // namespace muster::network::cni

int main() {
  const int status = muster::network::cni::run();
  ::_exit(status);  // skips destructors, which only add latency
}
