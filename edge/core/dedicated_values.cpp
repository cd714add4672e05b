#include "edge/core/dedicated_values.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <cstdint>
#include <span>

#include "base/shown_text.hpp"
#include "base/text.hpp"
#include "edge/core/label_syntax.hpp"

namespace muster::edge {
namespace {

// HAProxy hashes the password for each request on a shared thread. This limit keeps that under 10
// ms.
constexpr std::uint32_t kMaxRounds = 20'000;

constexpr std::string_view kCryptCharacters = "./";  // in addition to letters and digits

/// Returns true for printable text that cannot end the quotes in the configuration or the header.
bool is_realm(std::string_view text) {
  if (text.empty()) return false;
  while (!text.empty()) {
    const ShownCharacter character = shown_character(text);
    if (!character.plain || character.code == 0xFFFD) return false;
    if (text.front() == '\'' || text.front() == '"' || text.front() == '\\') return false;
    text.remove_prefix(character.octets);
  }
  return true;
}

/// Accepts the hashes that marathon-lb's HAProxy supported: DES, MD5, SHA-256 and SHA-512.
bool is_password_hash(std::string_view text) {
  if (!text.starts_with('$')) return text.size() == 13 && consists_of(text, kCryptCharacters);
  auto parts = split(text, "$");
  const std::size_t dollars = static_cast<std::size_t>(std::ranges::count(text, '$'));
  if (dollars != parts.size() || parts.size() < 3) return false;
  const std::string_view kind = parts.front();
  const std::size_t length = kind == "1" ? 22U : kind == "5" ? 43U : kind == "6" ? 86U : 0U;
  constexpr std::string_view kRounds = "rounds=";
  if (parts.size() == 4 && kind != "1" && parts[1].starts_with(kRounds)) {
    const auto rounds = parse_label_number<std::uint32_t>(parts[1].substr(kRounds.size()));
    if (!rounds || *rounds > kMaxRounds) return false;
    parts.erase(parts.begin() + 1);
  }
  return parts.size() == 3 && consists_of(parts[1], kCryptCharacters) && parts[1].size() <= 16 &&
         parts[2].size() == length && consists_of(parts[2], kCryptCharacters);
}

/// Parses a prefix length (`8`) or a netmask (`255.0.0.0`).
std::optional<std::size_t> read_length(std::string_view text, std::size_t address_bits) {
  if (const auto length = parse_label_number<std::size_t>(text)) {
    return *length <= address_bits ? length : std::nullopt;
  }
  const auto mask = IpAddress::parse(text);
  if (!mask || !mask->is_v4() || address_bits != 32) return std::nullopt;
  std::uint32_t bits = 0;
  for (const std::uint8_t octet : mask->octets()) bits = bits << 8U | octet;
  const int length = std::countl_one(bits);
  if (std::popcount(bits) != length) return std::nullopt;
  return static_cast<std::size_t>(length);
}

/// Parses a network and clears its host bits: `10.0.0.7/8` means `10.0.0.0/8`.
std::optional<Prefix> read_network(std::string_view word) {
  const std::size_t slash = word.find('/');
  const auto address = IpAddress::parse(word.substr(0, slash));
  if (!address) return std::nullopt;
  if (slash == std::string_view::npos) return Prefix::whole(*address);
  const auto length = read_length(word.substr(slash + 1), address->octets().size() * 8);
  if (!length) return std::nullopt;
  const auto cut = [&length](auto octets) {
    for (std::size_t bit = *length; bit < octets.size() * 8; ++bit) {
      octets[bit / 8] = static_cast<std::uint8_t>(octets[bit / 8] & ~(0x80U >> (bit % 8)));
    }
    return IpAddress{octets};
  };
  return Prefix{address->is_v4() ? cut(address->v4()) : cut(address->v6()),
                static_cast<std::uint8_t>(*length)};
}

constexpr auto kAlgorithms =
    std::to_array<std::string_view>({"roundrobin", "leastconn", "static-rr", "first", "source",
                                     "random", "rdp-cookie", "uri", "url_param", "hdr"});

bool is_count(std::string_view text) {
  return parse_label_number<std::uint16_t>(text).value_or(0) > 0;
}

/// Validates the parameter in parentheses after an algorithm.
bool is_algorithm_parameter(std::string_view algorithm, std::string_view text) {
  if (algorithm == "random") return parse_label_number<std::uint8_t>(text).value_or(0) > 0;
  return (algorithm == "hdr" || algorithm == "rdp-cookie") && consists_of(text, "-_");
}

bool are_algorithm_arguments(std::string_view algorithm, std::span<const std::string_view> words) {
  if (algorithm == "url_param") {
    return !words.empty() && consists_of(words[0], "-_.") &&
           (words.size() == 1 || (words.size() == 2 && words[1] == "check_post"));
  }
  if (algorithm == "hdr" && words.size() == 1) return words[0] == "use_domain_only";
  if (algorithm != "uri") return words.empty();
  for (std::size_t i = 0; i < words.size(); ++i) {
    if (words[i] == "whole" || words[i] == "path-only") continue;
    if (words[i] != "len" && words[i] != "depth") return false;
    if (++i == words.size() || !is_count(words[i])) return false;
  }
  return true;
}

/// A supported `bind` option and its number of arguments.
struct BindOption {
  std::string_view name;
  std::size_t arguments = 0;
};
constexpr std::array kBindOptions = std::to_array<BindOption>({{"accept-proxy"},
                                                               {"alpn", 1},
                                                               {"backlog", 1},
                                                               {"ciphers", 1},
                                                               {"ciphersuites", 1},
                                                               {"defer-accept"},
                                                               {"force-tlsv12"},
                                                               {"force-tlsv13"},
                                                               {"maxconn", 1},
                                                               {"no-sslv3"},
                                                               {"no-tls-tickets"},
                                                               {"no-tlsv10"},
                                                               {"no-tlsv11"},
                                                               {"no-tlsv12"},
                                                               {"no-tlsv13"},
                                                               {"prefer-client-ciphers"},
                                                               {"ssl-max-ver", 1},
                                                               {"ssl-min-ver", 1},
                                                               {"strict-sni"},
                                                               {"tfo"},
                                                               {"v4v6"},
                                                               {"v6only"}});

bool is_bind_argument(std::string_view option, std::string_view argument) {
  if (option == "backlog" || option == "maxconn") {
    return is_count(argument);
  }
  if (option == "ssl-min-ver" || option == "ssl-max-ver") {
    return argument == "TLSv1.0" || argument == "TLSv1.1" || argument == "TLSv1.2" ||
           argument == "TLSv1.3";
  }
  return consists_of(argument, option == "alpn" ? "/.,-" : "-_:+!@=");
}

}  // namespace

std::optional<BasicAuth> read_auth(std::string_view value) {
  if (std::ranges::count(value, ':') != 2) return std::nullopt;
  const std::size_t first = value.find(':');
  const std::size_t second = value.find(':', first + 1);
  BasicAuth out{std::string{trim(value.substr(0, first))},
                std::string{value.substr(first + 1, second - first - 1)},
                std::string{value.substr(second + 1)}};
  if (!is_realm(out.realm) || !consists_of(out.user, "-_.@+") || !is_password_hash(out.password)) {
    return std::nullopt;
  }
  return out;
}

std::optional<std::vector<Prefix>> read_networks(std::string_view value) {
  std::vector<Prefix> out;
  for (const std::string_view word : split(value, " \t\r\n,")) {
    const auto network = read_network(word);
    if (!network) return std::nullopt;
    out.push_back(*network);
  }
  if (out.empty()) return std::nullopt;
  return out;
}

std::optional<std::string> read_balance(std::string_view value) {
  const auto words = split(value);
  if (words.empty()) return std::nullopt;
  const std::size_t bracket = words.front().find('(');
  const std::string name = ascii_lower(words.front().substr(0, bracket));
  if (std::ranges::find(kAlgorithms, name) == kAlgorithms.end()) return std::nullopt;
  std::string out = name;
  if (bracket != std::string_view::npos) {
    std::string_view inner = words.front().substr(bracket + 1);
    if (!inner.ends_with(')')) return std::nullopt;
    inner.remove_suffix(1);
    if (!is_algorithm_parameter(name, inner)) return std::nullopt;
    out += '(' + std::string{inner} + ')';
  } else if (name == "hdr") {
    return std::nullopt;
  }
  if (!are_algorithm_arguments(name, std::span{words}.subspan(1))) return std::nullopt;
  for (const std::string_view word : std::span{words}.subspan(1)) out += ' ' + std::string{word};
  return out;
}

std::optional<std::string> read_certificate(std::string_view value) {
  const std::string_view name = value.substr(value.rfind('/') + 1);
  if (!consists_of(name, "-_.") || name.starts_with('.')) return std::nullopt;
  return std::string{name};
}

bool read_bind_options(std::string_view value, DedicatedSection& dedicated) {
  const auto words = split(value);
  for (std::size_t i = 0; i < words.size(); ++i) {
    if (words[i] == "ssl") continue;  // implied by the certificate
    if (words[i] == "crt" && i + 1 < words.size()) {
      const auto certificate = read_certificate(words[++i]);
      if (!certificate || !dedicated.certificate.empty()) return false;
      dedicated.certificate = *certificate;
      continue;
    }
    const auto known = std::ranges::find(kBindOptions, words[i], &BindOption::name);
    if (known == kBindOptions.end() || i + known->arguments >= words.size()) return false;
    std::string option{words[i]};
    if (known->arguments == 1) {
      if (!is_bind_argument(known->name, words[++i])) return false;
      option += ' ' + std::string{words[i]};
    }
    dedicated.bind_options.push_back(std::move(option));
  }
  return true;
}

bool is_duration(std::string_view text) noexcept {
  const std::size_t digits = std::min(text.find_first_not_of("0123456789"), text.size());
  const std::string_view unit = text.substr(digits);
  return digits > 0 && digits < 10 &&
         (unit.empty() || unit == "us" || unit == "ms" || unit == "s" || unit == "m" ||
          unit == "h" || unit == "d");
}

}  // namespace muster::edge
