#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace muster {

/// The display properties of one character.
struct ShownCharacter {
  char32_t code;       // U+FFFD for invalid UTF-8
  std::size_t octets;  // the encoded length, at least 1
  /// True if the character is safe to print. Control characters, line separators, bidirectional
  /// marks and invisible characters are not.
  bool plain;
  unsigned columns;  // the width in a terminal: 0, 1 or 2
};

/// Decodes the first character of the non-empty `text`.
ShownCharacter shown_character(std::string_view text) noexcept;

/// Replaces each byte of an unsafe character with '?', so that a task name can neither control the
/// user's terminal nor imitate another name.
std::string printable(std::string_view text);

}  // namespace muster
