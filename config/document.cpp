#include <algorithm>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "config/section.hpp"
#include "mesos/core/zk_url.hpp"

namespace muster::config {
namespace {

constexpr std::size_t kMaxFileSize = 1 << 20;
constexpr std::size_t kMaxDots = 8;  // of one key; ours have two

/// Where a string in quotation marks of any kind ends that begins at `at`.
std::size_t end_of_string(std::string_view text, std::size_t at) {
  const char quote = text[at];
  const std::string three(3, quote);
  const bool lines = text.substr(at, 3) == three;
  for (std::size_t i = at + (lines ? 3 : 1); i < text.size(); ++i) {
    if (text[i] == '\\' && quote == '"') {
      ++i;
    } else if (lines ? text.substr(i, 3) == three : text[i] == quote || text[i] == '\n') {
      return lines ? i + 2 : i;
    }
  }
  return text.size();
}

/// The line whose key has more than kMaxDots; 0: none has.
std::size_t too_deep(std::string_view text) {
  std::size_t line = 1;
  std::size_t dots = 0;
  for (std::size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    if (c == '"' || c == '\'') {
      const std::size_t end = end_of_string(text, i);
      line += static_cast<std::size_t>(std::ranges::count(text.substr(i, end - i), '\n'));
      i = end;
      if (end < text.size() && text[end] == '\n') --i;  // a string that never ends: toml++ says so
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

// The parser says what it saw; people want to know what they forgot.
std::string toml_advice(const toml::parse_error& error) {
  const std::string_view said = error.description();
  const auto has = [&](std::string_view part) { return said.find(part) != std::string_view::npos; };
  if (has("expected '='") || has("root table")) {
    return "; write settings as `key = value` and sections as `[name]`";
  }
  if (has("value type") || has("control characters") || has("floating-point")) {
    return "; put strings in quotes, and write booleans as true or false";
  }
  return {};
}

}  // namespace

toml::table parse_toml(std::string_view text, std::string_view name) {
  if (const std::size_t line = too_deep(text); line > 0) {
    throw ConfigError{std::string{name} + ':' + std::to_string(line) +
                      ": expected keys with at most " + std::to_string(kMaxDots) + " dots"};
  }
  return toml::parse(text, name);
}

ConfigDocument parse_document(std::string_view text, std::string_view name,
                              const Overrides& overrides) {
  ConfigDocument document;
  document.file = name;
  try {
    document.table = parse_toml(text, name);
  } catch (const toml::parse_error& error) {
    throw ConfigError{std::string{name} + ':' + std::to_string(error.source().begin.line) +
                      ": invalid TOML: " + std::string{error.description()} + toml_advice(error)};
  }
  apply_overrides(document, overrides, config_options());
  return document;
}

namespace {

// What keeps a configuration from being read, and what to do.
std::string why_unread(const std::filesystem::path& path) {
  std::error_code error;
  if (std::filesystem::exists(path, error) || error)
    return "the current user cannot read the file; run the command as root";
  return "the file does not exist; create it with at least a [mesos] section that sets masters = "
         "[\"http://10.0.0.1:5050\"]";
}

}  // namespace

std::string read_config_text(const std::filesystem::path& path) {
  std::ifstream in{path, std::ios::binary};
  if (!in) throw ConfigError{path.string() + ": " + why_unread(path)};
  if (std::filesystem::is_directory(path)) {
    throw ConfigError{path.string() + ": expected a TOML file, got a directory"};
  }
  std::string text(kMaxFileSize + 1, '\0');
  in.read(text.data(), static_cast<std::streamsize>(text.size()));
  text.resize(static_cast<std::size_t>(in.gcount()));
  if (text.size() > kMaxFileSize) {
    throw ConfigError{path.string() + ": expected at most 1 MiB of TOML"};
  }
  return text;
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
  if (auto* text = node.as_string()) *text = mesos::without_credentials(text->get());
  if (auto* array = node.as_array()) {
    for (toml::node& item : *array) hide_passwords(item);
  }
  if (auto* table = node.as_table()) {
    for (auto&& [key, value] : *table) hide_passwords(value);
  }
}

bool has_password(std::string_view text, std::string_view name) {
  ConfigDocument document = parse_document(text, name, {});
  const auto masters = [&] {
    const toml::node* node = find_path(document.table, "mesos.masters");
    return node == nullptr ? std::string{} : text_of(*node);
  };
  const std::string written = masters();
  hide_passwords(document.table);
  return masters() != written;
}

}  // namespace muster::config
