#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/assert.hpp"
#include "edge/core/label_syntax.hpp"
#include "edge/core/lookup.hpp"
#include "edge/core/sections.hpp"

using namespace muster;
using namespace muster::edge;

namespace {

/// Returns true if every quote in `line` is closed.
bool has_balanced_quotes(std::string_view line) {
  char quote = 0;
  for (std::size_t i = 0; i < line.size(); ++i) {
    const char c = line[i];
    if (c == '\\' && quote == 0) {
      ++i;
    } else if (c == quote) {
      quote = 0;
    } else if (quote == 0 && (c == '\'' || c == '"')) {
      quote = c;
    }
  }
  return quote == 0;
}

/// Checks that each line starts with one of `keywords`, so that a label cannot inject a directive.
void check_lines(std::string_view text, std::string_view keywords) {
  MUSTER_ASSERT(text.empty() || text.ends_with('\n'));
  for (const std::string_view line : split(text, "\n")) {
    const std::string_view first = split(line).front();
    MUSTER_ASSERT(std::ranges::count(split(keywords), first) == 1);
    MUSTER_ASSERT(has_balanced_quotes(line));
    MUSTER_ASSERT(std::ranges::none_of(line, [](char c) { return c >= '\0' && c < ' '; }));
  }
}

/// Checks that HAProxy parses `text` as one word, both in files and on its sockets.
void check_word(std::string_view text) {
  MUSTER_ASSERT(!text.empty() && text.find_first_of(" \t\r\n;\\'\"") == std::string_view::npos);
}

}  // namespace

// Each input line is a label, NAME=VALUE, in which `\n` encodes a newline. An empty line starts
// another app.
// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer requires this name.
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  std::string_view rest{reinterpret_cast<const char*>(data), size};
  const Port port = *Port::from(10000);
  Routes routes;
  Labels labels;
  for (int app = 0; !rest.empty();) {
    const std::size_t end = std::min(rest.find('\n'), rest.size());
    const std::string_view line = rest.substr(0, end);
    rest.remove_prefix(std::min(end + 1, rest.size()));
    if (!line.empty()) {
      const std::size_t equals = std::min(line.find('='), line.size());
      std::string value{line.substr(std::min(equals + 1, line.size()))};
      for (auto at = value.find("\\n"); at != std::string::npos; at = value.find("\\n", at)) {
        value.replace(at, 2, "\n");
      }
      keep_edge_label(line.substr(0, equals), value, labels);
      if (!rest.empty()) continue;
    }
    const AppRules rules =
        read_rules("/app" + std::to_string(++app), labels, {port, port}, {}, {{"*"}});
    labels.clear();
    routes.set(rules);
    for (const PortRules& found : rules.ports) {
      const SectionText text = section_text(found, "app");
      check_lines(text.userlist, "userlist user");
      check_lines(text.frontend, "acl http-request");
      check_lines(dedicated_bind_lines(found, {IpAddress{IpAddress::V4{}}}, "/certs"),
                  "bind timeout");
      check_lines(text.backend,
                  "acl balance compression default-server http-request http-response option "
                  "tcp-request timeout");
    }
  }
  for (const auto& [key, zone] : routes.zones()) {
    check_word(key);
    check_word(zone);
  }
  for (const auto& [key, route] : routes.paths()) {
    check_word(key);
    check_word(route_text(route, "app", route.guard ? "guard" : "", "canary"));
  }
  return 0;
}
