#include "cli/setup/config_reference.hpp"

#include "cli/terminal.hpp"
#include "config/config.hpp"

namespace muster::cli {
namespace {

/// Removes backticks, and replaces each link with its text.
std::string without_markdown(std::string text) {
  for (std::size_t end = text.find("]("); end != std::string::npos; end = text.find("](", end)) {
    const std::size_t start = text.rfind('[', end);
    const std::size_t close = text.find(')', end);
    if (start == std::string::npos || close == std::string::npos) break;
    text.erase(end, close - end + 1).erase(start, 1);
  }
  std::erase(text, '`');
  return text;
}

}  // namespace

std::string plain_config_reference() {
  std::string out;
  for (const config::OptionHelp& option : config::config_options()) {
    out += (out.empty() ? "" : "\n") + option.path + (option.live ? " (reloadable)\n" : "\n");
    out += wrap("    ", without_markdown(option.meaning));
    out += wrap("    Default: ", without_markdown(option.fallback));
  }
  return out;
}

}  // namespace muster::cli
