#include "edge/io/addition_files.hpp"

#include <filesystem>
#include <sys/stat.h>
#include <utility>

#include "base/io/state_file.hpp"
#include "base/text.hpp"
#include "edge/core/listeners.hpp"
#include "edge/core/rule_files.hpp"
#include "edge/io/haproxy_client.hpp"
#include "edge/io/port_probe.hpp"
#include "edge/io/validate_config.hpp"

namespace muster::edge {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t kMaxAdditionBytes = std::size_t{1} << 20;

/// `haproxy -c` opens no listener, so probe them separately.
std::string unavailable_listener(const std::string& text, const SelectionContext& context) {
  for (const NodeListener& listener : read_listeners(text, {})) {
    for (unsigned number = listener.ports.first; number <= listener.ports.last; ++number) {
      const Port port = *Port::from(number);
      const auto failure = probe_bind(listener.address, port);
      if (!failure || (failure->in_use && context.haproxy_ports.contains(port) &&
                       !has_no_listener(context.options.settings.stats_socket))) {
        continue;
      }
      return "it binds port " + std::to_string(number) + ", but " + failure->reason;
    }
  }
  return {};
}

std::string screen_file(const std::string& text, const SelectionContext& context) {
  std::string reason = find_permission_error(text, context.options.permissions);
  if (reason.empty()) reason = find_file_conflict(text, context.options.settings);
  return reason.empty() ? unavailable_listener(text, context) : reason;
}

/// Includes the change time, because a change of permissions can repair or break a file too.
std::string version_stamp(const std::string& path) {
  struct stat status {};
  if (::stat(path.c_str(), &status) != 0) return {};
  return std::to_string(status.st_ino) + ' ' + std::to_string(status.st_size) + ' ' +
         std::to_string(status.st_ctim.tv_sec) + '.' + std::to_string(status.st_ctim.tv_nsec);
}

/// Falls back to the stamp for a file that is unreadable, too large or not a regular file.
std::string file_digest(const fs::path& path) {
  std::error_code ignored;
  if (!fs::is_regular_file(path, ignored)) return version_stamp(path);
  const auto text = read_text(path);
  return text ? digest(*text) : version_stamp(path);
}

/// `crt` and `ca-file` also accept a directory.
std::string content_digest(const fs::path& path) {
  std::error_code error;
  if (!fs::is_directory(path, error)) return file_digest(path);
  std::set<std::string> entries;
  for (fs::directory_iterator entry{path, error}; !error && entry != fs::directory_iterator{};
       entry.increment(error)) {
    entries.insert(entry->path().string() + ' ' + file_digest(entry->path()));
  }
  return digest(join(entries, "\n"));
}

void read_directory(const fs::path& directory, FileVersions& versions) {
  versions.current.clear();
  versions.unreadable.clear();
  std::error_code error;
  for (fs::directory_iterator entry{directory, error}; !error && entry != fs::directory_iterator{};
       entry.increment(error)) {
    std::error_code ignored;
    const std::string name = entry->path().filename().string();
    const std::string lower = ascii_lower(name);
    if (!name.ends_with(".cfg") &&
        (lower.ends_with(".cfg") || lower.ends_with(".conf") || lower.ends_with(".cfg.txt"))) {
      versions.unreadable[name] = "its name must end with .cfg";
    }
    if (entry->path().extension() != ".cfg" || entry->is_directory(ignored)) continue;
    const auto bytes = entry->is_other(ignored)
                           ? make_error_code(boost::system::errc::invalid_argument)
                           : read_file(entry->path(), kMaxAdditionBytes);
    if (bytes) {
      versions.current[name].assign(reinterpret_cast<const char*>(bytes->data()), bytes->size());
    } else if (!name.starts_with('.')) {  // editors' lock files are dangling links
      versions.unreadable[name] = "it cannot be read: " + bytes.error().message();
    }
  }
  if (!error || error == std::errc::no_such_file_or_directory) return;
  const std::string reason = "its directory cannot be read: " + error.message();
  for (const auto& [name, text] : versions.active) {
    if (!versions.current.contains(name)) versions.unreadable[name] = reason;
  }
  if (!versions.active.empty() || !fs::is_directory(directory, error)) return;
  for (const char* name : kRuleFiles) versions.unreadable[name] = reason;  // they may exist
}

ValidationResult validate_files(const AdditionFiles& files, const SelectionContext& context,
                                std::map<std::string, std::string>* ignored = nullptr) {
  MainSettings settings = context.options.settings;
  settings.additions = additions_of(files);
  return validate_config(std::move(settings), {}, ignored);
}

/// HAProxy only warns about a setting in the wrong kind of section.
std::vector<LineProblem> find_line_problems(const AdditionFiles& files,
                                            const SelectionContext& context) {
  std::vector<LineProblem> problems;
  const Additions additions = additions_of(files, &problems);
  if (additions.http.empty() && additions.tcp.empty()) return problems;
  std::map<std::string, std::string> ignored;
  (void)validate_files(files, context, &ignored);
  for (const char* name : kRuleFiles) {
    for (const auto& [line, reason] : ignored) {
      if (!files.contains(name) || !files.at(name).contains(line)) continue;
      problems.push_back({name, "has the line `" + line +
                                    "`, which has no effect: " + std::string{trim(reason, ". ")} +
                                    "; move settings for backends to defaults.cfg"});
    }
  }
  return problems;
}

}  // namespace

void read_additions(const EdgeOptions& options, FileVersions& versions) {
  read_directory(options.additions, versions);
  versions.haproxy_running =
      !has_no_listener(options.settings.stats_socket) || !has_no_listener(options.master_socket);
  References previous = std::exchange(versions.references, {});
  for (const AdditionFiles* files : {&versions.current, &versions.active, &versions.loaded}) {
    for (const auto& [name, text] : *files) {
      for (const std::string& path : referenced_files(text)) {
        Reference& reference = previous[path];
        const std::string stamp = version_stamp(path);
        // Rewriting a crt-list is how a job announces renewed certificates, which are not watched.
        const bool is_crt_list = text.contains("crt-list " + path);
        if (stamp != reference.stamp)
          reference = {stamp, is_crt_list ? stamp : content_digest(path)};
        reference.is_readable = options.permissions.can_read(path);
        versions.references[path] = reference;
      }
    }
  }
}

FileSelection select_additions(const FileVersions& versions, const SelectionContext& context) {
  const auto screen = [&](const std::string&, const std::string& text) {
    return screen_file(text, context);
  };
  const auto validate = [&](const AdditionFiles& files) { return validate_files(files, context); };
  FileSelection selection = select_versions(versions, context.search, {screen, validate});
  enforce_access_rules(versions, selection);
  selection.line_problems = find_line_problems(selection.active, context);
  return selection;
}

}  // namespace muster::edge
