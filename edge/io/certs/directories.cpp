#include "edge/io/certs/directories.hpp"

#include <algorithm>
#include <array>
#include <set>
#include <sys/stat.h>
#include <system_error>
#include <utility>

#include "base/hex.hpp"
#include "base/io/state_file.hpp"
#include "base/sha1.hpp"
#include "base/shown_text.hpp"
#include "base/text.hpp"
#include "edge/io/certs/pem.hpp"
#include "edge/io/certs/report.hpp"

namespace muster::edge::certs {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t kMaxFileBytes = std::size_t{1} << 20;
constexpr std::size_t kMaxFiles = 10'000;
constexpr std::string_view kPlaceholderName = "none";  // reserved; see path_of()

std::string text_of(const std::vector<std::byte>& bytes) {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

/// Other files, such as certbot's README, are used only if they contain PEM data.
bool has_certificate_extension(const fs::path& file) {
  static const std::set<std::string> extensions{".pem", ".crt", ".cer", ".cert", ".key"};
  return extensions.contains(file.extension().string());
}

/// Matches names such as "www.pem~", "www.pem.bak", "www.pem.2026-01-31" and "backup".
bool is_backup_name(const fs::path& path) {
  static const std::set<std::string_view> suffixes{"backup", "backups", "bak", "bkp",  "disabled",
                                                   "dist",   "off",     "old", "orig", "rpmsave",
                                                   "save",   "swp",     "tmp"};
  const std::string name = ascii_lower(path.string());
  const std::string stem = name.substr(0, name.find_last_not_of("0123456789.-_:") + 1);
  const auto words = split(stem, ".-_ ");
  return name.ends_with('~') || (stem != name && has_certificate_extension(stem)) ||
         (!words.empty() && suffixes.contains(words.back()));
}

std::vector<fs::path> files_of(const fs::path& directory) {
  std::vector<fs::path> files;
  std::error_code error;
  for (const auto& entry : fs::directory_iterator{directory, error}) {
    if (!entry.path().filename().string().starts_with('.')) files.push_back(entry.path());
  }
  std::ranges::sort(files);
  return files;
}

std::vector<fs::path> all_files(const fs::path& directory) {
  std::vector<fs::path> all;
  std::error_code error;
  for (const fs::path& file : files_of(directory)) {
    if (!fs::is_directory(file, error)) {
      all.push_back(file);
      continue;
    }
    for (const fs::path& inner : files_of(file)) all.push_back(inner);
  }
  if (all.size() > kMaxFiles) all.resize(kMaxFiles);
  return all;
}

std::string flat_name(const std::string& file) {
  std::string name = file;
  std::ranges::replace_if(
      name, [](char c) { return c == '/' || static_cast<unsigned char>(c) <= ' '; }, '_');
  return name == kPlaceholderName ? name + '_' : name;
}

bool is_safe_name(const std::string& name) {
  constexpr std::size_t kMaxNameBytes = 200;  // leaves room for the suffix of a temporary file
  // HAProxy would load these as supplements to the certificate whose name they extend.
  constexpr auto kSupplements = std::to_array<std::string_view>({".issuer", ".ocsp", ".sctl"});
  const auto is_safe = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' ||
           c == '_' || c == '.';
  };
  return name.size() <= kMaxNameBytes && std::ranges::all_of(name, is_safe) &&
         std::ranges::none_of(kSupplements, [&](auto suffix) { return name.ends_with(suffix); });
}

/// The `+` is not in any safe name, so this cannot collide with one.
std::string hashed_name(const std::string& file) {
  return "sha1+" + to_hex(sha1(file)) + ".pem";
}

}  // namespace

SourceFiles read_sources(const fs::path& directory) {
  SourceFiles found;
  for (const fs::path& path : all_files(directory)) {
    const std::string file = path.lexically_relative(directory).string();
    std::error_code error;
    if (std::ranges::any_of(fs::path{file}, is_backup_name)) {
      found.unused.push_back({file, "unused: its name marks it as a backup"});
      continue;
    }
    if (fs::is_directory(path, error)) {
      found.unused.push_back({file, "unused: only direct subdirectories are searched"});
      continue;
    }
    const auto bytes = read_file(path, kMaxFileBytes);
    std::string text = bytes ? text_of(*bytes) : std::string{};
    if (!bytes) {
      (has_certificate_extension(path) ? found.rejected : found.unused)
          .push_back({file, "cannot read the file: " + bytes.error().message()});
    } else if (has_certificate_extension(path) || text.contains("-----BEGIN ")) {
      found.sources.push_back({file, std::move(text)});
    } else {
      found.unused.push_back({file, "unused: " + read_pem(text).problem});
    }
  }
  return found;
}

std::string signature_of(const fs::path& directory) {
  std::string out;
  for (const fs::path& path : all_files(directory)) {
    struct ::stat state {};
    if (::stat(path.c_str(), &state) != 0) continue;
    out += path.string() + ' ' + std::to_string(state.st_ino) + ' ' +
           std::to_string(state.st_size) + ' ' + std::to_string(state.st_mtim.tv_sec) + '.' +
           std::to_string(state.st_mtim.tv_nsec) + '\n';
  }
  return out;
}

/// A copy has its source's name, so that SSL_CERT labels can refer to it. If that name is unsafe in
/// a crt-list, or another file has it, the copy is named after a hash instead.
fs::path InstalledCopies::path_of(const std::string& file) const {
  std::string name = flat_name(file);
  const bool collides = name != file && ambiguous_names_.contains(name);
  if (collides || !is_safe_name(name)) name = hashed_name(file);
  return directory_ / kCopiesDirectory / name;
}

/// Keeps the owner and mode of an existing file.
Result<void> InstalledCopies::put(const fs::path& path, const std::string& text) {
  const auto old = read_file(path, kMaxFileBytes * 4);
  if (old && text_of(*old) == text) return {};
  const auto replaced = replace_file(path, text);
  changed_ = changed_ || replaced.has_value();
  return replaced;
}

InstalledCopies::InstalledCopies(fs::path directory, const Selection& selection)
    : directory_{std::move(directory)} {
  std::set<std::string> names;
  const auto add = [&](const std::string& file) {
    if (!names.insert(flat_name(file)).second) ambiguous_names_.insert(flat_name(file));
  };
  for (const ValidCertificate& served : selection.served) add(served.file);
  for (const RejectedFile& rejected : selection.rejected) add(rejected.file);
}

void InstalledCopies::restore_previous(Selection& selection, std::int64_t now) const {
  std::vector<Source> before;
  for (const RejectedFile& rejected : selection.rejected) {
    const auto copy = read_file(path_of(rejected.file), kMaxFileBytes * 4);
    if (copy) before.push_back({rejected.file, text_of(*copy)});
  }
  for (ValidCertificate& served : select_certificates(before, now).served) {
    if (served.hosts.empty()) continue;  // a placeholder
    const auto rejected = std::ranges::find(selection.rejected, served.file, &RejectedFile::file);
    rejected->reason += "; the previous certificate from this file remains in use";
    selection.served.push_back(std::move(served));
  }
  sort_and_deduplicate(selection);
}

/// Overwrites the copies of deleted files with the placeholder.
Result<void> InstalledCopies::retire_unused_copies(const Selection& selection,
                                                   const std::string& placeholder) {
  std::set<fs::path> kept{directory_ / kCopiesDirectory / kPlaceholderName};
  for (const ValidCertificate& served : selection.served) kept.insert(path_of(served.file));
  for (const RejectedFile& rejected : selection.rejected) kept.insert(path_of(rejected.file));
  for (const fs::path& path : files_of(directory_ / kCopiesDirectory)) {
    if (kept.contains(path)) continue;
    if (const auto done = put(path, placeholder); !done) return done;
  }
  return {};
}

Result<void> InstalledCopies::write(const Selection& selection) {
  const fs::path copies = directory_ / kCopiesDirectory;
  std::error_code error;
  fs::create_directories(copies, error);
  if (error) return ErrorCode{error.value(), boost::system::system_category()};
  ::chmod(copies.c_str(), 0750);  // the daemon may list the names
  const auto old = read_file(copies / kPlaceholderName, kMaxFileBytes);
  const std::string placeholder = old ? text_of(*old) : make_placeholder_certificate();
  std::string list;
  std::vector<std::pair<fs::path, std::string>> texts{{copies / kPlaceholderName, placeholder}};
  for (const ValidCertificate& served : selection.served) {
    texts.emplace_back(path_of(served.file), served.pem);
    if (!served.listed) continue;
    list += path_of(served.file).string();
    for (const std::string& host : served.remaining_hosts) list += ' ' + host;  // SNI filters
    list += '\n';
  }
  if (list.empty()) list = (copies / kPlaceholderName).string() + '\n';
  texts.emplace_back(directory_ / kListFile, list);
  for (const auto& [path, text] : texts) {
    if (const auto done = put(path, text); !done) return done;
  }
  if (const auto done = retire_unused_copies(selection, placeholder); !done) return done;
  const bool changed = changed_;
  const fs::path report = directory_ / kReportFile;
  std::vector<std::string> names;
  for (const fs::path& path : files_of(copies))
    names.push_back(printable(path.filename().string()));
  if (const auto done = put(report, report_text(selection, names)); !done) return done;
  changed_ = changed;  // HAProxy does not read the report
  for (const fs::path& shown : {directory_ / kListFile, report}) ::chmod(shown.c_str(), 0640);
  return {};
}

}  // namespace muster::edge::certs
