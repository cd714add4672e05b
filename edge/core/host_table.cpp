#include "edge/core/host_table.hpp"

#include <algorithm>
#include <limits>

#include "base/text.hpp"
#include "edge/core/access_rules.hpp"
#include "edge/core/canaries.hpp"

namespace muster::edge {
namespace {

constexpr std::size_t kNoClaim = std::numeric_limits<std::size_t>::max();

/// The combined effect of all rules that match a prefix. Claims are identified by index.
struct Match {
  std::size_t first = kNoClaim;
  std::size_t target = kNoClaim;    // `first`, or its successor
  std::size_t guard = kNoClaim;     // the first that has AUTH
  std::size_t redirect = kNoClaim;  // the first that redirects to HTTPS

  Match& operator|=(const Match& other) {
    if (other.first < first) target = other.target;
    first = std::min(first, other.first);
    guard = std::min(guard, other.guard);
    redirect = std::min(redirect, other.redirect);
    return *this;
  }
};

bool is_ambiguous_path(std::string_view path) {
  return path.find('%') != std::string_view::npos || path.find("//") != std::string_view::npos;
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
      : host_{host}, claims_{claims}, host_claims_{host_claims} {
    for (std::size_t i = 0; i < host_claims; ++i) {
      for (const PathPrefix& path : paths_of(*claims[i]->rules)) {
        rivals_[canonical(path)].push_back(claims[i]);
      }
    }
    for (std::size_t i = 0; i < claims.size(); ++i) {
      for (const PathPrefix& path : paths_of(*claims[i]->rules)) {
        add_match(i, path,
                  i < host_claims ? find_successor(*claims[i], rivals_[canonical(path)], absent)
                                  : *claims[i]);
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

  /// A successor takes the claim's rank too, so that no less specific route comes between them.
  void add_match(std::size_t index, const PathPrefix& path, const Claim& successor) {
    const PortRules& rules = *successor.rules;
    const auto target =
        &successor == claims_[index]
            ? index
            : static_cast<std::size_t>(std::ranges::find(claims_, &successor) - claims_.begin());
    const bool redirects = rules.redirect_to_https && !rules.dedicated.tls_passthrough;
    matches_of(path)[path.text] |= Match{index, target, rules.dedicated.auth ? target : kNoClaim,
                                         redirects ? target : kNoClaim};
  }

  void record_override(const Claim& affected, std::size_t by, const char* label) {
    const std::string& app = affected.to.app;
    if (by == kNoClaim || app.empty() || app == claims_[by]->to.app) return;
    out_.overrides.insert({affected.to, claims_[by]->to, label});
  }

  Matches& matches_of(const PathPrefix& path) {
    return canonical(path).any_case ? any_case_ : exact_;
  }

  /// A passthrough app that wins "/" receives the host's connections, and therefore all its paths.
  void apply_passthrough() {
    const auto root = exact_.find("/");
    if (root == exact_.end()) return;
    const std::size_t winner = root->second.target;
    if (winner >= host_claims_ || !claims_[winner]->rules->dedicated.tls_passthrough) return;
    for (auto& [path, match] : exact_) match.first = match.target = winner;
    for (auto& [path, match] : any_case_) match.first = match.target = winner;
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
    return host_ + (zone->second.first < host_claims_ ? ">" : ">>") + zone->first + '>';
  }

  void add(Matches::const_iterator zone, const std::string& path, Match match) {
    std::string key = base();
    if (zone != any_case_.end()) {
      match |= zone->second;
      key = inside(zone);
    }
    if (match.first >= host_claims_) return;  // the lookup falls back to the wildcard
    const Claim& first = *claims_[match.target];
    Route route{
        first.to, match.redirect != kNoClaim || first.rules->redirect_to_https, std::nullopt, {}};
    if (!first.rules->redirect_to_https)
      record_override(first, match.redirect, "REDIRECT_TO_HTTPS");
    if (!first.rules->dedicated.auth && match.guard != kNoClaim) {
      route.guard = claims_[match.guard]->to;
      record_override(first, match.guard, "AUTH");
    }
    route.literal_path =
        is_ambiguous_path(path) || (zone != any_case_.end() && is_ambiguous_path(zone->first));
    if (path == "/" && zone == any_case_.end()) route.root_redirect = first.rules->root_redirect;
    canaries_.attach(match.target, route);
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
    if (claim.to.app.empty()) return;
    const auto check_path = [&](const PathPrefix& path) {
      Match match = matches_of(path).at(path.text);
      const bool any_case = &matches_of(path) == &any_case_;
      const auto other = any_case ? exact_.find("/") : zone_of(path.text);
      if (other != (any_case ? exact_.end() : any_case_.end())) match |= other->second;
      if (match.target == index || canaries_.find(match.target) == &claim) return;
      const Claim& owner = *claims_[match.first];
      const Claim& winner = *claims_[match.target];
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
  std::map<PathPrefix, std::vector<const Claim*>> rivals_;  // the claims with the same route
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
