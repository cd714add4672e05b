#include "cli/setup/docker_engine.hpp"

#include <chrono>
#include <cstdlib>
#include <system_error>

#include "base/io/process.hpp"
#include "base/text.hpp"
#include "host/system_files.hpp"

namespace muster::cli {

DockerEngine DockerEngine::from_arguments(const std::vector<std::string>& arguments) {
  DockerEngine engine;
  for (std::size_t i = 0; i < arguments.size(); ++i) {
    const std::size_t equals = arguments[i].find('=');
    const std::string name = arguments[i].substr(0, equals);
    const std::string value = equals != std::string::npos ? arguments[i].substr(equals + 1)
                              : i + 1 < arguments.size()  ? arguments[i + 1]
                                                          : std::string{};
    if (name == "--config-file") engine.settings_file = value;
    if (name == "--dns") engine.dns.push_back(value);
    if (name == "--bridge" || name == "-b") engine.bridge = value;
    if (name == "--userland-proxy") engine.userland_proxy = value != "false";
  }
  return engine;
}

std::optional<DockerEngine> DockerEngine::find() {
  std::error_code error;
  const auto own_namespace = std::filesystem::read_symlink("/proc/self/ns/net", error);
  for (std::filesystem::directory_iterator entry{"/proc", error}, end; !error && entry != end;
       entry.increment(error)) {
    const std::filesystem::path& process = entry->path();
    std::error_code ignored;
    if (!parse_number<int>(process.filename().string()) ||
        host::read_or_empty(process / "comm") != "dockerd\n" ||
        std::filesystem::read_symlink(process / "ns/net", ignored) != own_namespace) {
      continue;
    }
    const std::string line = host::read_or_empty(process / "cmdline");
    const auto words = split(line, std::string_view{"\0", 1});
    return from_arguments({words.begin(), words.end()});
  }
  return std::nullopt;
}

Result<std::string, DockerError> run_docker(const std::vector<std::string>& arguments) {
  constexpr std::chrono::seconds kTimeout{60};  // a starting engine first restores its containers
  const char* const host = std::getenv("DOCKER_HOST");
  const bool is_local = host != nullptr && std::string_view{host}.starts_with("unix://");
  std::vector<std::string> command{"docker", "-H", is_local ? host : "unix:///var/run/docker.sock"};
  command.insert(command.end(), arguments.begin(), arguments.end());
  const auto output = run_program(command, {.timeout = kTimeout, .capture_stderr = true});
  std::vector<std::string_view> lines;
  if (output) lines = split(output->text, "\n");
  std::erase_if(lines, [](std::string_view line) { return line.starts_with("WARNING"); });
  if (output && output->status == 0) {
    return Result<std::string, DockerError>{boost::system::in_place_value, join(lines, "\n")};
  }
  const std::string reason = !output             ? output.error().message()
                             : output->timed_out ? "timed out"
                                                 : join(lines, " ");
  return DockerError{'`' + join(command, " ") + "` failed: " + reason};
}

int docker_version() {
  const auto output = run_docker({"version", "--format", "{{.Server.Version}}"});
  return output ? parse_number<int>(output->substr(0, output->find('.'))).value_or(0) : 0;
}

}  // namespace muster::cli
