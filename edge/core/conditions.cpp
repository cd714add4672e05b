#include "edge/core/conditions.hpp"

#include <algorithm>
#include <array>
#include <iterator>
#include <utility>

#include "base/text.hpp"
#include "edge/core/host_patterns.hpp"
#include "edge/core/label_syntax.hpp"
#include "edge/core/templates.hpp"

namespace muster::edge {
namespace {

using TestWords = std::span<const std::string>;

/// HAProxy allows 64 words per line, and the rule itself needs some.
constexpr std::size_t kMaxConditionWords = 40;

constexpr std::string_view kHostAcl = "host_{cleanedUpHostname}";
constexpr std::string_view kPathAcl = "path_{backend}";
constexpr std::string_view kAppIdAcl = "app_{cleanedUpAppId}";

constexpr auto kConnectionFetches = std::to_array<std::string_view>({"dst_port", "src", "ssl_fc"});
constexpr auto kRequestFetches =
    std::to_array<std::string_view>({"method", "path", "path_beg", "path_end"});
constexpr auto kHeaderFetches = std::to_array<std::string_view>(
    {"hdr", "hdr_beg", "hdr_cnt", "hdr_end", "hdr_sub", "req.fhdr", "req.hdr", "req.hdr_cnt"});
constexpr auto kMatchMethods =
    std::to_array<std::string_view>({"beg", "end", "found", "str", "sub"});

/// A named ACL or an inline test.
struct Term {
  bool negated = false;
  std::string acl;
  TestWords test;
};
/// Alternatives, each of which is a conjunction of terms.
using Alternatives = std::vector<std::vector<Term>>;

/// Templates are Python format strings, so they usually double the braces.
std::optional<Alternatives> parse_alternatives(TestWords words) {
  if (words.size() > kMaxConditionWords) return std::nullopt;
  Alternatives alternatives(1);
  bool negated = false;
  for (auto at = words.begin(); at != words.end(); ++at) {
    std::string_view word = *at;
    for (; word.starts_with('!'); word.remove_prefix(1)) negated = !negated;
    if (word.empty()) continue;
    if (word == "or" || word == "OR" || word == "||") {
      alternatives.emplace_back();
    } else if (word == "{" || word == "{{") {
      const auto end = std::find(at, words.end(), word == "{" ? "}" : "}}");
      if (end == words.end() || end == at + 1) return std::nullopt;
      alternatives.back().push_back({std::exchange(negated, false), {}, {at + 1, end}});
      at = end;
    } else {
      alternatives.back().push_back({std::exchange(negated, false), std::string{word}, {}});
    }
  }
  if (negated || std::ranges::any_of(alternatives, &std::vector<Term>::empty)) return std::nullopt;
  return alternatives;
}

bool is_request_fetch(std::string_view fetch) {
  const std::size_t open = fetch.find('(');
  if (open == std::string_view::npos) return is_one_of(kRequestFetches, fetch);
  return fetch.ends_with(')') && is_one_of(kHeaderFetches, fetch.substr(0, open)) &&
         consists_of(fetch.substr(open + 1, fetch.size() - open - 2), "-_");
}

std::optional<std::string> translate_test(TestWords test, RuleCondition& condition) {
  if (test.size() > kMaxConditionWords) return std::nullopt;
  if (!is_one_of(kConnectionFetches, test[0])) {
    if (!is_request_fetch(test[0])) return std::nullopt;
    condition.reads_request = true;
  }
  std::string text = test[0];
  for (std::size_t i = 1; i < test.size(); ++i) {
    const std::string& word = test[i];
    const bool valid = test[i - 1] == "-m"     ? is_one_of(kMatchMethods, word)
                       : word.starts_with('-') ? word == "-i" || word == "-m"
                                               : consists_of(word, "-_./:~+=@");
    if (!valid) return std::nullopt;
    text += ' ' + word;
  }
  return text;
}

bool is_implied_by_route(const Term& term) {
  if (!term.test.empty()) return term.test.back() == kHostPlaceholder && hosts_of_test(term.test);
  return term.acl == kHostAcl || term.acl == kPathAcl || term.acl == kAppIdAcl;
}

std::optional<std::string> translate_term(const Term& term, const Acls& acls,
                                          RuleCondition& condition) {
  const std::string negation = term.negated ? "!" : "";
  if (!term.test.empty()) {
    const auto test = translate_test(term.test, condition);
    if (!test) return std::nullopt;
    return negation + "{ " + *test + " }";
  }
  const auto acl = acls.find(term.acl);
  if (acl == acls.end() || !consists_of(term.acl, "-_.")) return std::nullopt;
  // The prefix keeps an app from extending the ACL of its network list.
  const std::string name = "template_" + term.acl;
  for (const auto& words : acl->second) {
    const auto test = translate_test(words, condition);
    if (!test) return std::nullopt;
    std::string line = "acl " + name + ' ' + *test;
    if (!is_one_of(condition.acl_lines, line)) condition.acl_lines.push_back(std::move(line));
  }
  return negation + name;
}

bool add_route_test(TestWords test, RouteCondition& route) {
  if (test[0] == "path_beg" && test.back() == "{path}") return true;
  auto hosts = hosts_of_test(test);
  if (!hosts) return false;
  std::ranges::move(*hosts, std::back_inserter(route.hosts));
  route.tests_host = true;
  return true;
}

bool add_route_term(const Term& term, const Acls& acls, RouteCondition& route) {
  if (term.negated) return false;
  if (!term.test.empty()) return add_route_test(term.test, route);
  // The template reader checks redefinitions of the default ACLs.
  if (is_implied_by_route(term)) {
    route.tests_host = route.tests_host || term.acl != kPathAcl;
    return true;
  }
  const auto acl = acls.find(term.acl);
  return acl != acls.end() && std::ranges::all_of(acl->second, [&route](const auto& test) {
           return add_route_test(test, route);
         });
}

}  // namespace

void collect_acls(std::string_view text, Acls& acls) {
  for (const std::string_view line : split(text, "\r\n")) {
    const auto words = config_words(line);
    if (words.size() < 3 || words[0] != "acl") continue;
    acls[words[1]].emplace_back(words.begin() + 2, words.end());
  }
}

std::string RuleCondition::within_frontend(std::string_view frontend) const {
  const std::string test = "{ fe_name -m str " + std::string{frontend} + " }";
  if (text.empty()) return " if " + test;
  if (text.starts_with(" unless ")) return text + " || !" + test;
  return ' ' + join(split(text, "|"), " || ", [&test](std::string_view alternative) {
           return std::string{trim(alternative)} + ' ' + test;
         });
}

std::optional<RuleCondition> translate_condition(std::span<const std::string> words,
                                                 const Acls& acls) {
  RuleCondition condition;
  if (words.empty()) return condition;
  if (words[0] != "if" && words[0] != "unless") return std::nullopt;
  const auto alternatives = parse_alternatives(words.subspan(1));
  if (!alternatives) return std::nullopt;
  for (const auto& terms : *alternatives) {
    std::string conjunction;
    for (const Term& term : terms) {
      if (!term.negated && is_implied_by_route(term)) continue;
      const auto text = translate_term(term, acls, condition);
      if (!text) return std::nullopt;
      conjunction += ' ' + *text;
    }
    condition.text += condition.text.empty() ? ' ' + words[0] : std::string{" ||"};
    condition.text += conjunction.empty() ? " TRUE" : conjunction;
  }
  if (condition.text == " if TRUE") condition.text.clear();
  return condition;
}

std::optional<RouteCondition> translate_route(std::span<const std::string> words,
                                              const Acls& acls) {
  RouteCondition route;
  if (words.empty()) return route;
  const auto alternatives = words[0] == "if" ? parse_alternatives(words.subspan(1)) : std::nullopt;
  if (!alternatives || alternatives->size() != 1) return std::nullopt;
  for (const Term& term : alternatives->front()) {
    if (!add_route_term(term, acls, route)) return std::nullopt;
  }
  return route;
}

}  // namespace muster::edge
