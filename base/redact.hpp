#pragma once

#include <cstdint>
#include <string>
#include <string_view>

/// Removes secrets from text that muster shows or publishes. Redact text before you shorten it,
/// because a truncated URL no longer shows where its password is.
namespace muster {

/// The replacement for a secret.
inline constexpr std::string_view kRedacted = "***";

/// Masks everything between the scheme and the last `@` of one URL, which may be invalid. Text
/// without a colon before the `@` has no password, and is returned unchanged.
std::string mask_url_credentials(std::string_view url);

/// How much of an unquoted value is secret after a colon, as in `token: VALUE`.
enum class SecretExtent : std::uint8_t {
  word,  // also the word after an authentication scheme such as `Bearer`
  line,  // up to a quote, a comma or the end of the line, even in `https://auth:8443/x`
};

/// Masks the credentials and the query of each URL, and the values in `"password": "…"`, `token=…`,
/// `--password …` and `Authorization: Bearer …`. `message` may be escaped as in JSON. Hosts and
/// paths remain, and so does the value of a key like `password_file`.
std::string redact_message(std::string_view message, SecretExtent extent = SecretExtent::word);

}  // namespace muster
