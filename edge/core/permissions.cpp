#include "edge/core/permissions.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "base/file_text.hpp"
#include "base/text.hpp"
#include "edge/core/additions.hpp"

namespace muster::edge {
namespace {

constexpr std::string_view kSpace = " \t\r\v\f";  // the characters of isspace(), which HAProxy uses
constexpr auto kRootOnlyDirectives =
    std::to_array<std::string_view>({"chroot", "gid", "group", "uid", "user"});

/// Decodes and consumes the escape sequence that follows a backslash.
char read_escaped(std::string_view& text) {
  constexpr std::string_view kEscapes = "nrt \\#\"'";
  constexpr std::string_view kCharacters = "\n\r\t \\#\"'";
  if (text.size() > 2 && text.front() == 'x') {
    if (const auto byte = parse_number<unsigned char>(text.substr(1, 2), 16)) {
      text.remove_prefix(3);
      return static_cast<char>(*byte);
    }
  }
  const std::size_t known = text.empty() ? std::string_view::npos : kEscapes.find(text.front());
  if (known == std::string_view::npos) return '\\';
  text.remove_prefix(1);
  return kCharacters[known];
}

/// Returns the path in `unix@/run/x.sock` or `/run/x.sock`, or an empty string.
std::string_view path_in(std::string_view word) {
  constexpr std::string_view kUnix = "unix@";
  if (word.starts_with(kUnix)) word.remove_prefix(kUnix.size());
  return word.starts_with('/') ? word : std::string_view{};
}

/// Returns the file or socket that the directive creates, or an empty string.
std::string_view created_path(const std::vector<std::string>& words) {
  if (words.size() > 1 && words[0] == "pidfile") return path_in(words[1]);
  if (words.size() > 2 && words[0] == "stats" && words[1] == "socket") return path_in(words[2]);
  return {};
}

/// Returns the first path that HAProxy cannot read, including paths inside a word such as
/// `%[src,map_ip(/etc/muster/x.map)]`.
std::string unreadable_path(const std::vector<std::string>& words,
                            const HaproxyPermissions& permissions) {
  for (const std::string& word : words) {
    for (const std::string_view part : split(word, "(),=@[]")) {
      if (part.starts_with('/') && !permissions.can_read(std::string{part}))
        return std::string{part};
    }
  }
  return {};
}

std::string file_access_error(const std::vector<std::string>& words,
                              const HaproxyPermissions& permissions) {
  if (const std::string made{created_path(words)}; !made.empty() && !permissions.can_create(made)) {
    return "HAProxy would fail to start because it has no permission to create " + made +
           "; remove that line, or use a path in /run/muster-edge";
  }
  const std::string path = unreadable_path(words, permissions);
  if (path.empty()) return {};
  return "HAProxy would fail to start because it has no permission to read " + path +
         "; move the file to a world-readable location, such as /etc/haproxy";
}

}  // namespace

std::vector<std::string> line_words(std::string_view line) {
  std::vector<std::string> words;
  bool inside = false;
  char quote = 0;
  while (!line.empty()) {
    const char c = line.front();
    line.remove_prefix(1);
    if (quote == 0 && c == '#') break;
    if (quote == 0 && kSpace.contains(c)) {
      inside = false;
      continue;
    }
    if (!std::exchange(inside, true)) words.emplace_back();
    if (c == quote) {
      quote = 0;
    } else if (quote == 0 && (c == '"' || c == '\'')) {
      quote = c;
    } else {
      words.back() += c == '\\' && quote != '\'' ? read_escaped(line) : c;
    }
  }
  return words;
}

std::string find_permission_error(std::string_view text, const HaproxyPermissions& permissions) {
  std::string root_directives;
  std::string file_error;
  bool in_userlist = false;  // there, `user` and `group` define accounts
  for (const std::string_view line : split(without_byte_order_mark(text), "\n")) {
    const std::vector<std::string> words = line_words(line);
    if (words.empty()) continue;
    const std::string first = ascii_lower(words.front());
    if (std::ranges::find(kRootOnlyDirectives, first) == kRootOnlyDirectives.end()) {
      in_userlist = first == "userlist";
    } else if (!in_userlist && !permissions.can_change_user) {
      root_directives += (root_directives.empty() ? "`" : ", `") + first + '`';
    }
    if (file_error.empty()) file_error = file_access_error(words, permissions);
  }
  if (root_directives.empty()) return file_error;
  return "HAProxy would fail to start because it does not run as root; remove " + root_directives;
}

}  // namespace muster::edge
