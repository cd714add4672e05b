#pragma once

#include <string>
#include <string_view>

#include <boost/json/value.hpp>

#include "api/json.hpp"
#include "base/result.hpp"
#include "base/time.hpp"
#include "cli/commands.hpp"

namespace muster::cli {

/// Why there is no answer.
struct AskError {
  std::string line;       // for people
  unsigned status = 0;    // of HTTP; 0: none came
  std::string said = {};  // by the daemon, in its own words
};

inline constexpr unsigned kHttpNotFound = 404;

/// A daemon with 100,000 tasks answers in well under a second.
inline constexpr Duration kAnswerLimit{10'000};
/// The JSON that the daemon has at `path`.
Result<boost::json::value, AskError> ask_daemon(const Target&, const std::string& path,
                                                Duration limit = kAnswerLimit);

/// Why the daemon cannot know what there is in the cluster, in words; empty: it knows. To be asked
/// before something is said not to exist.
std::string not_known_yet(const Target&);

/// Returns an empty document if the request fails.
template <class Document>
Document fetch_or_empty(const Target& target, const std::string& path) {
  const auto response = ask_daemon(target, path);
  return response ? api::from_json<Document>(*response) : Document{};
}

/// `line; error`; the line alone if there is none.
std::string with_error(const std::string& line, const std::string& error);

/// A value of a query string, with everything but letters, digits and "-._~" escaped.
std::string escaped(std::string_view value);

/// Writes to stdout. Control characters are the caller's own: names from the cluster go through
/// printable().
void print(std::string_view text);
void print_json(const boost::json::value&);
/// "muster: <line>" to stderr; returns `status`.
int complain(const std::string& line, int status = kFailed);
/// The same of an answer that did not come; kTrouble where the daemon does not know one yet.
int complain(const Target&, const AskError&);

/// Requests a document and prints it with `render`, or with --json as the daemon sent it. Returns
/// kTrouble if `is_good` rejects the document.
template <class Document>
int show_document(const Target& target, const std::string& path,
                  std::string (*render)(const Document&),
                  bool (*is_good)(const Document&) = nullptr, Duration limit = kAnswerLimit) {
  const auto response = ask_daemon(target, path, limit);
  if (!response) return complain(target, response.error());
  const auto document = api::from_json<Document>(*response);
  if (target.json) {
    print_json(*response);
  } else {
    print(render(document));
  }
  return is_good == nullptr || is_good(document) ? kGood : kTrouble;
}

}  // namespace muster::cli
