#pragma once

// Random apps, and a reference router that follows marathon-lb's documentation: rules are sorted by
// descending weight, then by app, then by service port, and the first matching rule applies.
// Unlike marathon-lb, it prefers the longer path among rules of equal weight.

#include <algorithm>
#include <cctype>
#include <map>
#include <optional>
#include <random>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "edge/core/routes.hpp"
#include "tests/unit/edge/samples.hpp"

namespace muster::edge::testing {

inline std::string in_lower_case(std::string text) {
  for (char& c : text) c = static_cast<char>(std::tolower(c));
  return text;
}

struct PlainRule {
  int weight = 0;
  std::string app;
  int service_port = 0;
  std::size_t index = 0;
  std::vector<std::string> hosts;
  std::vector<std::string> paths;
  bool any_case = false;
  bool to_https = false;
  bool auth = false;

  /// Returns the length of the longest matching path, or 0 if the rule does not match.
  std::size_t match_length(const std::string& host, std::string path) const {
    const bool any_host = host == "*" && hosts.empty() && !paths.empty();
    if (!any_host && std::ranges::find(hosts, host) == hosts.end()) return 0;
    if (any_case) path = in_lower_case(path);
    std::size_t length = paths.empty() ? 1 : 0;
    for (const std::string& prefix : paths) {
      if (path.starts_with(any_case ? in_lower_case(prefix) : prefix)) {
        length = std::max(length, prefix.size());
      }
    }
    return length;
  }
};

struct RouteMatch {
  AppPort to;
  bool to_https = false;
  std::optional<AppPort> guard;
  bool operator==(const RouteMatch&) const = default;
};

/// marathon-lb has no wildcards. Wildcard rules follow the rules for the exact host.
inline std::optional<RouteMatch> first_match(const std::vector<PlainRule>& rules,
                                             const std::string& host, const std::string& path) {
  const PlainRule* winner = nullptr;
  RouteMatch match;
  const std::string wildcard = "*" + host.substr(std::min(host.find('.'), host.size()));
  for (const std::string& name : {host, wildcard, std::string{"*"}}) {
    if (name == "*" && winner != nullptr) break;  // paths without a host are only a fallback
    const bool is_decided = winner != nullptr;
    for (const PlainRule& rule : rules) {
      const std::size_t length = rule.match_length(name, path);
      if (length == 0) continue;
      if (winner == nullptr || (!is_decided && rule.weight == winner->weight &&
                                length > winner->match_length(name, path))) {
        winner = &rule;
      }
      match.to_https = match.to_https || rule.to_https;
      if (!match.guard && rule.auth) match.guard = AppPort{rule.app, rule.index};
    }
  }
  if (winner == nullptr) return std::nullopt;
  match.to = {winner->app, winner->index};
  if (winner->auth) match.guard.reset();
  return match;
}

class Random {
 public:
  explicit Random(std::uint64_t seed) : engine_{seed} {}
  int below(int end) { return static_cast<int>(engine_() % static_cast<unsigned>(end)); }
  bool chance(int percent) { return below(100) < percent; }

  std::string host() {
    static constexpr const char* kHosts[] = {"a.org", "www.a.org", "b.org", "x.www.a.org"};
    return kHosts[below(4)];
  }
  std::string path() {
    std::string out;
    for (int parts = below(4); parts >= 0; --parts) {
      static constexpr const char* kParts[] = {"/", "/a", "/A", "/ab", "a", "/b"};
      out += kParts[below(6)];
    }
    return out.starts_with('/') ? out : '/' + out;
  }

 private:
  std::mt19937_64 engine_;
};

struct PlainApp {
  std::string id;
  AppRules read;
  std::vector<PlainRule> rules;
};

inline PlainApp random_app(const std::string& id, Random& random) {
  PlainApp out{id, {}, {}};
  Labels labels;
  const int ports = 1 + random.below(2);
  for (int i = 0; i < ports; ++i) {
    const std::string prefix = "HAPROXY_" + std::to_string(i) + "_";
    PlainRule rule;
    rule.app = id;
    rule.service_port = 10000 + i;
    rule.index = static_cast<std::size_t>(i);
    const auto add = [&](std::string& label, const std::string& item, char between) {
      label += (label.empty() ? "" : std::string(1, between)) + item;
    };
    std::string hosts;
    for (int count = random.below(3); count > 0; --count) {
      rule.hosts.push_back((random.chance(20) ? "*." : "") + random.host());
      add(hosts, rule.hosts.back(), ',');
    }
    if (!hosts.empty()) labels[prefix + "VHOST"] = hosts;
    std::string paths = random.chance(30) ? "-i" : "";
    rule.any_case = !paths.empty();
    for (int count = random.below(4); count > 0; --count) {
      rule.paths.push_back(random.path());
      add(paths, rule.paths.back(), ' ');
    }
    if (!rule.paths.empty()) labels[prefix + "PATH"] = paths;
    if (random.chance(50)) {
      rule.weight = random.below(5) - 2;
      labels[prefix + "BACKEND_WEIGHT"] = std::to_string(rule.weight);
    }
    if (rule.weight == 0 && !rule.paths.empty()) rule.weight = 1;
    if (random.chance(20)) {
      rule.service_port = 9999 - random.below(3);
      labels[prefix + "PORT"] = std::to_string(rule.service_port);
    }
    if (random.chance(20)) labels[prefix + "REDIRECT_TO_HTTPS"] = "true";
    rule.to_https = labels.contains(prefix + "REDIRECT_TO_HTTPS");
    if (!hosts.empty() && random.chance(20)) {
      rule.auth = true;
      labels[prefix + "AUTH"] = "realm:user:saHW9GdxihkGQ";
    }
    out.rules.push_back(std::move(rule));
  }
  out.read = rules_of(id, labels, static_cast<std::size_t>(ports));
  return out;
}

/// Returns the rules of all apps, in marathon-lb's order.
inline std::vector<PlainRule> in_order(const std::map<std::string, PlainApp>& apps) {
  std::vector<PlainRule> rules;
  for (const auto& [id, app] : apps) rules.insert(rules.end(), app.rules.begin(), app.rules.end());
  std::ranges::sort(rules, [](const PlainRule& a, const PlainRule& b) {
    return std::tuple{-a.weight, a.app, a.service_port, a.index} <
           std::tuple{-b.weight, b.app, b.service_port, b.index};
  });
  return rules;
}

}  // namespace muster::edge::testing
