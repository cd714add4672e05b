#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace muster {

/// The settings of a resolv.conf(5), without comments.
struct ResolvConf {
  /// Addresses, each optionally with its interface: `fe80::1%eth0`. They can repeat. The servers of
  /// lines that glibc ignores, such as indented ones, come last.
  std::vector<std::string> servers;
  std::vector<std::string> search;   // of the last `search` or `domain` line
  std::vector<std::string> options;  // of all lines

  static ResolvConf parse(std::string_view text);
};

/// Returns true if glibc enables the option. It compares only the start of each word, even in a
/// trailing comment.
bool has_resolver_option(std::string_view text, std::string_view option);

}  // namespace muster
