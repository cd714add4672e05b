#include "base/redact.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <optional>
#include <vector>

#include "base/text.hpp"

namespace muster {
namespace {

constexpr std::size_t kNone = std::string_view::npos;
/// The characters that end a URL in prose, markup or JSON.
constexpr std::string_view kUrlEnd = " \t\r\n\"<>";
/// Without `#`, which more often belongs to a password than it follows a host.
constexpr std::string_view kAuthorityEnd = "/?\\ \t\r\n\"<>";

struct TextRange {
  std::size_t begin;
  std::size_t end;
};

std::size_t find_or_end(std::string_view text, std::string_view characters, std::size_t from) {
  return std::min(text.find_first_of(characters, from), text.size());
}

std::size_t skip_all(std::string_view text, std::string_view characters, std::size_t from) {
  return std::min(text.find_first_not_of(characters, from), text.size());
}

/// Returns the position of the first of `stops`, or of the backslashes before one of `escapes`.
std::size_t find_end_of_value(std::string_view text, std::string_view stops, std::size_t from,
                              std::string_view escapes = "\"") {
  while (from < text.size() && !stops.contains(text[from])) {
    const std::size_t escaped = skip_all(text, "\\", from);
    if (escaped > from && escaped < text.size() && escapes.contains(text[escaped])) break;
    from = std::max(escaped, from + 1);
  }
  return from;
}

/// Returns the position after `://` or `:\/\/` if `at` is the start of one.
std::optional<std::size_t> authority_start(std::string_view text, std::size_t at) {
  if (text[at++] != ':') return std::nullopt;
  for (int slash = 0; slash < 2; ++slash) {
    at = skip_all(text, "\\", at);
    if (at == text.size() || text[at++] != '/') return std::nullopt;
  }
  return at;
}

/// Returns true for `user:pass`, and false for `host`, `host:80` and `[::1]`.
bool is_start_of_credentials(std::string_view authority) {
  const std::size_t colon = authority.find(':');
  if (colon == kNone || authority.starts_with('[')) return false;
  constexpr std::size_t kMaxPortDigits = 5;
  const std::string_view rest = authority.substr(colon + 1);
  const std::size_t digits = skip_all(rest, "0123456789", 0);
  // A sentence or a list of hosts can continue after a port.
  const bool is_followed_by_text =
      digits < rest.size() && !std::string_view{"',)"}.contains(rest[digits]);
  return digits == 0 || digits > kMaxPortDigits || is_followed_by_text;
}

/// Returns the position of the `@` that ends the credentials of the authority at `start`. People
/// forget to encode characters such as `/` and `?` in a password, which is a cause of failures.
std::optional<std::size_t> find_end_of_credentials(std::string_view text, std::size_t start) {
  const auto authority_at = [text](std::size_t from) {
    return text.substr(from, find_or_end(text, kAuthorityEnd, from) - from);
  };
  // Credentials can contain a backslash, as in `DOMAIN\user:password`.
  const std::size_t end = find_or_end(text, "/? \t\r\n\"<>", start);
  if (const std::size_t at = text.substr(start, end - start).rfind('@'); at != kNone) {
    return start + at;
  }
  if (!is_start_of_credentials(authority_at(start))) return std::nullopt;
  for (std::size_t at = start; at < text.size(); ++at) {
    if (kWhitespace.contains(text[at]) || authority_start(text, at)) break;
    if (text[at] == '@') return at + authority_at(at).rfind('@');
  }
  return std::nullopt;
}

/// Returns the end of the query at `start`, without the punctuation of the surrounding sentence.
std::size_t find_end_of_query(std::string_view text, std::size_t start) {
  std::size_t end = start;
  // A query can contain a single quote, so only one before a separator closes a quoted URL.
  while ((end = find_end_of_value(text, " \t\r\n\"<>'", end, "nrt\"")) + 1 < text.size() &&
         text[end] == '\'' && !std::string_view{",:;)]}"}.contains(text[end + 1])) {
    ++end;
  }
  while (end > start && std::string_view{"'`)],.:;"}.contains(text[end - 1])) --end;
  return end;
}

bool is_host_character(char c) {
  const char lower = ascii_lower(c);
  return (lower >= 'a' && lower <= 'z') || (c >= '0' && c <= '9') || c == '_' || c == '-' ||
         c == '.';
}

/// Returns the word at the end of `text`.
std::string_view last_word(std::string_view text) {
  std::size_t start = text.size();
  while (start > 0 && is_host_character(text[start - 1])) --start;
  return text.substr(start);
}

/// Returns true if the space at `at` separates a long option from its argument.
bool precedes_argument(std::string_view text, std::size_t at) {
  if (!last_word(text.substr(0, at)).starts_with("--")) return false;
  const std::string_view rest = text.substr(skip_all(text, " ", at));
  return !rest.starts_with("--") && !rest.starts_with('=') && !rest.starts_with(':');
}

/// Returns true if a word like "password" precedes the `=`, `:` or space at `separator`.
bool follows_secret_name(std::string_view text, std::size_t separator, SecretExtent extent) {
  if (text[separator] == ' ' && !precedes_argument(text, separator)) return false;
  constexpr auto kNames = std::to_array<std::string_view>(
      {"password", "passwd", "passphrase", "secret", "token", "authorization", "auth", "apikey",
       "api_key", "api-key", "access_key", "secret_key", "credential", "credentials"});
  std::string_view before = text.substr(0, separator);
  before = before.substr(0, before.find_last_not_of(" \"'\\") + 1);
  const bool is_secret_name = std::ranges::any_of(kNames, [before](std::string_view name) {
    return before.size() >= name.size() &&
           equals_ignoring_case(before.substr(before.size() - name.size()), name);
  });
  if (!is_secret_name || text[separator] != ':' || extent == SecretExtent::line)
    return is_secret_name;
  if (skip_all(text, " \t\"'\\", separator + 1) > separator + 1) return true;
  // The word is part of an address in `https://auth:8443/x` and in the image `example/auth:1.2`.
  before.remove_suffix(last_word(before).size());
  return !before.ends_with('/') && !before.ends_with('@');
}

/// `quote` is the position of the opening quote. Each level of JSON escaping doubles the
/// backslashes before a quote and adds one, so the closing quote has as many as the opening one.
TextRange find_quoted_value(std::string_view text, std::size_t quote, std::size_t backslashes) {
  const std::size_t escaped_backslash = 2 * (backslashes + 1);
  for (std::size_t at = quote + 1; at < text.size();) {
    const std::size_t next = skip_all(text, "\\", at);
    const std::size_t count = next - at;
    if (next < text.size() && text[next] == text[quote] &&
        count % escaped_backslash <= backslashes) {
      return {quote + 1, next - count % escaped_backslash};
    }
    at = next + 1;
  }
  return {quote + 1, text.size()};
}

/// Adds the value after `separator`, and returns the position where the next name may start. That
/// can be inside the value, whose end is a guess.
std::size_t add_named_value(std::string_view text, std::size_t separator, SecretExtent extent,
                            std::vector<TextRange>& secrets) {
  const std::size_t start = skip_all(text, " \t", separator + 1);
  const std::size_t quote = skip_all(text, "\\", start);
  if (quote < text.size() && (text[quote] == '"' || text[quote] == '\'')) {
    return secrets.emplace_back(find_quoted_value(text, quote, quote - start)).begin;
  }
  // An escaped line break or tab does not end the value, because a password can contain `\t`.
  std::string_view stops = " \t\r\n\"'";
  if (text[separator] == '=') stops = " \t\r\n&\"',;";
  if (text[separator] == ':') stops = extent == SecretExtent::line ? "\r\n\"'," : " \t\r\n\"',";
  const std::size_t end = find_end_of_value(text, stops, start);
  constexpr auto kSchemes =
      std::to_array<std::string_view>({"basic", "bearer", "negotiate", "token"});
  const bool is_scheme = std::ranges::any_of(kSchemes, [&](std::string_view scheme) {
    return equals_ignoring_case(text.substr(start, end - start), scheme);
  });
  secrets.push_back(
      {start, is_scheme ? find_end_of_value(text, stops, skip_all(text, " ", end)) : end});
  return std::max(start, end - 1);
}

void add_named_values(std::string_view text, SecretExtent extent, std::vector<TextRange>& secrets) {
  for (std::size_t at = 0; (at = text.find_first_of("=: ", at)) != kNone;) {
    at =
        follows_secret_name(text, at, extent) ? add_named_value(text, at, extent, secrets) : at + 1;
  }
}

void add_url_secrets(std::string_view text, std::vector<TextRange>& secrets) {
  bool is_in_url = false;
  for (std::size_t at = 0; at < text.size();) {
    std::size_t next = at + 1;
    if (const auto authority = authority_start(text, at)) {
      is_in_url = true;
      next = find_end_of_credentials(text, *authority).value_or(*authority);
      secrets.push_back({*authority, next});
    } else if (is_in_url && text[at] == '?') {
      next = find_end_of_query(text, at + 1);
      secrets.push_back({at + 1, next});
    } else if (kUrlEnd.contains(text[at])) {
      is_in_url = false;
    }
    at = next;
  }
}

}  // namespace

std::string mask_url_credentials(std::string_view url) {
  const std::size_t at = url.rfind('@');
  const std::size_t colon = url.find(':');
  if (at == kNone || colon > at) return std::string{url};
  const std::size_t start = authority_start(url, colon).value_or(0);
  return std::string{url.substr(0, start)}.append(kRedacted).append(url.substr(at));
}

// All rules read the original text, so that none can mask the name or scheme that another needs.
std::string redact_message(std::string_view message, SecretExtent extent) {
  std::vector<TextRange> secrets;
  add_url_secrets(message, secrets);
  add_named_values(message, extent, secrets);
  std::erase_if(secrets, [](TextRange range) { return range.end <= range.begin; });
  std::ranges::sort(secrets, {}, &TextRange::begin);
  std::string out;
  std::size_t copied = 0;
  for (const auto [begin, end] : secrets) {
    if (begin > copied) out.append(message.substr(copied, begin - copied)).append(kRedacted);
    copied = std::max(copied, end);
  }
  return out.append(message.substr(copied));
}

}  // namespace muster
