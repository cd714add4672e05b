#include "edge/io/certs/folders.hpp"

#include <algorithm>
#include <set>
#include <span>
#include <sys/stat.h>
#include <system_error>
#include <utility>

#include "base/io/state_file.hpp"
#include "base/shown_text.hpp"
#include "edge/io/certs/report.hpp"

namespace muster::edge::certs {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t kLargestFile = std::size_t{1} << 20;
constexpr std::size_t kMostFiles = 10'000;
constexpr std::string_view kStandIn = "none";  // no file's name can be it: see path_of()

std::string text_of(const std::vector<std::byte>& octets) {
  return {reinterpret_cast<const char*>(octets.data()), octets.size()};
}

/// Others, such as a README of certbot's, are read only if there is PEM in them.
bool has_a_certificates_name(const fs::path& file) {
  static const std::set<std::string> endings{".pem", ".crt", ".cer", ".cert", ".key"};
  return endings.contains(file.extension().string());
}

std::vector<fs::path> files_of(const fs::path& folder) {
  std::vector<fs::path> files;
  std::error_code error;
  for (const auto& entry : fs::directory_iterator{folder, error}) {
    if (!entry.path().filename().string().starts_with('.')) files.push_back(entry.path());
  }
  std::ranges::sort(files);
  return files;
}

std::vector<fs::path> all_files(const fs::path& folder) {
  std::vector<fs::path> all;
  std::error_code error;
  for (const fs::path& file : files_of(folder)) {
    if (!fs::is_directory(file, error)) {
      all.push_back(file);
      continue;
    }
    for (const fs::path& inner : files_of(file)) {
      if (!fs::is_directory(inner, error)) all.push_back(inner);
    }
  }
  if (all.size() > kMostFiles) all.resize(kMostFiles);
  return all;
}

}  // namespace

Found read_sources(const fs::path& folder) {
  Found found;
  for (const fs::path& path : all_files(folder)) {
    const std::string file = path.lexically_relative(folder).string();
    auto octets = read_file(path, kLargestFile);
    if (!octets) {
      if (has_a_certificates_name(path)) {
        found.refused.push_back({file, "cannot read the file: " + octets.error().message()});
      }
      continue;
    }
    std::string text = text_of(*octets);
    if (has_a_certificates_name(path) || text.find("-----BEGIN ") != std::string::npos) {
      found.sources.push_back({file, std::move(text)});
    }
  }
  return found;
}

std::string signature_of(const fs::path& folder) {
  std::string out;
  for (const fs::path& path : all_files(folder)) {
    struct ::stat state {};
    if (::stat(path.c_str(), &state) != 0) continue;
    out += path.string() + ' ' + std::to_string(state.st_ino) + ' ' +
           std::to_string(state.st_size) + ' ' + std::to_string(state.st_mtim.tv_sec) + '.' +
           std::to_string(state.st_mtim.tv_nsec) + '\n';
  }
  return out;
}

fs::path Copies::path_of(const std::string& file) const {
  std::string name = file;
  std::ranges::replace_if(
      name, [](char c) { return c == '/' || static_cast<unsigned char>(c) <= ' '; }, '_');
  if (name == kStandIn) name += '_';
  return folder_ / kCopiesFolder / name;
}

/// Of what is there owner and mode stay.
Result<void> Copies::put(const fs::path& path, const std::string& text) {
  const auto old = read_file(path, kLargestFile * 4);
  if (old && text_of(*old) == text) return {};
  changed_ = true;
  return replace_file(path, std::as_bytes(std::span{text}));
}

void Copies::recall(Choice& choice, std::int64_t now) const {
  std::vector<Source> before;
  for (const Refused& refused : choice.refused) {
    const auto copy = read_file(path_of(refused.file), kLargestFile * 4);
    if (copy) before.push_back({refused.file, text_of(*copy)});
  }
  for (Served& served : choose(before, now).served) {
    if (served.hosts.empty()) continue;  // a stand-in
    const auto refused = std::ranges::find(choice.refused, served.file, &Refused::file);
    refused->why += "; the previous certificate from this file remains in use";
    choice.served.push_back(std::move(served));
  }
  arrange(choice);
}

/// Copies whose files are gone.
Result<void> Copies::retire_others(const Choice& choice, const std::string& stand_in) {
  std::set<fs::path> kept{folder_ / kCopiesFolder / kStandIn};
  for (const Served& served : choice.served) kept.insert(path_of(served.file));
  for (const Refused& refused : choice.refused) kept.insert(path_of(refused.file));
  for (const fs::path& path : files_of(folder_ / kCopiesFolder)) {
    if (kept.contains(path)) continue;
    if (const auto done = put(path, stand_in); !done) return done;
  }
  return {};
}

Result<void> Copies::write(const Choice& choice) {
  const fs::path copies = folder_ / kCopiesFolder;
  std::error_code error;
  fs::create_directories(copies, error);
  if (error) return ErrorCode{error.value(), boost::system::system_category()};
  ::chmod(copies.c_str(), 0750);  // the daemon looks which names there are
  const auto old = read_file(copies / kStandIn, kLargestFile);
  const std::string stand_in = old ? text_of(*old) : make_stand_in();
  std::string list;
  std::vector<std::pair<fs::path, std::string>> texts{{copies / kStandIn, stand_in}};
  for (const Served& served : choice.served) {
    texts.emplace_back(path_of(served.file), served.pem);
    if (served.listed) list += path_of(served.file).string() + '\n';
  }
  if (list.empty()) list = (copies / kStandIn).string() + '\n';
  texts.emplace_back(folder_ / kListFile, list);
  for (const auto& [path, text] : texts) {
    if (const auto done = put(path, text); !done) return done;
  }
  if (const auto done = retire_others(choice, stand_in); !done) return done;
  const bool changed = changed_;
  const fs::path report = folder_ / kReportFile;
  std::vector<std::string> names;
  for (const fs::path& path : files_of(copies))
    names.push_back(printable(path.filename().string()));
  if (const auto done = put(report, report_text(choice, names)); !done) return done;
  changed_ = changed;  // HAProxy does not read that
  for (const fs::path& shown : {folder_ / kListFile, report}) ::chmod(shown.c_str(), 0640);
  return {};
}

}  // namespace muster::edge::certs
