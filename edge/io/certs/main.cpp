// muster-edge-certs validates certificates, installs the valid ones for HAProxy and reloads it. It
// is a separate program so that the daemon never reads private keys. With --thumbprint, it prints
// an ACME account's thumbprint for edge.acme_thumbprint. With --watch, it only reports changes.

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <optional>
#include <string>
#include <string_view>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <system_error>
#include <thread>
#include <unistd.h>
#include <utility>
#include <vector>

#include "base/io/state_file.hpp"
#include "base/io/unique_fd.hpp"
#include "base/shown_text.hpp"
#include "edge/io/certs/directories.hpp"
#include "edge/io/certs/haproxy_check.hpp"
#include "edge/io/certs/report.hpp"
#include "edge/io/certs/thumbprint.hpp"
#include "edge/io/certs/trust.hpp"

namespace muster::edge::certs {
namespace {

namespace fs = std::filesystem;

constexpr auto kSettle = std::chrono::milliseconds{300};  // while files are still being copied
constexpr auto kWatchInterval = std::chrono::seconds{1};
constexpr auto kRetryInterval = std::chrono::seconds{15};  // each failure is logged
constexpr int kMaxPasses = 100;
constexpr int kReloadTimeoutSeconds = 30;
constexpr auto kReloadRetryInterval = std::chrono::milliseconds{250};
constexpr int kMaxReloadAttempts = 40;  // a crashed HAProxy can leave its socket behind
/// Contains the period for which the installed copies are right. A failed installation deletes it.
constexpr std::string_view kPeriodFile = "period";

std::int64_t now() {
  return std::chrono::duration_cast<std::chrono::seconds>(
             std::chrono::system_clock::now().time_since_epoch())
      .count();
}

/// Returns false if the master does not accept the command. It closes the connection after the
/// reload.
bool send_reload(const std::string& socket) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (socket.size() >= sizeof address.sun_path) return false;
  std::memcpy(address.sun_path, socket.data(), socket.size());
  const UniqueFd fd{::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  const timeval timeout{.tv_sec = kReloadTimeoutSeconds, .tv_usec = 0};
  ::setsockopt(fd.get(), SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
  constexpr std::string_view kCommand = "reload\n";
  const bool sent =
      ::connect(fd.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0 &&
      ::send(fd.get(), kCommand.data(), kCommand.size(), MSG_NOSIGNAL) ==
          static_cast<ssize_t>(kCommand.size());
  ::shutdown(fd.get(), SHUT_WR);
  char response = 0;
  ssize_t size = 0;
  while (sent && (size = ::read(fd.get(), &response, 1)) > 0) {
  }
  return sent && !(size < 0 && errno == ECONNRESET);  // a reset means that the command was not read
}

/// Returns false if HAProxy is not running. Its master refuses connections during another reload,
/// which may have read the previous certificates.
bool request_reload(const std::string& socket) {
  for (int attempt = 0; attempt < kMaxReloadAttempts; ++attempt) {
    if (send_reload(socket)) return true;
    if (::access(socket.c_str(), W_OK) != 0) return false;
    std::this_thread::sleep_for(kReloadRetryInterval);
  }
  return false;
}

Result<void> save_period(const fs::path& state, const Period& period) {
  return replace_file(state / kPeriodFile,
                      std::to_string(period.begin) + ' ' + std::to_string(period.end) + '\n');
}

/// Returns false after a failed installation, and once a certificate has become valid or expired.
bool is_installation_current(const fs::path& state) {
  Period period;
  std::ifstream file{state / kPeriodFile};
  const std::int64_t time = now();
  return file >> period.begin >> period.end && period.begin <= time && time < period.end;
}

void print_summary(const Selection& selection) {
  for (const RejectedFile& rejected : selection.rejected) {
    std::fprintf(stderr, "%s: %s\n", printable(rejected.file).c_str(), rejected.reason.c_str());
  }
  std::size_t hosts = 0;
  for (const ValidCertificate& served : selection.served)
    hosts += served.listed ? served.hosts.size() : 0;
  std::fprintf(stderr, "found certificates for %zu host names; skipped %zu files\n", hosts,
               selection.rejected.size());
}

int install_certificates(const std::string& directory, const std::string& state,
                         const std::string& master) {
  bool changed = false;
  std::string seen;
  Selection selection;
  Result<void> written;
  const auto report = read_text(fs::path{state} / kReportFile);
  const Report previous = read_report(report ? *report : "").value_or(Report{});
  // Repeat until the files are stable, so that a series of changes causes only one reload.
  for (int pass = 0; pass < kMaxPasses; ++pass) {
    const std::string signature = signature_of(directory);
    if (pass > 0 && signature == seen) break;
    seen = signature;
    SourceFiles found = read_sources(directory);
    selection = select_certificates(found.sources, now());
    for (RejectedFile& rejected : found.rejected) selection.rejected.push_back(std::move(rejected));
    for (RejectedFile& unused : found.unused) selection.unused.push_back(std::move(unused));
    exclude_rejected_by_haproxy(selection, state);
    InstalledCopies copies{state, selection};
    copies.restore_previous(selection, now());
    find_untrusted_replacements(selection, previous, now());
    written = copies.write(selection);
    changed = changed || copies.changed();
    if (written) written = save_period(state, selection.stable);
    if (!written) break;
    std::this_thread::sleep_for(kSettle);
  }
  const fs::path failure_file = fs::path{state} / kFailureFile;
  if (written) {
    print_summary(selection);
    ::unlink(failure_file.c_str());
  } else {
    std::fprintf(stderr, "cannot write to %s: %s\n", state.c_str(),
                 written.error().message().c_str());
    ::unlink((fs::path{state} / kPeriodFile).c_str());
    std::ofstream{failure_file}.close();
  }
  // Also after a failure, because the next installation would not see these copies as changed.
  if (changed && !master.empty() && request_reload(master)) {
    std::fprintf(stderr, "requested an HAProxy reload\n");
  }
  return written ? 0 : 1;
}

/// Creates `marker` at the start, after each change in `directory`, and while the installation in
/// the marker's directory is outdated. Returns only on an error.
/// It polls, because inotify would need a watch on every directory that a symbolic link crosses.
int watch_certificates(const char* directory, const char* marker) {
  const fs::path state = fs::path{marker}.parent_path();
  std::chrono::steady_clock::time_point next_retry;
  for (std::optional<std::string> seen;; std::this_thread::sleep_for(kWatchInterval)) {
    std::string signature = signature_of(directory);
    const auto time = std::chrono::steady_clock::now();
    if (signature == seen && (time < next_retry || is_installation_current(state))) continue;
    seen = std::move(signature);
    next_retry = time + kRetryInterval;
    const UniqueFd file{::open(marker, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600)};
    if (file.get() < 0) {
      const std::error_code error{errno, std::generic_category()};
      std::fprintf(stderr, "cannot create %s: %s\n", marker, error.message().c_str());
      return 1;
    }
  }
}

/// Returns the file itself, or all files below a directory. In an ACME client's directory, only
/// `accounts` is searched, because the rest contains certificate keys.
std::vector<fs::path> files_at(const fs::path& path, std::error_code& error) {
  std::error_code none;
  if (!fs::is_directory(path, none)) return {path};
  const bool clients = fs::is_directory(path / "accounts", none);
  std::vector<fs::path> files;
  fs::recursive_directory_iterator at{clients ? path / "accounts" : path, error};
  for (; !error && at != fs::recursive_directory_iterator{}; at.increment(error)) {
    if (at->is_regular_file(none)) files.push_back(at->path());
  }
  std::ranges::sort(files);
  return files;
}

/// With several accounts (a client has one for each CA), also prints the file names.
int show_thumbprints(const char* path) {
  std::error_code error;
  const std::vector<fs::path> files = files_at(path, error);
  std::string reason = error ? error.message() : "no ACME account key found";
  std::vector<std::pair<std::string, fs::path>> found;
  for (const fs::path& file : files) {
    const auto bytes = read_file(file, std::size_t{1} << 20);
    if (!bytes) {
      reason = bytes.error().message();
      continue;
    }
    const std::string_view text{reinterpret_cast<const char*>(bytes->data()), bytes->size()};
    if (const auto thumbprint = thumbprint_of(text)) found.emplace_back(*thumbprint, file);
  }
  if (found.empty()) {
    std::fprintf(stderr, "muster-edge-certs: %s: %s\n", path, reason.c_str());
    return 1;
  }
  for (const auto& [thumbprint, file] : found) {
    const std::string name = found.size() > 1 ? "  " + printable(file.string()) : "";
    std::printf("%s%s\n", thumbprint.c_str(), name.c_str());
  }
  return 0;
}

}  // namespace
}  // namespace muster::edge::certs

int main(int count, char** words) {
  if (count == 3 && std::string_view{words[1]} == "--thumbprint") {
    return muster::edge::certs::show_thumbprints(words[2]);
  }
  if (count == 4 && std::string_view{words[1]} == "--watch") {
    return muster::edge::certs::watch_certificates(words[2], words[3]);
  }
  if ((count != 3 && count != 4) || std::string_view{words[1]} == "--watch") {
    std::fprintf(stderr,
                 "usage: muster-edge-certs CERT-DIRECTORY STATE-DIRECTORY [MASTER-SOCKET]\n"
                 "       muster-edge-certs --watch CERT-DIRECTORY MARKER-FILE\n"
                 "       muster-edge-certs --thumbprint FILE|DIRECTORY\n");
    return 2;
  }
  return muster::edge::certs::install_certificates(words[1], words[2], count == 4 ? words[3] : "");
}
