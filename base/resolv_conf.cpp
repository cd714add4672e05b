#include "base/resolv_conf.hpp"

#include <algorithm>
#include <cstdint>
#include <optional>

#include "base/endpoint.hpp"
#include "base/file_text.hpp"
#include "base/text.hpp"

namespace muster {
namespace {

std::optional<std::uint32_t> parse_c_number(std::string_view text) {
  if (text.starts_with("0x") || text.starts_with("0X")) {
    return parse_number<std::uint32_t>(text.substr(2), 16);
  }
  return parse_number<std::uint32_t>(text, text.starts_with('0') ? 8 : 10);
}

/// Parses the forms of inet_aton(3), such as 192.168.001.001. The last number fills the remaining
/// bytes.
std::optional<IpAddress> parse_legacy_ipv4(std::string_view text) {
  IpAddress::V4 bytes{};
  for (std::size_t first = 0; first < bytes.size(); ++first) {
    const std::size_t dot = text.find('.');
    const bool is_last = dot == std::string_view::npos;
    auto number = parse_c_number(text.substr(0, dot));
    if (!number) return std::nullopt;
    for (std::size_t i = is_last ? bytes.size() : first + 1; i > first; --i, *number >>= 8) {
      bytes[i - 1] = static_cast<std::uint8_t>(*number);
    }
    if (*number != 0) return std::nullopt;
    if (is_last) return IpAddress{bytes};
    text.remove_prefix(dot + 1);
  }
  return std::nullopt;
}

/// Returns the words of a line as glibc reads them: the keyword must start the line, and a carriage
/// return or a comment character belongs to its word.
std::vector<std::string_view> strict_words(std::string_view line) {
  if (line.starts_with(' ') || line.starts_with('\t')) return {};
  return split(line, " \t");
}

std::vector<std::string_view> tolerant_words(std::string_view line) {
  line = without_byte_order_mark(line);
  return split(line.substr(0, line.find_first_of("#;")));
}

void add_server(const std::vector<std::string_view>& words, std::vector<std::string>& servers) {
  if (words.size() < 2 || words[0] != "nameserver") return;
  if (const auto legacy = parse_legacy_ipv4(words[1])) {
    servers.push_back(legacy->to_string());
  } else if (IpAddress::parse(words[1].substr(0, words[1].find('%')))) {
    servers.emplace_back(words[1]);
  }
}

}  // namespace

ResolvConf ResolvConf::parse(std::string_view text) {
  ResolvConf settings;
  const std::vector<std::string_view> lines = split(text, "\n");
  for (const std::string_view line : lines) add_server(strict_words(line), settings.servers);
  for (const std::string_view line : lines) {
    const auto words = tolerant_words(line);
    if (words.size() < 2) continue;
    add_server(words, settings.servers);
    if (words[0] == "options") {
      settings.options.insert(settings.options.end(), words.begin() + 1, words.end());
    } else if (words[0] == "search" || words[0] == "domain") {
      settings.search.assign(words.begin() + 1, words.end());
    }
  }
  return settings;
}

bool has_resolver_option(std::string_view text, std::string_view option) {
  const auto is_option = [option](std::string_view word) { return word.starts_with(option); };
  return std::ranges::any_of(split(text, "\n"), [&](std::string_view line) {
    const auto words = strict_words(line);
    return !words.empty() && words.front() == "options" && std::ranges::any_of(words, is_option);
  });
}

}  // namespace muster
