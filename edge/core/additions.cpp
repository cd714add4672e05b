#include "edge/core/additions.hpp"

#include <functional>
#include <string_view>

#include "base/text.hpp"

namespace muster::edge {
namespace {

constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";
constexpr std::string_view kAlert = "[ALERT]";

void each_line(std::string_view text, const std::function<void(std::string_view)>& visit) {
  while (!text.empty()) {
    const std::string_view line = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(line.size() + 1, text.size()));
    visit(line);
  }
}

std::string lines_of_file(const std::string& name, std::string_view text, bool whole_sections) {
  text = without_bom(text);
  const std::string section = name.substr(0, name.find('.'));
  std::string out = (whole_sections ? "\n# " : "  # ") + name + '\n';
  each_line(text, [&](std::string_view line) {
    if (line.ends_with('\r')) line.remove_suffix(1);
    const std::string_view content = trim(line);
    if (content.empty() || (!whole_sections && content == section)) return;
    if (whole_sections) {
      out.append(line).append("\n");
    } else {
      out.append("  ").append(content).append("\n");
    }
  });
  return out;
}

}  // namespace

Additions additions_of(const AdditionFiles& files) {
  Additions out;
  for (const auto& [name, text] : files) {
    std::string* const to = name == "global.cfg"     ? &out.global
                            : name == "defaults.cfg" ? &out.defaults
                            : name == "http.cfg"     ? &out.http
                            : name == "tcp.cfg"      ? &out.tcp
                                                     : nullptr;
    (to == nullptr ? out.sections : *to) += lines_of_file(name, text, to == nullptr);
  }
  return out;
}

std::string_view without_bom(std::string_view text) noexcept {
  if (text.starts_with(kByteOrderMark)) text.remove_prefix(kByteOrderMark.size());
  return text;
}

std::string first_alert(const std::string& output) {
  std::string found;
  each_line(output, [&found](std::string_view line) {
    const std::size_t at = line.find(" : ");
    if (found.empty() && line.starts_with(kAlert) && at != std::string_view::npos) {
      found = line.substr(at + 3);
    }
  });
  return found.empty() ? std::string{trim(std::string_view{output}.substr(0, output.find('\n')))}
                       : found;
}

}  // namespace muster::edge
