#include "cli/setup/docker_files.hpp"

#include <algorithm>
#include <stdexcept>

#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>

#include "base/file_text.hpp"
#include "base/text.hpp"
#include "config/config.hpp"

namespace muster::cli {
namespace {

constexpr std::string_view kSectionMarker =
    "# Added by `muster docker install`. `muster docker remove` deletes this section.";

/// Returns a line of muster.toml without its comment and the surrounding whitespace.
std::string_view toml_statement(std::string_view line) {
  return trim(line.substr(0, line.find('#')));
}

/// Returns why muster rejects the configuration, or an empty string.
std::string config_error(const std::string& text, const std::string& name) {
  try {
    (void)config::parse_config(text, name, config::Overrides::from_environment());
  } catch (const std::runtime_error& error) {
    return error.what();
  }
  return {};
}

/// The offsets of a member of the top-level object.
struct MemberSpan {
  std::size_t begin = 0;
  std::size_t value = 0;
  std::size_t end = 0;
  std::string key;
};

std::size_t closing_quote(std::string_view text, std::size_t opening) {
  std::size_t at = opening + 1;
  while (text[at] != '"') at += text[at] == '\\' ? 2U : 1U;
  return at;
}

/// `text` must be a valid JSON object.
std::vector<MemberSpan> find_members(std::string_view text) {
  std::vector<MemberSpan> members;
  int depth = 0;
  bool in_member = false;
  for (std::size_t at = 0; at < text.size(); ++at) {
    const char c = text[at];
    if (c == '"') {
      const std::size_t close = closing_quote(text, at);
      if (!in_member) {
        const std::size_t value = text.find_first_not_of(kWhitespace, text.find(':', close) + 1);
        const auto key = boost::json::parse(text.substr(at, close + 1 - at));
        members.push_back({at, value, 0, std::string{key.as_string()}});
      }
      in_member = true;
      at = close;
    } else if (depth == 1 && in_member && (c == ',' || c == '}')) {
      members.back().end = text.find_last_not_of(kWhitespace, at - 1) + 1;
      in_member = false;
    }
    if (c == '{' || c == '[') ++depth;
    if (c == '}' || c == ']') --depth;
  }
  return members;
}

/// Sets a top-level key to the JSON text `value`. An empty value removes the key.
std::string with_member(std::string_view bytes, const std::string& key, const std::string& value) {
  std::string text{bytes};
  const std::string member = '"' + key + "\": " + value;
  if (trim(without_byte_order_mark(text)).empty()) {
    return value.empty() ? text : "{\n  " + member + "\n}\n";
  }
  const std::vector<MemberSpan> members = find_members(text);
  const std::size_t start = text.find('{') + 1;
  const auto found = std::ranges::find(members, key, &MemberSpan::key);
  if (found == members.end()) {
    if (value.empty()) return text;
    if (members.empty()) return text.insert(start, member);
    const std::string indentation = text.substr(start, members.front().begin - start);
    return text.insert(members.front().begin, member + ',' + indentation);
  }
  if (!value.empty()) return text.replace(found->value, found->end - found->value, value);
  if (found + 1 != members.end()) return text.erase(found->begin, found[1].begin - found->begin);
  const std::size_t from = found == members.begin() ? start : found[-1].end;
  return text.erase(from, found->end - from);
}

}  // namespace

Result<DockerSettings, std::string> parse_docker_settings(std::string_view bytes) {
  const auto utf8 = text_of_file(bytes);
  if (!utf8) return utf8.error();
  const std::string_view text = *utf8;
  DockerSettings settings;
  if (trim(text).empty()) return settings;
  ErrorCode error;
  const boost::json::value document = boost::json::parse(text, error);
  if (error) return "invalid JSON (" + error.message() + ')';
  const boost::json::object* const object = document.if_object();
  if (object == nullptr) return std::string{"expected a JSON object"};
  for (const std::string key : {"dns", "userland-proxy"}) {
    if (std::ranges::count(find_members(text), key, &MemberSpan::key) > 1) {
      return "the key \"" + key + "\" appears twice";
    }
  }
  if (const auto* dns = object->if_contains("dns"); dns != nullptr && !dns->is_null()) {
    const auto is_string = [](const boost::json::value& item) { return item.is_string(); };
    if (!dns->is_array() || !std::ranges::all_of(dns->get_array(), is_string)) {
      return std::string{"expected a list of addresses in \"dns\""};
    }
    settings.dns.emplace();
    for (const auto& item : dns->get_array()) settings.dns->emplace_back(item.get_string());
  }
  for (const auto& [key, out] : {std::pair{"bridge", &settings.bridge}, {"bip", &settings.bip}}) {
    const boost::json::value* const value = object->if_contains(key);
    if (value != nullptr && value->is_string()) *out = value->get_string();
  }
  if (const auto* on = object->if_contains("userland-proxy"); on != nullptr && on->is_bool()) {
    settings.userland_proxy = on->get_bool();
  }
  return settings;
}

std::string json_list(const std::vector<std::string>& items) {
  const auto quoted = [](const std::string& item) {
    return boost::json::serialize(boost::json::value(item));
  };
  return '[' + join(items, ", ", quoted) + ']';
}

std::string with_docker_dns(std::string_view bytes, const DockerDns& dns) {
  return with_member(bytes, "dns", dns ? json_list(*dns) : "");
}

std::string with_docker_proxy(std::string_view bytes, std::optional<bool> enabled) {
  return with_member(bytes, "userland-proxy", !enabled ? "" : *enabled ? "true" : "false");
}

DockerDns dns_after_removal(const DockerDns& original, const DockerDns& installed,
                            DockerDns current) {
  if (current == installed) return original;
  if (!current || !installed || installed->empty()) return current;
  std::erase(*current, installed->front());
  return current->empty() ? std::nullopt : current;
}

std::string with_docker_section(const std::string& text, const std::optional<IpAddress>& dns) {
  const std::string eol = !text.contains("\r\n") ? "\n" : "\r\n";
  return (text.empty() ? text : text + eol) + std::string{kSectionMarker} + eol + "[docker]" + eol +
         "enabled = true" + eol + (dns ? "dns_address = \"" + dns->to_string() + '"' + eol : "");
}

std::string without_docker_section(std::string text) {
  const std::size_t begin = text.find(kSectionMarker);
  if (begin == std::string::npos) return text;
  const auto next_line = [&text](std::size_t at) {
    return std::min(text.find('\n', at), text.size() - 1) + 1;
  };
  // The section ends with its last key. Later comments may describe the next section.
  std::size_t end = begin;
  for (std::size_t at = next_line(begin); at < text.size(); at = next_line(at)) {
    const auto line = toml_statement(std::string_view{text}.substr(at, next_line(at) - at));
    if (line.empty()) continue;
    const bool is_header = line.starts_with('[');
    const bool belongs =
        end == begin ? is_header && trim(line, "[] \t\"'") == "docker" : !is_header;
    if (!belongs) break;
    end = next_line(at);
  }
  if (end == begin) return text;
  const bool was_last = end == text.size();
  text.erase(begin, end - begin);
  if (was_last && text.ends_with('\n')) text.resize(text.size() - (text.ends_with("\r\n") ? 2 : 1));
  return text;
}

std::string config_edit_error(const std::string& before, const std::string& after,
                              const std::string& name) {
  const std::string error = config_error(after, name);
  return error.empty() || config_error(before, name).empty() ? error : std::string{};
}

}  // namespace muster::cli
