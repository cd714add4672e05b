#pragma once

#include <cstdint>
#include <string>
#include <string_view>

/// Removes secrets from text that muster shows or publishes. Redact text before you shorten it,
/// because a truncated URL no longer shows where its password is. All functions take linear time.
namespace muster {

/// The replacement for a secret.
inline constexpr std::string_view kRedacted = "***";

/// Masks everything between the scheme and the last `@` of one URL, which may be invalid. Text
/// without a colon before the `@` has no password, and is returned unchanged.
std::string mask_url_credentials(std::string_view url);

/// Masks the credentials and the query of each URL in `text`, which may be escaped as in JSON.
/// Hosts and paths remain.
std::string redact_urls(std::string_view text);

/// How much of an unquoted value is secret after a colon, as in `token: VALUE`.
enum class SecretExtent : std::uint8_t {
  word,  // also the word after an authentication scheme such as `Bearer`
  line,  // up to a quote, a comma or the end of the line
};

/// Masks the values in `"password": "…"`, `token=…` and `Authorization: Bearer …`. `text` may be
/// escaped as in JSON. The path of a secret file remains.
std::string redact_named_values(std::string_view text, SecretExtent extent);

/// Redacts the URLs and named values in another program's error message, and keeps its cause.
std::string redact_message(std::string_view message);

}  // namespace muster
