#include "cli/terminal.hpp"

#include <sstream>
#include <unistd.h>

namespace muster::cli {

winsize terminal_size() {
  winsize size{};
  if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0 || size.ws_row == 0 || size.ws_col == 0) {
    return {.ws_row = 24, .ws_col = kPageWidth, .ws_xpixel = 0, .ws_ypixel = 0};
  }
  return size;
}

std::string wrap(std::string line, const std::string& text, std::size_t columns) {
  const std::size_t indent = line.size();
  std::string out;
  std::istringstream words{text};
  for (std::string word; words >> word;) {
    if (line.size() > indent && line.size() + 1 + word.size() > columns) {
      out += line + '\n';
      line.assign(indent, ' ');
    }
    if (line.size() > indent) line += ' ';
    line += word;
  }
  return out + line + '\n';
}

}  // namespace muster::cli
