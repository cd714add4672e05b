#include "host/sandbox.hpp"

#include <algorithm>
#include <array>
#include <deque>
#include <utility>

#include "base/text.hpp"
#include "host/system_files.hpp"

namespace muster::host {
namespace {

namespace fs = std::filesystem;

/// The unit search path of systemd.unit(5), with the highest precedence first.
constexpr std::array kUnitDirectories{
    "etc/systemd/system.control",   "run/systemd/system.control", "run/systemd/transient",
    "etc/systemd/system",           "run/systemd/system",         "run/systemd/generator",
    "usr/local/lib/systemd/system", "lib/systemd/system",         "usr/lib/systemd/system"};
constexpr int kMaxSymlinks = 40;  // the kernel's MAXSYMLINKS

/// Splits a setting's value at white space outside of quotes (systemd.syntax(7)).
std::vector<std::string> split_unit_words(std::string_view value) {
  std::vector<std::string> words{""};
  char quote = 0;
  for (const char c : value) {
    if (quote == 0 ? c == '"' || c == '\'' : c == quote) {
      quote = quote == 0 ? c : '\0';
    } else if (quote == 0 && (c == ' ' || c == '\t')) {
      words.emplace_back();
    } else {
      words.back() += c;
    }
  }
  std::erase(words, "");
  return words;
}

bool is_enabled_value(const std::string& value) {
  constexpr std::array kTrue{"1", "yes", "y", "true", "t", "on"};
  return std::ranges::find(kTrue, ascii_lower(value)) != kTrue.end();
}

/// Returns the absolute path without symbolic links, `..` or a trailing slash. Appends the location
/// of each link that it follows to `links`. Components that do not exist are kept.
fs::path follow_links(const fs::path& path, std::vector<fs::path>* links = nullptr) {
  std::error_code error;
  const fs::path absolute = fs::absolute(path, error).relative_path();
  std::deque<fs::path> remaining{absolute.begin(), absolute.end()};
  fs::path resolved = "/";
  for (int followed = 0; !remaining.empty();) {
    const fs::path part = std::move(remaining.front());
    remaining.pop_front();
    if (part.empty() || part == ".") continue;
    resolved = part == ".." ? resolved.parent_path() : resolved / part;
    const fs::path target = fs::read_symlink(resolved, error);
    if (error || ++followed > kMaxSymlinks) continue;
    if (links != nullptr) links->push_back(resolved);
    resolved = target.is_absolute() ? "/" : resolved.parent_path();
    const fs::path relative = target.relative_path();
    remaining.insert(remaining.begin(), relative.begin(), relative.end());
  }
  return resolved;
}

/// Returns the path in a word such as `-/srv/muster` or `%S/muster`.
fs::path path_of_word(std::string_view word) {
  constexpr std::array<std::pair<std::string_view, std::string_view>, 5> kSpecifiers{
      {{"%S", "/var/lib"},
       {"%t", "/run"},
       {"%E", "/etc"},
       {"%C", "/var/cache"},
       {"%L", "/var/log"}}};
  word.remove_prefix(std::min(word.find_first_not_of("-+"), word.size()));
  for (const auto& [specifier, directory] : kSpecifiers) {
    if (word.starts_with(specifier)) return std::string{directory}.append(word.substr(2));
  }
  return word;
}

bool is_within(const fs::path& path, const fs::path& directory) {
  return std::mismatch(directory.begin(), directory.end(), path.begin(), path.end()).first ==
         directory.end();
}

/// Returns the most specific of the selected rules that cover the path, or null.
template <class Rule, class Selector>
const Rule* deepest_rule(const std::vector<Rule>& rules, const fs::path& path, Selector selects) {
  const auto rank = [](const Rule& rule) {
    return std::pair{rule.path.native().size(), rule.kind};
  };
  const Rule* deepest = nullptr;
  for (const Rule& rule : rules) {
    if (!selects(rule.kind) || !is_within(path, rule.path)) continue;
    if (deepest == nullptr || rank(rule) > rank(*deepest)) deepest = &rule;
  }
  return deepest;
}

}  // namespace

std::optional<Sandbox> Sandbox::of_unit(const std::string& unit, const fs::path& root) {
  std::optional<fs::path> unit_file;
  std::map<fs::path, fs::path> drop_ins;  // by file name, which defines their order
  std::error_code error;
  for (const char* const directory : kUnitDirectories) {
    if (!unit_file && fs::exists(root / directory / unit, error)) {
      unit_file = root / directory / unit;
    }
  }
  for (const std::string& name : {unit + ".d", std::string{"service.d"}}) {
    for (const char* const directory : kUnitDirectories) {
      for (fs::directory_iterator entry{root / directory / name, error};
           !error && entry != fs::directory_iterator{}; entry.increment(error)) {
        const fs::path& file = entry->path();
        if (file.extension() == ".conf") drop_ins.emplace(file.filename(), file);
      }
    }
  }
  const std::string text = unit_file ? read_or_empty(*unit_file) : "";
  if (text.empty()) return std::nullopt;
  Sandbox sandbox{unit};
  sandbox.apply(text);
  for (const auto& [name, file] : drop_ins) sandbox.apply(read_or_empty(file));
  return sandbox;
}

std::optional<Sandbox> Sandbox::of_this_process() {
  const std::string groups = read_or_empty("/proc/self/cgroup");
  for (const std::string_view line : split(groups, "\n")) {
    const bool is_systemd = line.starts_with("0::") || line.find(":name=systemd:") != line.npos;
    if (!is_systemd || !line.ends_with(".service") || line.find("/user@") != line.npos) continue;
    return of_unit(std::string{line.substr(line.rfind('/') + 1)});
  }
  return std::nullopt;
}

void Sandbox::apply(std::string_view text) {
  constexpr std::string_view kUtf8Signature = "\xEF\xBB\xBF";
  if (text.starts_with(kUtf8Signature)) text.remove_prefix(kUtf8Signature.size());
  bool in_service = false;
  std::string line;
  while (!text.empty() || !line.empty()) {
    const std::size_t end = std::min(text.find('\n'), text.size());
    const std::string_view part = trim(text.substr(0, end), " \t\r");
    text.remove_prefix(std::min(end + 1, text.size()));
    if (part.starts_with('#') || part.starts_with(';')) continue;
    line += part;
    if (part.ends_with('\\')) {
      line.back() = ' ';
      continue;
    }
    const std::string_view complete = line;
    if (complete.starts_with('[')) {
      in_service = complete == "[Service]";
    } else if (const std::size_t equals = complete.find('='); in_service && equals != line.npos) {
      assign(trim(complete.substr(0, equals)), complete.substr(equals + 1));
    }
    line.clear();
  }
}

/// An assignment extends a list, and an empty one resets it.
void Sandbox::assign(std::string_view key, std::string_view value) {
  std::string name{key};
  // systemd still accepts the names that these settings had before version 231.
  if (name.ends_with("Directories")) name.replace(name.rfind("Directories"), name.npos, "Paths");
  const std::vector<std::string> words = split_unit_words(value);
  std::vector<std::string>& list = values_[name];
  if (words.empty()) list.clear();
  list.insert(list.end(), words.begin(), words.end());
}

std::string Sandbox::last_value(const std::string& key) const {
  const auto found = values_.find(key);
  return found == values_.end() || found->second.empty() ? "" : found->second.back();
}

std::vector<Sandbox::Rule> Sandbox::rules() const {
  using Kind = Rule::Kind;
  std::vector<Rule> all;
  const auto add_fixed = [&](const std::string& key, Kind kind,
                             std::initializer_list<const char*> paths) {
    for (const char* const path : paths) {
      all.push_back({kind, follow_links(path), key + '=' + last_value(key)});
    }
  };
  // A word may have the form SOURCE:DESTINATION:OPTIONS, of which `field` selects one part.
  const auto add_listed = [&](const std::string& key, Kind kind, const fs::path& base = {},
                              std::size_t field = 0) {
    const auto found = values_.find(key);
    if (found == values_.end()) return;
    for (const std::string& word : found->second) {
      const auto fields = split(word, ":");
      if (fields.empty()) continue;
      const fs::path path = base / path_of_word(fields[std::min(field, fields.size() - 1)]);
      if (path.is_absolute()) all.push_back({kind, follow_links(path), key + '=' + word});
    }
  };
  const std::string system = last_value("ProtectSystem");
  if (system == "strict") {
    add_fixed("ProtectSystem", Kind::read_only, {"/"});
    add_fixed("ProtectSystem", Kind::writable, {"/dev", "/proc", "/sys"});
  } else if (system == "full" || is_enabled_value(system)) {
    add_fixed("ProtectSystem", Kind::read_only, {"/usr", "/boot", "/efi"});
    if (system == "full") add_fixed("ProtectSystem", Kind::read_only, {"/etc"});
  }
  const std::string home = last_value("ProtectHome");
  if (home == "read-only" || home == "tmpfs" || is_enabled_value(home)) {
    const Kind kind = home == "read-only" ? Kind::read_only
                      : home == "tmpfs"   ? Kind::replaced
                                          : Kind::inaccessible;
    add_fixed("ProtectHome", kind, {"/home", "/root", "/run/user"});
  } else {
    // ProtectSystem= leaves these directories to ProtectHome=.
    add_fixed("ProtectHome", Kind::writable, {"/home", "/root", "/run/user"});
  }
  const std::string tmp = last_value("PrivateTmp");
  if (tmp == "disconnected" || is_enabled_value(tmp)) {
    add_fixed("PrivateTmp", Kind::replaced, {"/tmp", "/var/tmp"});
  }
  add_listed("ReadOnlyPaths", Kind::read_only);
  add_listed("ReadWritePaths", Kind::writable);
  add_listed("InaccessiblePaths", Kind::inaccessible);
  add_listed("TemporaryFileSystem", Kind::replaced);
  add_listed("BindReadOnlyPaths", Kind::bound_read_only, {}, 1);
  add_listed("BindPaths", Kind::bound_writable, {}, 1);
  add_listed("StateDirectory", Kind::bound_writable, "/var/lib");
  add_listed("RuntimeDirectory", Kind::bound_writable, "/run");
  add_listed("CacheDirectory", Kind::bound_writable, "/var/cache");
  add_listed("LogsDirectory", Kind::bound_writable, "/var/log");
  return all;
}

bool Sandbox::is_on_command_line(const fs::path& file) const {
  const auto command = values_.find("ExecStart");
  if (command == values_.end()) return false;
  const fs::path wanted = follow_links(file);
  return std::ranges::any_of(command->second, [&wanted](std::string_view word) {
    if (word.starts_with("--")) word.remove_prefix(std::min(word.find('='), word.size() - 1) + 1);
    return word.starts_with('/') && follow_links(word) == wanted;
  });
}

std::string Sandbox::hiding_denial(const std::vector<Rule>& rules, const fs::path& path) const {
  using Kind = Rule::Kind;
  const Rule* rule =
      deepest_rule(rules, path, [](Kind kind) { return kind == Kind::inaccessible; });
  if (rule == nullptr) {
    rule = deepest_rule(rules, path, [](Kind kind) { return kind >= Kind::replaced; });
    if (rule == nullptr || rule->kind != Kind::replaced) return {};
  }
  return rule->setting + " in " + unit_ + " hides " + path.string() +
         " from the daemon; use a path outside " + rule->path.string() +
         ", or change that setting with `systemctl edit " + unit_ + '`';
}

std::string Sandbox::write_denial(const std::vector<Rule>& rules, const fs::path& path) const {
  using Kind = Rule::Kind;
  const Rule* const rule = deepest_rule(rules, path, [](Kind) { return true; });
  if (rule == nullptr || (rule->kind != Kind::read_only && rule->kind != Kind::bound_read_only)) {
    return {};
  }
  return rule->setting + " in " + unit_ + " makes " + path.string() +
         " read-only for the daemon; run `systemctl edit " + unit_ +
         "`, add ReadWritePaths=" + path.string() + " under [Service], and restart the daemon";
}

std::string Sandbox::denial(const fs::path& path, PathAccess access) const {
  const std::vector<Rule> all = rules();
  std::vector<fs::path> visited;
  const fs::path target = follow_links(path, &visited);
  visited.push_back(target);
  for (const fs::path& location : visited) {
    if (std::string denial = hiding_denial(all, location); !denial.empty()) return denial;
  }
  return access == PathAccess::write ? write_denial(all, target) : "";
}

std::string own_sandbox_denial(const fs::path& path, PathAccess access) {
  const auto sandbox = Sandbox::of_this_process();
  return sandbox ? sandbox->denial(path, access) : "";
}

}  // namespace muster::host
