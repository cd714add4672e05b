// The headers that templates add: their values, and the buffer space that they need.

#include <array>
#include <random>
#include <string>
#include <string_view>
#include <vector>

#include <doctest/doctest.h>

#include "base/text.hpp"
#include "edge/core/config_text.hpp"
#include "edge/core/header_space.hpp"
#include "edge/core/sections.hpp"
#include "tests/support/seeds.hpp"
#include "tests/support/skip.hpp"
#include "tests/unit/edge/haproxy.hpp"
#include "tests/unit/edge/samples.hpp"

namespace muster::edge {
namespace {

using namespace edge::testing;

/// A header value in a label, and the text that must arrive.
struct HeaderValue {
  std::string written;
  std::string received;
  bool is_supported = true;
};

HeaderValue random_value(std::mt19937_64& random) {
  constexpr auto kSyntax = std::to_array<std::string_view>(
      {"'", "''", "\"", " ", "  ", "#", "$", "$PATH", "\"$PATH\"", "' if FALSE #", "\" if FALSE #",
       " unless TRUE", "if", "'self'", "[env(PATH)]", ";", ","});
  constexpr auto kUnsupported = std::to_array<std::string_view>(
      {"{", "}", "${PATH}", "\\", "\\'", "%[env(PATH)]", "%{+Q}ci", "%cix", "%H", "% ", "\t", "é"});
  HeaderValue value;
  const auto append = [&value](std::string_view written, std::string_view received) {
    value.written += written;
    value.received += received;
  };
  for (auto parts = 1 + random() % 8; parts > 0; --parts) {
    const auto kind = random() % 32;
    const std::string character(1, static_cast<char>(' ' + random() % 95));
    if (kind == 0) {
      append(kUnsupported.at(random() % kUnsupported.size()), "");
      value.is_supported = false;
    } else if (kind == 1) {
      append("%[ssl_fc]", "0");
    } else if (kind < 4 || character == "%") {
      append("%%", "%");
    } else if (kind < 18 || character.find_first_of("\\{}") == 0) {
      const std::string_view text = kSyntax.at(random() % kSyntax.size());
      append(text, text);
    } else {
      append(character, character);
    }
  }
  if (trim(value.received).empty()) append("x", "x");
  return value;
}

/// Returns the text as one word, in one of the four notations of HAProxy.
std::string random_notation(std::string_view text, std::mt19937_64& random) {
  constexpr std::string_view kHex = "0123456789abcdef";
  const auto notation = random() % 4;
  const std::string quote = notation == 0 ? "'" : notation == 1 ? "\"" : "";
  const std::string_view special = notation == 1 ? "\"\\$" : "\"\\' \t#";
  std::string word = quote;
  for (const char c : text) {
    const auto code = static_cast<unsigned char>(c);
    if (notation == 0) {
      word += c == '\'' ? std::string{R"('"'"')"} : std::string{c};
    } else if (notation == 3) {
      word += {'\\', 'x', kHex[code / 16], kHex[code % 16]};
    } else {
      if (special.contains(c)) word += '\\';
      word += c;
    }
  }
  return word + quote;
}

/// Returns the rules of an app that has the directive between two others.
AppRules rules_around(const std::string& directive) {
  return rules_of("/app", {{"HAPROXY_0_MODE", "http"},
                           {"HAPROXY_0_BACKEND_HTTP_OPTIONS",
                            "http-response set-header X-Before 1\n" + directive +
                                "\nhttp-response set-header X-After 2"}});
}

std::string backend_lines(const AppRules& rules) {
  REQUIRE(rules.ports.size() == 1);
  return section_text(rules.ports.front(), "app").backend;
}

std::string without_lines(std::string_view text, std::string_view part) {
  std::string out;
  for (const std::string_view line : split(text, "\n")) {
    if (!line.contains(part)) out.append(line).append("\n");
  }
  return out;
}

/// Returns a directive that adds the header x-value to the request or the response.
std::string random_directive(const std::string& value, std::mt19937_64& random) {
  const bool is_request = random() % 2 == 0;
  const auto form = random() % 3;
  if (form == 0 && !value.contains('\t')) {  // this form trims tabs
    return (is_request ? "reqadd " : "rspadd ") + random_notation("x-value: " + value, random);
  }
  return std::string{is_request ? "http-request" : "http-response"} +
         (form == 1 ? " set-header x-value " : " add-header x-value ") +
         random_notation(value, random);
}

/// Starts a backend for each entry, which the path /INDEX selects. Their server copies the request
/// header x-value to its response.
void start_backends(Haproxy& haproxy, const std::vector<std::string>& backends) {
  const std::string server = "unix@" + haproxy.path() + "/server\n";
  std::string config = kPreamble + "  mode http\nfrontend web\n  bind unix@" + haproxy.path() +
                       "/web\n  use_backend app%[path,field(2,/)]\nfrontend server\n  bind " +
                       server +
                       "  http-request return status 200 hdr x-value %[req.fhdr(x-value)]" +
                       " if { req.fhdr(x-value) -m found }\n  http-request return status 200\n";
  for (std::size_t i = 0; i < backends.size(); ++i) {
    config.append("backend app").append(std::to_string(i)).append("\n").append(backends[i]);
    config.append("  server s1 ").append(server);
  }
  haproxy.start(config);
}

std::vector<std::string_view> received_values(std::string_view response) {
  constexpr std::string_view kName = "x-value:";
  std::vector<std::string_view> values;
  for (const std::string_view line : split(response, "\n")) {
    if (line.starts_with(kName)) values.push_back(trim(line.substr(kName.size())));
  }
  return values;
}

void check_header_values(std::uint64_t seed) {
  MUSTER_SHOW_SEED(seed);
  std::mt19937_64 random{seed};
  std::vector<std::string> backends{backend_lines(rules_around(""))};
  std::vector<HeaderValue> accepted;
  for (int i = 0; i < 400; ++i) {
    const HeaderValue value = random_value(random);
    const std::string directive = random_directive(value.written, random);
    CAPTURE(directive);
    const AppRules rules = rules_around(directive);
    const std::string lines = backend_lines(rules);
    REQUIRE(rules.problems.size() == (value.is_supported ? 0 : 1));
    REQUIRE((value.is_supported ? without_lines(lines, " x-value ") : lines) == backends.front());
    if (!value.is_supported) continue;
    backends.push_back(lines);
    accepted.push_back(value);
  }
  REQUIRE(accepted.size() > 200);
  Haproxy haproxy;
  start_backends(haproxy, backends);
  const auto get = [&haproxy](std::size_t index) {
    return haproxy.send_request("web",
                                "GET /" + std::to_string(index) + " HTTP/1.1\r\nHost: a\r\n");
  };
  const std::string plain = get(0);
  REQUIRE(plain.contains("x-before: 1\r\nx-after: 2\r\n"));
  for (std::size_t i = 0; i < accepted.size(); ++i) {
    const std::string response = get(i + 1);
    INFO(backends[i + 1], response);
    REQUIRE((received_values(response) == std::vector{trim(accepted[i].received)}));
    REQUIRE(without_lines(response, "x-value:") == plain);
  }
}

TEST_CASE("edge headers: an accepted value passes HAProxy unchanged, and changes nothing else") {
  if (!has_haproxy()) return muster::testing::skip("HAProxy is not installed");
  muster::testing::for_each_seed(2, check_header_values);
}

std::string header_rule(std::size_t value_size, const std::string& direction = "response") {
  return "  http-" + direction + " set-header X-A '" + std::string(value_size, 'a') + "'\n";
}

/// Returns the buffer settings of the main configuration file, as in "bufsize 20480 ".
std::string buffer_settings(const std::string& app_rules, const Additions& additions = {}) {
  MainSettings settings;
  settings.additions = additions;
  const std::string text = main_config_text(settings, {}, {}, header_space_of_config(app_rules));
  std::string out;
  for (const std::string_view line : split(text, "\n")) {
    if (!line.starts_with("  tune.") || line.starts_with("  tune.ssl.")) continue;
    out.append(line.substr(line.find('.') + 1)).append(" ");
  }
  return out;
}

Additions additions_with(std::string Additions::*part, std::string text) {
  Additions additions;
  additions.*part = std::move(text);
  return additions;
}

TEST_CASE("edge headers: small headers leave the buffers alone") {
  CHECK(buffer_settings("") == "");
  CHECK(buffer_settings(header_rule(750) + header_rule(750, "request")) == "");
  CHECK(buffer_settings("  http-request set-header X-Host '%[req.hdr(host)]'\n") == "");
  const std::string sections = "backend a\n" + header_rule(700) + "backend b\n" + header_rule(700);
  CHECK(buffer_settings(header_rule(700), additions_with(&Additions::sections, sections)) == "");
}

TEST_CASE("edge headers: the buffers grow with all headers that one message receives") {
  const std::string first_step = "bufsize 20480 maxrewrite 5120 ";
  CHECK(buffer_settings(header_rule(800)) == first_step);
  CHECK(buffer_settings(header_rule(3900, "request")) == first_step);
  CHECK(buffer_settings(header_rule(400) + header_rule(400)) == first_step);
  for (const auto part : {&Additions::http, &Additions::tcp, &Additions::defaults}) {
    CHECK(buffer_settings(header_rule(400), additions_with(part, header_rule(400))) == first_step);
  }
  CHECK(buffer_settings("", additions_with(&Additions::sections,
                                           "backend a\n" + header_rule(800))) == first_step);
  CHECK(buffer_settings(header_rule(3900) + header_rule(3900)) == "bufsize 24576 maxrewrite 9216 ");
  CHECK(buffer_settings(header_rule(100'000)) == "bufsize 34816 maxrewrite 17408 ");
}

TEST_CASE("edge headers: global.cfg wins, and the clients keep their space") {
  const auto with_global = [](const std::string& line) {
    return buffer_settings(header_rule(2000),
                           additions_with(&Additions::global, "  " + line + '\n'));
  };
  CHECK(with_global("tune.maxrewrite 2048") == "maxrewrite 2048 ");
  CHECK(with_global("tune.bufsize 32768") == "maxrewrite 5120 bufsize 32768 ");
  CHECK(with_global("tune.bufsize 32k") == "maxrewrite 5120 bufsize 32k ");
  CHECK(with_global("tune.bufsize 18432") == "maxrewrite 3072 bufsize 18432 ");
  CHECK(with_global("tune.bufsize 16384") == "bufsize 16384 ");
  CHECK(with_global("# tune.bufsize 16384") == "bufsize 20480 maxrewrite 5120 ");
}

}  // namespace
}  // namespace muster::edge
