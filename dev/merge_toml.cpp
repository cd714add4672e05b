#include "dev/merge_toml.hpp"

#include <algorithm>
#include <sstream>
#include <vector>

#include "base/text.hpp"

namespace muster::dev {
namespace {

struct Section {
  std::string header;  // such as `[dns]`; empty for the keys before the first section
  std::vector<std::string> lines;
};

/// Returns the section header on this line, such as `[dns.soa]`, or an empty string.
std::string header_of(std::string_view line) {
  const std::string text{trim(line.substr(0, line.find('#')))};
  const bool is_header = text.size() > 2 && text.front() == '[' && text.back() == ']' &&
                         text.find_first_of("\"',= \t", 1) == std::string::npos;
  return is_header ? text : std::string{};
}

std::string key_of(std::string_view line) {
  const std::size_t equals = line.find('=');
  return equals == std::string_view::npos ? std::string{}
                                          : std::string{trim(line.substr(0, equals))};
}

std::vector<Section> sections_of(std::string_view toml) {
  std::vector<Section> sections(1);
  std::istringstream in{std::string{toml}};
  for (std::string line; std::getline(in, line);) {
    if (std::string header = header_of(line); !header.empty()) {
      sections.push_back({std::move(header), {}});
    } else {
      sections.back().lines.push_back(std::move(line));
    }
  }
  return sections;
}

}  // namespace

std::string merge_toml(std::string_view base, std::string_view extra) {
  std::vector<Section> sections = sections_of(base);
  for (Section& overlay : sections_of(extra)) {
    const auto existing = std::ranges::find(sections, overlay.header, &Section::header);
    if (existing == sections.end() ||
        overlay.header.starts_with("[[")) {  // array tables are never merged
      sections.push_back(std::move(overlay));
      continue;
    }
    std::erase_if(existing->lines, [&](const std::string& line) {
      const std::string key = key_of(line);
      return !key.empty() && std::ranges::find(overlay.lines, key, key_of) != overlay.lines.end();
    });
    existing->lines.insert(existing->lines.end(), overlay.lines.begin(), overlay.lines.end());
  }
  std::string out;
  for (const Section& section : sections) {
    if (!section.header.empty()) out += section.header + '\n';
    for (const std::string& line : section.lines) out += line + '\n';
  }
  return out;
}

}  // namespace muster::dev
