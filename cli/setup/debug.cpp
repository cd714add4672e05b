#include "cli/setup/debug.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <ctime>
#include <fcntl.h>
#include <fstream>
#include <memory>
#include <sys/utsname.h>
#include <system_error>
#include <unistd.h>

#include "cli/ask.hpp"
#include "cli/http_client.hpp"
#include "cli/setup/redact.hpp"

namespace muster::cli {
namespace {

constexpr std::size_t kMaxPart = std::size_t{2} << 20;  // a log, or the tasks of a large cluster
constexpr Duration kAnswer{10'000};

struct Part {
  const char* title;
  const char* what;  // a path of the daemon's, or a command line
};
constexpr std::array<Part, 10> kAnswers{{{"status", "/v1/status"},
                                         {"nodes", "/v1/nodes"},
                                         {"changes", "/v1/changes"},
                                         {"readyz", "/readyz"},
                                         {"vips", "/v1/vips"},
                                         {"tasks", "/v1/tasks"},
                                         {"edge", "/v1/edge"},
                                         {"networks", "/v1/networks"},
                                         {"names", "/v1/records?limit=2000"},
                                         {"metrics", "/metrics"}}};
// None of them changes anything, and each has a limit.
constexpr std::array<Part, 8> kCommands{
    {{"log", "journalctl --unit muster --lines 3000 --no-pager --output short-iso"},
     {"system", "cat /etc/os-release /proc/loadavg /proc/meminfo"},
     {"addresses", "ip -brief address"},
     {"routes", "ip route show table all"},
     {"rules", "ip rule"},
     {"resolver", "cat /etc/resolv.conf /etc/nsswitch.conf"},
     {"tables", "nft --terse list tables"},
     {"kernel settings",
      "sysctl -a --pattern 'ip_forward|conntrack|vs[.]|route_localnet|rp_filter'"}}};

std::string said_by(const std::string& command) {
  const std::string line = "timeout 10 " + command + " 2>&1 </dev/null";
  const std::unique_ptr<std::FILE, int (*)(std::FILE*)> pipe{::popen(line.c_str(), "re"), ::pclose};
  if (pipe == nullptr) return "cannot run the command\n";
  std::string out;
  std::array<char, 65536> piece{};
  for (std::size_t got = 0; (got = std::fread(piece.data(), 1, piece.size(), pipe.get())) > 0;) {
    if (out.size() < kMaxPart) out.append(piece.data(), got);
  }
  return out;
}

std::string answer_at(const Target& target, const std::string& path) {
  const auto reply = http_get(target.daemon, path, kAnswer);
  if (!reply) return "request failed: " + reply.error().message() + '\n';
  return reply->status == 200 ? reply->body : std::to_string(reply->status) + ": " + reply->body;
}

/// The lines of a file that hold something; none where it may not be read.
std::vector<std::string> lines_of(const std::filesystem::path& path) {
  std::vector<std::string> out;
  std::ifstream in{path};
  for (std::string line; !path.empty() && std::getline(in, line);) {
    while (!line.empty() && (line.back() == '\r' || line.back() == ' ')) line.pop_back();
    if (!line.empty() && line.front() != '#') out.push_back(line);
  }
  return out;
}

std::string time_now(const char* format) {
  const std::time_t now = std::time(nullptr);
  std::tm parts{};
  std::array<char, 32> out{};
  ::gmtime_r(&now, &parts);
  return {out.data(), std::strftime(out.data(), out.size(), format, &parts)};
}

/// Readable by its owner alone, and never in place of another file.
bool write_new(const std::filesystem::path& path, const std::string& text) {
  const int file = ::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, 0600);
  if (file < 0) return false;
  std::size_t done = 0;
  while (done < text.size()) {
    const ssize_t wrote = ::write(file, text.data() + done, text.size() - done);
    if (wrote <= 0) break;
    done += static_cast<std::size_t>(wrote);
  }
  return ::close(file) == 0 && done == text.size();
}

}  // namespace

std::vector<std::string> secrets_of(const config::Config& config) {
  std::vector<std::string> out;
  for (const config::File& file : config.files) {
    if (file.kind != config::File::Kind::secret) continue;
    for (std::string& line : lines_of(file.path)) {
      // Of `user:password` the password is as good alone, and so is a token without its kind.
      for (const char mark : {':', '=', ' '}) {
        const std::size_t at = line.find(mark);
        if (at != std::string::npos) out.push_back(line.substr(at + 1));
      }
      out.push_back(std::move(line));
    }
  }
  // Longer ones first: they may hold a shorter one.
  std::ranges::sort(out, [](const auto& a, const auto& b) { return a.size() > b.size(); });
  return out;
}

int debug(const Target& target, const DebugOptions& options) {
  const std::vector<std::string> secrets = secrets_of(options.config);
  utsname machine{};
  ::uname(&machine);
  std::string all = "muster " + options.version + " on " + machine.nodename + ", " +
                    machine.sysname + ' ' + machine.release + ' ' + machine.machine + ", " +
                    time_now("%Y-%m-%d %H:%M:%S UTC") +
                    "\nPasswords, tokens and keys are redacted. Names and addresses of apps and "
                    "hosts are not: review this file before you share it.\n";
  const auto add = [&](const std::string& title, std::string text) {
    if (text.size() > kMaxPart) {
      text.resize(kMaxPart);
      text += "\n[truncated]\n";
    }
    all += "\n==== " + title + " ====\n" + without_secrets(text, secrets);
    if (!all.ends_with('\n')) all += '\n';
  };
  add("effective configuration", options.configuration);
  for (const Part& part : kAnswers) add(part.title, answer_at(target, part.what));
  for (const Part& part : kCommands) add(part.title, said_by(part.what));
  if (options.output == "-") {
    print(all);
    return kGood;
  }
  std::filesystem::path path = options.output;
  if (path.empty()) {
    path = "muster-debug-" + std::string{machine.nodename} + time_now("-%Y%m%d-%H%M%S") + ".txt";
  }
  if (!write_new(path, all)) {
    return complain("cannot write " + path.string() + ": " +
                    std::generic_category().message(errno));
  }
  print(path.string() +
        " contains the diagnostics for a bug report. Passwords, tokens and keys are redacted. "
        "Names and addresses of apps and hosts are not: review the file before you share it.\n");
  return kGood;
}

}  // namespace muster::cli
