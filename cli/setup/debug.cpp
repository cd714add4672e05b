#include "cli/setup/debug.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <ctime>
#include <fcntl.h>
#include <fmt/chrono.h>
#include <sys/utsname.h>
#include <utility>

#include "base/io/process.hpp"
#include "base/io/unique_fd.hpp"
#include "base/shown_text.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/http_client.hpp"
#include "cli/setup/redact.hpp"
#include "host/system_files.hpp"

namespace muster::cli {
namespace {

constexpr std::size_t kMaxPartBytes = std::size_t{2}
                                      << 20;  // fits a log, or the tasks of a large cluster
constexpr Duration kReportTimeout{10'000};

struct ReportPart {
  const char* title;
  const char* source;  // an HTTP path of the daemon, or a command line without quoting
};
constexpr std::array<ReportPart, 11> kReportRoutes{{{"status", "/v1/status"},
                                                    {"nodes", "/v1/nodes"},
                                                    {"changes", "/v1/changes"},
                                                    {"readyz", "/readyz"},
                                                    {"vips", "/v1/vips"},
                                                    {"tasks", "/v1/tasks"},
                                                    {"edge", "/v1/edge"},
                                                    {"networks", "/v1/networks"},
                                                    {"policy", "/v1/policy"},
                                                    {"names", "/v1/records?limit=2000"},
                                                    {"metrics", "/metrics"}}};
// All commands are read-only.
constexpr std::array<ReportPart, 8> kReportCommands{
    {{"log", "journalctl --unit muster --lines 3000 --no-pager --output short-iso"},
     {"system", "cat /etc/os-release /proc/loadavg /proc/meminfo"},
     {"addresses", "ip -brief address"},
     {"routes", "ip route show table all"},
     {"rules", "ip rule"},
     {"resolver", "cat /etc/resolv.conf /etc/nsswitch.conf"},
     {"tables", "nft --terse list tables"},
     {"kernel settings",
      "sysctl -a --pattern ip_forward|conntrack|vs[.]|route_localnet|rp_filter"}}};

std::string command_output(std::string_view command_line) {
  const std::vector<std::string_view> words = split(command_line);
  // The extra byte makes the report mark the output as truncated.
  auto output = run_program(
      {words.begin(), words.end()},
      {.timeout = kReportTimeout, .capture_stderr = true, .max_output_bytes = kMaxPartBytes + 1});
  return output ? std::move(output->text) : "cannot run the command: " + output.error().message();
}

std::string response_text(const Target& target, const std::string& path) {
  const auto reply = http_get(target.daemon, path, kReportTimeout);
  if (!reply) return "request failed: " + reply.error().message() + '\n';
  return reply->status == 200 ? reply->body : std::to_string(reply->status) + ": " + reply->body;
}

/// Applies printable() to everything except line breaks and tabs.
std::string printable_lines(std::string_view text) {
  std::string out;
  for (;;) {
    const std::size_t end = text.find_first_of("\n\t");
    out += printable(text.substr(0, end));
    if (end == std::string_view::npos) return out;
    out += text[end];
    text.remove_prefix(end + 1);
  }
}

/// Creates a file that only its owner can read. Fails if the path exists.
Result<void> create_private_file(const std::filesystem::path& path, const std::string& text) {
  UniqueFd file{::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, 0600)};
  if (!file.valid()) return errno_code();
  if (const auto written = write_all(file.get(), text); !written) return written;
  return file.close();
}

/// Returns the passwords, tokens and keys in the configured files that this user can read.
std::vector<std::string> configured_secrets(const config::Config& config) {
  std::vector<std::string> secrets;
  for (const config::File& file : config.files) {
    if (file.kind != config::File::Kind::secret) continue;
    const std::string text = host::read_or_empty(file.path);
    for (std::string_view line : split(text, "\n")) {
      line = line.substr(0, line.find_last_not_of("\r ") + 1);
      if (line.empty() || line.starts_with('#')) continue;
      // The password of `user:password` and the value of `token=...` can also appear alone.
      for (const char separator : {':', '=', ' '}) {
        const std::size_t at = line.find(separator);
        if (at != std::string_view::npos) secrets.emplace_back(line.substr(at + 1));
      }
      secrets.emplace_back(line);
    }
  }
  // Longer secrets are redacted first, because they may contain shorter ones.
  std::ranges::sort(secrets, [](const auto& a, const auto& b) { return a.size() > b.size(); });
  return secrets;
}

}  // namespace

int debug(const Target& target, const DebugOptions& options) {
  const std::vector<std::string> secrets = configured_secrets(options.config);
  utsname system{};
  ::uname(&system);
  std::string report = "muster " + options.version + " on " + system.nodename + ", " +
                       system.sysname + ' ' + system.release + ' ' + system.machine + ", " +
                       fmt::format("{:%F %T} UTC", fmt::gmtime(std::time(nullptr))) +
                       "\nPasswords, tokens and keys are redacted. Names and addresses of apps and "
                       "hosts are not: review this file before you share it.\n";
  const auto add = [&](const std::string& title, const std::string& original) {
    std::string text = redact(original, secrets);
    if (text.size() > kMaxPartBytes) {
      text.resize(kMaxPartBytes);
      text += "\n[truncated]\n";
    }
    report += "\n==== " + title + " ====\n" + printable_lines(text);
    if (!report.ends_with('\n')) report += '\n';
  };
  add("effective configuration", options.configuration);
  for (const ReportPart& part : kReportRoutes) add(part.title, response_text(target, part.source));
  for (const ReportPart& part : kReportCommands) add(part.title, command_output(part.source));
  if (options.output == "-") {
    print(report);
    return kGood;
  }
  std::filesystem::path path = options.output;
  if (path.empty()) {
    path = "muster-debug-" + std::string{system.nodename} +
           fmt::format("-{:%Y%m%d-%H%M%S}", fmt::gmtime(std::time(nullptr))) + ".txt";
  }
  if (const auto written = create_private_file(path, report); !written) {
    return complain("cannot write " + path.string() + ": " + written.error().message());
  }
  print(path.string() +
        " contains the diagnostics for a bug report. Passwords, tokens and keys are redacted. "
        "Names and addresses of apps and hosts are not: review the file before you share it.\n");
  return kGood;
}

}  // namespace muster::cli
