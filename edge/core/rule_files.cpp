#include "edge/core/rule_files.hpp"

#include <algorithm>
#include <span>
#include <vector>

#include "base/text.hpp"
#include "edge/core/label_syntax.hpp"
#include "edge/core/permissions.hpp"

namespace muster::edge {
namespace {

/// Splits a line like line_words(), but keeps quotes and escapes.
std::vector<std::string> quoted_words(std::string_view line) {
  std::vector<std::string> words(1);
  char quote = 0;
  for (std::size_t i = 0; i < line.size() && (quote != 0 || line[i] != '#'); ++i) {
    const char c = line[i];
    if (quote == 0 && (c == ' ' || c == '\t')) {
      words.emplace_back();
      continue;
    }
    words.back() += c;
    if (c == '\\' && quote != '\'' && i + 1 < line.size()) words.back() += line[++i];
    if (c == quote || (quote == 0 && (c == '"' || c == '\''))) quote = quote == 0 ? c : '\0';
  }
  std::erase(words, "");
  return words;
}

/// Returns the rule with a condition that is false for the requests that an earlier rule allowed.
std::string unless_allowed(std::vector<std::string> rule) {
  const std::string allowed = "{ var(txn.muster_allowed) -m found }";
  const auto condition = std::ranges::find_if(
      rule, [](const std::string& word) { return word == "if" || word == "unless"; });
  if (condition == rule.end()) return join(rule, " ") + " unless " + allowed;
  if (*condition == "unless") return join(rule, " ") + " || " + allowed;
  bool in_braces = false;
  for (std::string& word : std::span{condition, rule.end()}) {
    if (word == "{" || word == "}") in_braces = word == "{";
    const bool starts_alternative = word == "if" || word == "||" || ascii_lower(word) == "or";
    if (starts_alternative && !in_braces) word += " !" + allowed;
  }
  return join(rule, " ");
}

/// A test of the client counts too, because the action may be misspelled or a redirect. For the
/// same reason, `unless` counts, except where it only concerns HTTPS or a response header.
bool is_access_rule(std::string_view line) {
  constexpr auto kDenials = std::to_array<std::string_view>(
      {"auth", "block", "deny", "reject", "reqdeny", "reqideny", "silent-drop", "tarpit"});
  const std::vector<std::string> words = line_words(line);
  const bool is_header =
      words.size() > 2 && (words[1].ends_with("header") || words[1].contains("-h"));
  const bool is_harmless = is_one_of(words, "scheme") ||
                           (is_header && is_one_of(words, "http-response")) ||
                           ((is_header || is_one_of(words, "redirect")) &&
                            join(words, " ").ends_with("unless { ssl_fc }"));
  return std::ranges::any_of(words, [&](const std::string& word) {
    const bool is_value = is_header && &word - words.data() == 3;
    return (is_one_of(kDenials, ascii_lower(word)) && !is_value) ||
           (ascii_lower(word) == "unless" && !is_harmless) || word.starts_with("src") ||
           word.starts_with("http_auth") || word.starts_with("ssl_c_");
  });
}

}  // namespace

bool has_access_rules(std::string_view text) {
  if (text.contains('\0')) return true;  // UTF-16, or a damaged file
  return std::ranges::any_of(split(text, "\r\n"), is_access_rule);
}

std::string with_scoped_allow(std::string_view rules) {
  std::string out;
  bool follows_allow = false;
  for (const std::string_view line : split(rules, "\n")) {
    std::vector<std::string> words = quoted_words(line);
    const bool is_rule = words.size() > 1 && words[0] == "http-request";
    if (is_rule && words[1] == "allow") {
      words[1] = "set-var(txn.muster_allowed) bool(1)";
      follows_allow = true;
    }
    if (is_rule && follows_allow) {
      out.append("  ").append(unless_allowed(std::move(words)));
    } else {
      out += line;
    }
    out += '\n';
  }
  return out;
}

// Other paths are not watched: they may be request paths, or files that HAProxy itself writes.
std::set<std::string> referenced_files(std::string_view text) {
  constexpr auto kFileOptions =
      std::to_array<std::string_view>({"-f", "ca-file", "config", "crl-file", "crt", "crt-list",
                                       "errorfile", "file", "lf-file", "lua-load"});
  std::set<std::string> files;
  for (const std::string_view line : split(text, "\r\n")) {
    const std::vector<std::string> words = line_words(line);
    if (words.size() == 3 && words[0] == "errorfile") {
      files.insert(words[2]);
      continue;
    }
    std::string_view previous;
    for (const std::string& word : words) {
      if (is_one_of(kFileOptions, previous)) files.insert(word);
      const auto parts = split(word, "(),[]");  // such as %[src,map_ip(/etc/haproxy/sites.map)]
      for (std::size_t i = 1; i < parts.size(); ++i) {
        if (parts[i - 1].starts_with("map")) files.emplace(parts[i]);
      }
      previous = word;
    }
  }
  return files;
}

}  // namespace muster::edge
