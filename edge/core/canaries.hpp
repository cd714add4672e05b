#pragma once

#include <cstddef>
#include <map>
#include <span>
#include <utility>
#include <vector>

#include "edge/core/routes.hpp"

namespace muster::edge {

/// Pairs the canaries among one host's claims with the apps that have the same host and paths.
class Canaries {
 public:
  Canaries() = default;
  /// `host_claims` counts the host's claims, which precede its wildcard's. `claims` is not copied.
  Canaries(std::span<const Claim* const> claims, std::size_t host_claims);

  /// Returns the canary of the claim with this index, or null.
  const Claim* find(std::size_t primary) const;
  /// Adds the canary of the claim that won `route`, if there is one.
  void attach(std::size_t primary, Route& route) const;

 private:
  using Key = std::pair<bool, std::vector<PathPrefix>>;
  Key key_of_claim(std::size_t index) const;

  std::span<const Claim* const> claims_;
  std::size_t host_claims_ = 0;
  std::map<Key, const Claim*> canaries_;
};

}  // namespace muster::edge
