// SPDX-License-Identifier: GPL-2.0-only
#include "sets.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <cctype>
#include <charconv>
#include <cstdarg>
#include <cstdio>
#include <netdb.h>
#include <optional>
#include <utility>
#include <vector>

#include <libipset/data.h>
#include <libipset/ipset.h>

/// Overrides the C library's function, which libipset calls for every element. The original reads
/// /etc/protocols each time, and minimal systems do not have that file.
extern "C" protoent* getprotobyname(const char* name) {
  static std::array<char, 4> tcp{"tcp"};
  static std::array<char, 4> udp{"udp"};
  static std::array<char*, 1> no_aliases{};
  static std::array<protoent, 2> known{protoent{tcp.data(), no_aliases.data(), IPPROTO_TCP},
                                       protoent{udp.data(), no_aliases.data(), IPPROTO_UDP}};
  const auto found = std::find_if(known.begin(), known.end(), [name](const protoent& one) {
    return std::string_view{one.p_name} == name;
  });
  return found == known.end() ? nullptr : &*found;
}

namespace muster_ipset {
namespace {

/// The default limit of 65,536 elements is too low. This one exceeds what a node can balance.
constexpr const char* kOptions = " maxelem 4194304";

/// These two callbacks replace libipset's default handlers, which print the error and exit.
int on_problem(ipset* /*library*/, void* to, int /*status*/, const char* format, ...) {
  std::array<char, 512> text{};
  va_list list;
  va_start(list, format);
  (void)std::vsnprintf(text.data(), text.size(), format, list);
  va_end(list);
  *static_cast<std::string*>(to) = text.data();
  return -1;
}
int on_report(ipset* library, void* to) {
  struct ipset_session* session = ipset_session(library);
  const bool bad = ipset_session_report_type(session) > IPSET_WARNING;
  std::string& problem = *static_cast<std::string*>(to);
  if (bad && problem.empty()) problem = ipset_session_report_msg(session);
  ipset_session_report_reset(session);
  return bad ? -1 : 0;
}
int print_nothing(struct ipset_session* /*session*/, void* /*to*/, const char* /*format*/, ...) {
  return 0;
}

std::vector<std::string_view> split(std::string_view text, char at) {
  std::vector<std::string_view> parts;
  for (;;) {
    const auto end = text.find(at);
    parts.push_back(text.substr(0, end));
    if (end == std::string_view::npos) return parts;
    text.remove_prefix(end + 1);
  }
}

std::optional<unsigned> parse_unsigned(std::string_view text, unsigned max) {
  unsigned value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error != std::errc{} || end != text.data() + text.size() || value > max) return std::nullopt;
  return value;
}

/// Returns true for an address or a prefix, such as `1.2.3.4` or `1.2.3.0/24`.
bool is_network(std::string_view text, bool v6) {
  const auto slash = text.find('/');
  std::array<unsigned char, 16> bytes{};
  const std::string address{text.substr(0, slash)};
  if (::inet_pton(v6 ? AF_INET6 : AF_INET, address.c_str(), bytes.data()) != 1) return false;
  return slash == std::string_view::npos || parse_unsigned(text.substr(slash + 1), v6 ? 128 : 32);
}
bool is_service(std::string_view text) {
  const bool known = text.starts_with("tcp:") || text.starts_with("udp:");
  return known && parse_unsigned(text.substr(4), 65535);
}
bool is_interface(std::string_view text) {
  constexpr std::size_t kMaxLength = 15;  // IFNAMSIZ - 1
  return !text.empty() && text.size() <= kMaxLength &&
         std::all_of(text.begin(), text.end(), [](char c) {
           return std::isalnum(static_cast<unsigned char>(c)) != 0 || c == '.' || c == '-' ||
                  c == '_' || c == '@';
         });
}

bool is_element(std::string_view kind, std::string_view element, bool v6) {
  const auto parts = split(element, ',');
  if (!is_network(parts[0], v6)) return false;
  if (kind == "addresses") return parts.size() == 1;
  if (parts.size() != 2) return false;
  if (kind == "hairpin") return is_network(parts[1], v6);
  return kind == "bridges" ? is_interface(parts[1]) : is_service(parts[1]);
}

/// A libipset message of the form `Error in line 7: …`. Lines are counted across the whole session.
struct LibraryError {
  std::size_t line = 0;  // 0 if the message has no line number
  std::string reason;
};
LibraryError parse_library_error(const std::string& problem) {
  constexpr std::string_view kStart = "Error in line ";
  const auto colon = problem.find(": ");
  if (!problem.starts_with(kStart) || colon == std::string::npos) return {0, problem};
  const auto line =
      parse_unsigned(std::string_view{problem}.substr(kStart.size(), colon - kStart.size()), ~0U);
  return {line.value_or(0), problem.substr(colon + 2)};
}

/// Caches a set's type while it exists. Otherwise libipset queries the kernel for every element.
class CachedSetType {
 public:
  CachedSetType(ipset* library, std::string_view set) : set_{set} {
    struct ipset_session* session = ipset_session(library);
    ipset_session_data_set(session, IPSET_SETNAME, set_.c_str());
    const ipset_type* type = ipset_type_get(session, IPSET_CMD_ADD);
    if (type != nullptr) {
      ipset_cache_add(set_.c_str(), type, ipset_data_family(ipset_session_data(session)));
    }
    ipset_session_report_reset(session);  // the edit itself reports any error
    ipset_data_reset(ipset_session_data(session));
  }
  CachedSetType(const CachedSetType&) = delete;
  CachedSetType& operator=(const CachedSetType&) = delete;
  /// Drops the entry, because another program may recreate the set with a different type.
  ~CachedSetType() { ipset_cache_del(set_.c_str()); }

 private:
  std::string set_;
};

}  // namespace

std::string prefix(bool v6, bool dry_run) {
  return std::string{v6 ? "muster6" : "muster"} + (dry_run ? "-try" : "");
}

bool is_valid_edit(std::string_view line) {
  const auto words = split(line, ' ');
  if (words.size() != 3 || (words[0] != "add" && words[0] != "del")) return false;
  for (const bool v6 : {false, true}) {
    for (const Kind& kind : kKinds) {
      if (words[1] == prefix(v6) + "-" + kind.name) return is_element(kind.name, words[2], v6);
    }
  }
  return false;
}

Sets::Sets() {
  ipset_load_types();
  library_ = ipset_init();
  if (library_ != nullptr) {
    ipset_custom_printf(library_, on_problem, on_report, print_nothing, &problem_);
  }
}

Sets::~Sets() {
  if (library_ != nullptr) ipset_fini(library_);
}

/// Runs the lines like `ipset restore`, which batches up to 100 elements per message. Errors come
/// from the callbacks, because the return value misses some. With `exist`, adding an existing item
/// or deleting a missing one succeeds; libipset keeps that option, so it is set on every call.
std::string Sets::run(const std::vector<std::string>& lines, bool exist) {
  if (library_ == nullptr) return "cannot initialize libipset";
  problem_.clear();
  (exist ? ipset_envopt_set : ipset_envopt_unset)(ipset_session(library_), IPSET_ENV_EXIST);
  std::string text;
  for (const std::string& line : lines) text += line + "\n";
  FILE* stream = ::fmemopen(text.data(), text.size(), "r");
  if (stream == nullptr) return "out of memory";
  ipset_parse_stream(library_, stream);
  std::fclose(stream);
  const std::size_t before = std::exchange(lines_run_, lines_run_ + lines.size());
  while (!problem_.empty() && problem_.back() == '\n') problem_.pop_back();
  std::replace(problem_.begin(), problem_.end(), '\n', ' ');
  const LibraryError error = parse_library_error(problem_);
  const bool names_line = lines.size() > 1 && error.line > before && error.line <= lines_run_;
  return (names_line ? lines[error.line - before - 1] + ": " : std::string{}) + error.reason;
}

std::string Sets::create(bool v6, bool dry_run) {
  for (const Kind& kind : kKinds) {
    const std::string name = prefix(v6, dry_run) + "-" + kind.name;
    const std::string line =
        "create " + name + " " + kind.type + " family " + (v6 ? "inet6" : "inet") + kOptions;
    std::string problem = run({line});
    if (problem.empty()) {
      created_.push_back(name);
      continue;
    }
    const bool exists = problem.contains("same name");
    if (exists) problem = run({line}, true);
    if (problem.empty()) continue;
    return "ipset " + name + " (" + kind.type + "): " + problem +
           (exists ? "; another program created a set with this name; to remove it, run: ipset "
                     "destroy " +
                         name
                   : "");
  }
  return {};
}

bool Sets::is_new(bool v6) const {
  return static_cast<std::size_t>(std::count_if(
             created_.begin(), created_.end(), [start = prefix(v6) + "-"](const std::string& name) {
               return name.starts_with(start);
             })) == kKinds.size();
}

void Sets::finish_creation(bool keep) {
  for (const std::string& name : created_) {
    if (!keep) run({"destroy " + name});
  }
  created_.clear();
}

std::string Sets::destroy(bool v6, std::string& removed) {
  std::string first;
  for (const Kind& kind : kKinds) {
    const std::string name = prefix(v6) + "-" + kind.name;
    const std::string problem = run({"destroy " + name});
    if (problem.empty()) {
      removed += "ipset " + name + "\n";
    } else if (!problem.contains("does not exist") && first.empty()) {
      first = "ipset " + name + ": " + problem;
    }
  }
  return first;
}

std::string Sets::edit(const std::vector<std::string>& lines) {
  const auto operation = [](const std::string& line) {
    return std::string_view{line}.substr(0, line.rfind(' '));
  };
  for (auto next = lines.begin(); next != lines.end();) {
    const auto first = next;
    next = std::find_if(first, lines.end(), [&](const std::string& line) {
      return operation(line) != operation(*first);
    });
    std::optional<CachedSetType> type;
    if (next - first > 1) type.emplace(library_, split(*first, ' ')[1]);
    const std::string problem = run({first, next}, true);
    if (problem.empty()) continue;
    return next - first == 1 ? *first + ": " + problem : problem;
  }
  return {};
}

}  // namespace muster_ipset
