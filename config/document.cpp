#include <algorithm>
#include <filesystem>
#include <fstream>
#include <set>
#include <sstream>

#include "base/file_text.hpp"
#include "base/redact.hpp"
#include "config/section.hpp"
#include "host/sandbox.hpp"

namespace muster::config {
namespace {

constexpr std::size_t kMaxFileSize = 1 << 20;
constexpr std::size_t kMaxDots = 8;  // per key; valid keys have at most two

/// Returns the position of the last quote of the TOML string that starts at `at`.
std::size_t end_of_string(std::string_view text, std::size_t at) {
  const char quote = text[at];
  const std::string triple_quote(3, quote);
  const bool is_multiline = text.substr(at, 3) == triple_quote;
  for (std::size_t i = at + (is_multiline ? 3 : 1); i < text.size(); ++i) {
    if (text[i] == '\\' && quote == '"') {
      ++i;
    } else if (is_multiline ? text.substr(i, 3) == triple_quote
                            : text[i] == quote || text[i] == '\n') {
      return is_multiline ? i + 2 : i;
    }
  }
  return text.size();
}

/// Returns the first line with a key of more than kMaxDots dots, or 0 if there is none.
std::size_t find_too_deep_key(std::string_view text) {
  std::size_t line = 1;
  std::size_t dots = 0;
  for (std::size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    if (c == '"' || c == '\'') {
      const std::size_t end = end_of_string(text, i);
      line += static_cast<std::size_t>(std::ranges::count(text.substr(i, end - i), '\n'));
      i = end;
      if (end < text.size() && text[end] == '\n') --i;  // unterminated; toml++ reports it
    } else if (c == '#') {
      i = std::min(text.find('\n', i), text.size()) - 1;
    } else if (c == '.') {
      if (++dots > kMaxDots) return line;
    } else if (c == '\n' || c == '=' || c == ',' || c == '{' || c == '[') {
      dots = 0;
      line += c == '\n' ? 1U : 0U;
    }
  }
  return 0;
}

/// Returns the likely fix for a syntax error, because toml++ reports only what it found.
std::string toml_advice(const toml::parse_error& error) {
  const std::string_view description = error.description();
  const auto has = [&](std::string_view part) { return description.contains(part); };
  if (has("expected '='") || has("root table")) {
    return "; write settings as `key = value` and sections as `[name]`";
  }
  if (has("value type") || has("control characters") || has("floating-point")) {
    return "; put strings in quotes, and write booleans as true or false";
  }
  return {};
}

/// Merges tables key by key, and appends the entries of `[[vip]]`. Other values are replaced. The
/// nodes are moved, because a copy would lose its file name and line.
void merge_tables(toml::table& from, toml::table& to) {
  for (auto&& [key, value] : from) {
    toml::node* const present = to.get(key);
    if (present != nullptr && present->is_table() && value.is_table()) {
      merge_tables(*value.as_table(), *present->as_table());
    } else if (present != nullptr && present->is_array_of_tables() && value.is_array_of_tables()) {
      for (toml::node& item : *value.as_array()) present->as_array()->push_back(std::move(item));
    } else {
      to.insert_or_assign(key, std::move(value));
    }
  }
}

}  // namespace

toml::table parse_toml(std::string_view text, std::string_view name) {
  if (const std::size_t line = find_too_deep_key(text); line > 0) {
    throw ConfigError{std::string{name} + ':' + std::to_string(line) +
                      ": expected keys with at most " + std::to_string(kMaxDots) + " dots"};
  }
  return toml::parse(text, name);
}

ConfigDocument parse_document(const Config::Source& source) {
  ConfigDocument document;
  document.file = source.name;
  for (const auto& [name, text] : source.files) {
    if (const auto utf8 = text_of_file(text); !utf8) throw ConfigError{name + ": " + utf8.error()};
    try {
      toml::table table = parse_toml(text, name);
      merge_tables(table, document.table);
    } catch (const toml::parse_error& error) {
      throw ConfigError{name + ':' + std::to_string(error.source().begin.line) +
                        ": invalid TOML: " + std::string{error.description()} + toml_advice(error)};
    }
  }
  apply_overrides(document, source.overrides, config_options());
  return document;
}

namespace {

/// Returns why the file cannot be opened, and the fix.
std::string open_failure_reason(const std::filesystem::path& path) {
  std::string denial = host::own_sandbox_denial(path, host::PathAccess::read);
  if (!denial.empty()) return denial;
  std::error_code error;
  if (std::filesystem::exists(path, error) || error) {
    return "the current user cannot read the file; commands need root, and the daemon needs "
           "chown root:muster and chmod 640 on the file";
  }
  if (std::filesystem::is_symlink(path, error)) return "the link's target does not exist";
  return "the file does not exist; create it with at least a [mesos] section that sets masters = "
         "[\"http://10.0.0.1:5050\"]";
}

std::string read_config_text(const std::filesystem::path& path) {
  std::ifstream in{path, std::ios::binary};
  if (!in) throw ConfigError{path.string() + ": " + open_failure_reason(path)};
  if (std::filesystem::is_directory(path)) {
    throw ConfigError{path.string() + ": expected a TOML file, got a directory"};
  }
  // The daemon reads the files every two seconds, so the buffer is only as large as the file.
  std::string text;
  for (char next = 0; text.size() <= kMaxFileSize && in.get(next);) text += next;
  if (text.size() > kMaxFileSize) {
    throw ConfigError{path.string() + ": expected at most 1 MiB of TOML"};
  }
  return text;
}

}  // namespace

std::filesystem::path fragment_directory(const std::filesystem::path& path) {
  return path.parent_path() / "conf.d";
}

Config::Source read_source(const std::filesystem::path& path, const Overrides& overrides,
                           const Draft& draft) {
  const std::filesystem::path directory = fragment_directory(path);
  std::error_code error;
  std::set<std::filesystem::path> fragments{std::filesystem::directory_iterator{directory, error},
                                            {}};
  if (draft.destination.parent_path() == directory) fragments.insert(draft.destination);
  Config::Source source{path.string(), overrides};
  const auto add = [&](const std::filesystem::path& file) {
    source.files.emplace_back(file,
                              read_config_text(file == draft.destination ? draft.file : file));
  };
  add(path);
  if (error && error != std::errc::no_such_file_or_directory) {
    throw ConfigError{directory.string() + ": cannot list the directory: " + error.message() +
                      "; the daemon needs chown root:muster and chmod 750 on it"};
  }
  for (const std::filesystem::path& file : fragments) {
    // Editors and Ansible keep their temporary copies in hidden files.
    if (file.extension() == ".toml" && !file.filename().string().starts_with('.')) add(file);
  }
  return source;
}

std::string text_of(const toml::node& node) {
  std::ostringstream out;
  if (const auto* table = node.as_table()) {
    toml::table inlined = *table;
    inlined.is_inline(true);
    out << inlined;
  } else {
    node.visit([&](const auto& typed) { out << typed; });
  }
  return out.str();
}

void hide_passwords(toml::node& node) {
  if (auto* text = node.as_string()) *text = mask_url_credentials(text->get());
  if (auto* array = node.as_array()) {
    for (toml::node& item : *array) hide_passwords(item);
  }
  if (auto* table = node.as_table()) {
    for (auto&& [key, value] : *table) hide_passwords(value);
  }
}

bool has_password(std::string_view text, std::string_view name) {
  toml::table table = parse_toml(text, name);
  const auto masters = [&] {
    const toml::node* node = find_path(table, "mesos.masters");
    return node == nullptr ? std::string{} : text_of(*node);
  };
  const std::string written = masters();
  hide_passwords(table);
  return masters() != written;
}

}  // namespace muster::config
