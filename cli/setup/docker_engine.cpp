#include "cli/setup/docker_engine.hpp"

#include <chrono>
#include <ctime>
#include <system_error>
#include <unistd.h>

#include "base/io/process.hpp"
#include "base/io/state_file.hpp"
#include "base/text.hpp"

namespace muster::cli {
namespace {

std::string process_file(const std::filesystem::path& path) {
  auto text = read_text(path);
  return text ? *std::move(text) : std::string{};
}

/// Field 22 of /proc/PID/stat is the start time in clock ticks since the boot (proc(5)).
std::filesystem::file_time_type process_start(const std::string& stat) {
  constexpr std::size_t kStartField = 22 - 3;  // counted from the field after the name
  const auto fields = split(std::string_view{stat}.substr(stat.rfind(')') + 1));
  const auto ticks =
      fields.size() > kStartField ? parse_number<std::int64_t>(fields[kStartField]) : std::nullopt;
  timespec uptime{};
  ::clock_gettime(CLOCK_BOOTTIME, &uptime);
  return std::filesystem::file_time_type::clock::now() - std::chrono::seconds{uptime.tv_sec} -
         std::chrono::nanoseconds{uptime.tv_nsec} +
         std::chrono::milliseconds{ticks.value_or(0) * 1000 / ::sysconf(_SC_CLK_TCK)};
}

}  // namespace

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
        process_file(process / "comm") != "dockerd\n" ||
        std::filesystem::read_symlink(process / "ns/net", ignored) != own_namespace) {
      continue;
    }
    const std::string line = process_file(process / "cmdline");
    const auto words = split(line, std::string_view{"\0", 1});
    DockerEngine engine = from_arguments({words.begin(), words.end()});
    engine.started = process_start(process_file(process / "stat"));
    return engine;
  }
  return std::nullopt;
}

Result<std::string, DockerError> run_docker(const std::vector<std::string>& arguments) {
  constexpr std::chrono::seconds kTimeout{60};  // a starting engine first restores its containers
  std::vector<std::string> command{"docker"};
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
  const auto output = run_program({"docker", "version", "--format", "{{.Server.Version}}"});
  if (!output) return 0;
  return parse_number<int>(trim(output->text.substr(0, output->text.find('.')))).value_or(0);
}

}  // namespace muster::cli
