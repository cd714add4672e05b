#include "edge/core/host_table.hpp"

#include <algorithm>
#include <limits>
#include <tuple>
#include <utility>

#include "base/text.hpp"
#include "edge/core/access_rules.hpp"
#include "edge/core/canaries.hpp"

namespace muster::edge {
namespace {

constexpr std::size_t kNoClaim = std::numeric_limits<std::size_t>::max();

/// One path of a claim. Claims are identified by index.
struct Candidate {
  std::size_t rank = kNoClaim;  // equal for claims that only their paths and IDs tell apart
  std::size_t length = 0;       // of the path
  std::size_t claim = kNoClaim;
  std::size_t target = kNoClaim;  // `claim`, or its successor

  bool precedes(const Candidate& other) const {
    return std::tie(rank, other.length, claim) < std::tie(other.rank, length, other.claim);
  }
};

/// The combined effect of all rules that match a prefix.
struct Match {
  Candidate first = {};
  /// An app in place of a port without a backend. It has that port's rank against shorter paths, so
  /// that they do not take the route, but it takes no longer path from another app.
  Candidate substitute = {};
  std::size_t guard = kNoClaim;         // the first that has AUTH and a backend
  std::size_t closed_guard = kNoClaim;  // the first that has AUTH and no backend
  std::size_t redirect = kNoClaim;      // the first that redirects to HTTPS

  const Candidate& winner() const {
    return substitute.length > first.length && substitute.precedes(first) ? substitute : first;
  }

  Match& operator|=(const Match& other) {
    if (other.first.precedes(first)) first = other.first;
    if (other.substitute.precedes(substitute)) substitute = other.substitute;
    guard = std::min(guard, other.guard);
    closed_guard = std::min(closed_guard, other.closed_guard);
    redirect = std::min(redirect, other.redirect);
    return *this;
  }
};

bool has_same_rank(const Claim& a, const Claim& b) {
  return a.to.app.empty() == b.to.app.empty() && a.rules->weight == b.rules->weight &&
         a.rules->canary_percent.has_value() == b.rules->canary_percent.has_value();
}

/// Returns true if `rival` may keep or take a route that it shares with a port without a backend.
/// That port may be a faulty second app, which must not disturb a working one. A canary or a
/// standby with a negative weight is the second app itself, and must not lift the port's access
/// rules.
bool may_replace(const PortRules& rival, const PortRules& port) {
  const bool is_second =
      !port.canary_percent &&
      (rival.canary_percent || rival.weight < std::min<std::int64_t>(port.weight, 0));
  return !is_second || ((rival.dedicated.auth || !port.dedicated.auth) &&
                        (!rival.dedicated.allowed.empty() || port.dedicated.allowed.empty()));
}

bool redirects_other_apps(const PortRules& rules) {
  return rules.redirect_to_https && !rules.dedicated.tls_passthrough;
}

bool is_ambiguous_path(std::string_view path) {
  return path.contains('%') || path.contains("//");
}

using Matches = std::map<std::string, Match>;  // by prefix

/// Merges into each prefix the matches of its shorter prefixes, which sort before it.
void inherit(Matches& matches) {
  std::vector<Matches::const_iterator> above;
  for (auto at = matches.begin(); at != matches.end(); ++at) {
    while (!above.empty() && !at->first.starts_with(above.back()->first)) above.pop_back();
    if (!above.empty()) at->second |= above.back()->second;
    above.push_back(at);
  }
}

class HostTableBuilder {
 public:
  HostTableBuilder(const std::string& host, const std::vector<const Claim*>& claims,
                   std::size_t host_claims, const std::set<AppPort>& absent)
      : host_{host}, claims_{claims}, host_claims_{host_claims}, absent_{absent} {
    for (std::size_t i = 0; i < claims.size(); ++i) {
      if (!has_backend(i)) continue;
      for (const PathPrefix& path : paths_of(*claims[i]->rules)) {
        rivals_of(i, path).push_back(claims[i]);
      }
    }
    std::size_t rank = 0;
    for (std::size_t i = 0; i < claims.size(); ++i) {
      if (i == 0 || i == host_claims || !has_same_rank(*claims[i - 1], *claims[i])) rank = i;
      for (const PathPrefix& path : paths_of(*claims[i]->rules)) {
        const Candidate candidate{rank, path.text.size(), i, i};
        matches_of(path)[path.text] |= has_backend(i) ? match_with_backend(candidate, path)
                                                      : match_without_backend(candidate, path);
      }
    }
    inherit(exact_);
    inherit(any_case_);
  }

  HostTable make() && {
    if (claims_.empty()) return {};
    canaries_ = Canaries{claims_, host_claims_};
    apply_passthrough();
    out_.zones.emplace(host_ + '/', base());
    for (const auto& [path, match] : exact_) add(zone_of(path), path, match);
    add_zones();
    for (std::size_t i = 0; i < host_claims_; ++i) record_if_shadowed(i);
    return std::move(out_);
  }

 private:
  static const std::vector<PathPrefix>& paths_of(const PortRules& rules) {
    static const std::vector<PathPrefix> root{{"/", false}};
    return rules.paths.empty() ? root : rules.paths;
  }

  /// `-i /` matches every path, like `/`.
  static PathPrefix canonical(const PathPrefix& path) {
    return {path.text, path.any_case && path.text != "/"};
  }

  bool has_backend(std::size_t index) const {
    return !claims_[index]->rules->disabled && !absent_.contains(claims_[index]->to);
  }

  /// Returns the claims that have a backend, and the same host and path as this one.
  std::vector<const Claim*>& rivals_of(std::size_t index, const PathPrefix& path) {
    return (index < host_claims_ ? rivals_ : inherited_rivals_)[canonical(path)];
  }

  std::size_t index_of(const Claim& claim) const {
    return static_cast<std::size_t>(std::ranges::find(claims_, &claim) - claims_.begin());
  }

  /// A successor takes the claim's rank too, so that no less specific route comes between them.
  Match match_with_backend(Candidate candidate, const PathPrefix& path) {
    if (candidate.claim < host_claims_) {
      const Claim& claim = *claims_[candidate.claim];
      const Claim& successor = find_successor(claim, rivals_of(candidate.claim, path), {});
      if (&successor != &claim) candidate.target = index_of(successor);
    }
    const PortRules& rules = *claims_[candidate.target]->rules;
    return {.first = candidate,
            .guard = rules.dedicated.auth ? candidate.target : kNoClaim,
            .redirect = redirects_other_apps(rules) ? candidate.target : kNoClaim};
  }

  Match match_without_backend(Candidate candidate, const PathPrefix& path) {
    const std::size_t index = candidate.claim;
    const PortRules& rules = *claims_[index]->rules;
    const std::vector<const Claim*>& rivals = rivals_of(index, path);
    const std::size_t closed_guard = rules.dedicated.auth ? index : kNoClaim;
    if (rivals.empty() || rivals.front()->to.app.empty() ||
        !may_replace(*rivals.front()->rules, rules)) {
      return {.first = candidate,
              .closed_guard = closed_guard,
              .redirect = redirects_other_apps(rules) ? index : kNoClaim};
    }
    const Claim& rival = *rivals.front();
    candidate.claim = index_of(rival);
    candidate.target = index_of(find_successor(rival, rivals, {}));
    if (closed_guard == kNoClaim || rival.rules->dedicated.auth) return {.substitute = candidate};
    // The rival has no password to take its place, so other apps' paths below it stay closed.
    for (const Claim* other : rivals) {
      if (may_replace(*other->rules, rules)) unguarded_.emplace(index, other);
    }
    return {.substitute = candidate, .closed_guard = closed_guard};
  }

  /// Returns the claim whose AUTH applies to the requests that `target` serves, or kNoClaim.
  std::size_t guard_of(const Match& match, const Claim& target) const {
    const PortRules& rules = *target.rules;
    if (rules.dedicated.auth) return kNoClaim;
    const bool is_exempt =
        rules.dedicated.tls_passthrough || unguarded_.contains({match.closed_guard, &target});
    return is_exempt ? match.guard : std::min(match.guard, match.closed_guard);
  }

  void record_override(const Claim& affected, std::size_t by, const char* label) {
    const std::string& app = affected.to.app;
    if (by == kNoClaim || app.empty() || affected.rules->disabled || app == claims_[by]->to.app)
      return;
    out_.overrides.insert({affected.to, claims_[by]->to, label});
  }

  Matches& matches_of(const PathPrefix& path) {
    return canonical(path).any_case ? any_case_ : exact_;
  }

  /// A passthrough app that wins "/" receives the host's connections, and therefore all its paths.
  void apply_passthrough() {
    const auto root = exact_.find("/");
    if (root == exact_.end()) return;
    const Candidate winner = root->second.winner();
    if (winner.target >= host_claims_ || !claims_[winner.target]->rules->dedicated.tls_passthrough)
      return;
    for (Matches* matches : {&exact_, &any_case_}) {
      for (auto& [path, match] : *matches) {
        match.first = match.substitute = {winner.rank, winner.length, winner.target, winner.target};
      }
    }
  }

  Matches::const_iterator zone_of(std::string_view path) const {
    return any_case_.empty() ? any_case_.end() : find_longest(any_case_, ascii_lower(path));
  }

  /// Returns the key prefix for paths outside all zones. The `>` prevents a direct match that would
  /// skip the zone lookup.
  std::string base() const { return any_case_.empty() ? host_ : host_ + '>'; }
  /// Returns the key prefix for paths in a zone. An inherited zone may have no entry for "/", so
  /// its second `>` keeps a lookup from matching a key outside the zone.
  std::string inside(Matches::const_iterator zone) const {
    return host_ + (zone->second.winner().claim < host_claims_ ? ">" : ">>") + zone->first + '>';
  }

  void add(Matches::const_iterator zone, const std::string& path, Match match) {
    std::string key = base();
    if (zone != any_case_.end()) {
      match |= zone->second;
      key = inside(zone);
    }
    const std::size_t target = match.winner().target;
    if (target >= host_claims_) return;  // the lookup falls back to the wildcard
    const Claim& first = *claims_[target];
    Route route{
        first.to, match.redirect != kNoClaim || first.rules->redirect_to_https, std::nullopt, {}};
    if (!first.rules->redirect_to_https)
      record_override(first, match.redirect, "REDIRECT_TO_HTTPS");
    if (const std::size_t guard = guard_of(match, first); guard != kNoClaim) {
      route.guard = claims_[guard]->to;
      record_override(first, guard, "AUTH");
      if (!has_backend(guard) && has_backend(target)) out_.blocked.emplace(first.to, *route.guard);
    }
    route.literal_path =
        is_ambiguous_path(path) || (zone != any_case_.end() && is_ambiguous_path(zone->first));
    if (has_backend(target)) {
      if (path == "/" && zone == any_case_.end()) route.root_redirect = first.rules->root_redirect;
      canaries_.attach(target, route);
    }
    out_.paths.emplace(key + path, std::move(route));
  }

  /// A request in a zone can also match any case-sensitive path that is a prefix of the zone.
  void add_zones() {
    std::multimap<std::string, Matches::const_iterator> lowered;
    if (!any_case_.empty()) {
      for (auto at = exact_.cbegin(); at != exact_.cend(); ++at)
        lowered.emplace(ascii_lower(at->first), at);
    }
    const auto root = exact_.find("/");
    for (auto zone = any_case_.cbegin(); zone != any_case_.cend(); ++zone) {
      const std::string& prefix = zone->first;
      out_.zones.emplace(host_ + prefix, inside(zone));
      add(zone, "/", root == exact_.end() ? Match{} : root->second);
      for (std::size_t length = 2; length < prefix.size(); ++length) {
        const auto [begin, end] = lowered.equal_range(prefix.substr(0, length));
        for (auto at = begin; at != end; ++at) add(zone, at->second->first, at->second->second);
      }
    }
  }

  void record_if_shadowed(std::size_t index) {
    const Claim& claim = *claims_[index];
    if (claim.to.app.empty() || !has_backend(index)) return;
    const auto check_path = [&](const PathPrefix& path) {
      Match match = matches_of(path).at(path.text);
      const bool any_case = &matches_of(path) == &any_case_;
      const auto other = any_case ? exact_.find("/") : zone_of(path.text);
      if (other != (any_case ? exact_.end() : any_case_.end())) match |= other->second;
      const Candidate& first = match.winner();
      const bool is_its_canary =
          has_backend(first.target) && canaries_.find(first.target) == &claim;
      if (first.target == index || is_its_canary) return;
      const Claim& owner = *claims_[first.claim];
      const Claim& winner = *claims_[first.target];
      const bool is_same_route = rivals_.at(canonical(path)).front() == &owner;
      out_.shadowed.push_back(is_same_route
                                  ? describe_rivalry(claim, owner, winner, host_ + path.text)
                                  : Shadowed{claim.to, winner.to, host_ + path.text});
    };
    for (const PathPrefix& path : paths_of(*claim.rules)) check_path(path);
  }

  const std::string& host_;
  const std::vector<const Claim*>& claims_;
  std::size_t host_claims_ = 0;  // the other claims are inherited from the wildcard
  const std::set<AppPort>& absent_;
  std::map<PathPrefix, std::vector<const Claim*>> rivals_;  // see rivals_of()
  std::map<PathPrefix, std::vector<const Claim*>> inherited_rivals_;
  /// Each Match::closed_guard that yields its route, with the claims that it yields to.
  std::set<std::pair<std::size_t, const Claim*>> unguarded_;
  Matches exact_;
  Matches any_case_;  // in lower case
  Canaries canaries_;
  HostTable out_;
};

}  // namespace

HostTable make_host_table(const std::string& host, const std::vector<const Claim*>& claims,
                          std::size_t host_claims, const std::set<AppPort>& absent) {
  return HostTableBuilder{host, claims, host_claims, absent}.make();
}

Shadowed describe_rivalry(const Claim& loser, const Claim& owner, const Claim& winner,
                          std::string route) {
  const bool is_displaced = loser.to == owner.to;
  const PortRules& standby = *(is_displaced ? winner : loser).rules;
  Shadowed out{loser.to, winner.to, std::move(route)};
  if (standby.canary_percent || loser.to.app == winner.to.app ||
      !is_at_least_as_strict(standby, *owner.rules))
    return out;
  out.role = is_displaced ? Shadowed::Role::displaced : Shadowed::Role::standby;
  out.is_intended = standby.has_weight && standby.weight < owner.rules->weight;
  return out;
}

const Claim& find_successor(const Claim& claim, const std::vector<const Claim*>& rivals,
                            const std::set<AppPort>& absent) {
  const auto availability_of = [&absent](const Claim& one) {
    return absent.contains(one.to) ? Availability::none : one.rules->availability;
  };
  const Claim* best = &claim;
  for (const Claim* rival : rivals) {
    if (availability_of(*best) == Availability::usable) break;
    // HAProxy itself turns to a canary, and a domain's boundary is no app.
    if (rival->rules->canary_percent || rival->to.app.empty()) continue;
    if (availability_of(*rival) < availability_of(*best) &&
        (absent.contains(claim.to) || is_at_least_as_strict(*rival->rules, *claim.rules))) {
      best = rival;
    }
  }
  return *best;
}

}  // namespace muster::edge
