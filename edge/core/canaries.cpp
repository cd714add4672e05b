#include "edge/core/canaries.hpp"

#include <algorithm>

namespace muster::edge {

Canaries::Canaries(std::span<const Claim* const> claims, std::size_t host_claims)
    : claims_{claims}, host_claims_{host_claims} {
  for (std::size_t i = 0; i < claims.size(); ++i) {
    const PortRules& rules = *claims[i]->rules;
    if (rules.canary_percent && !rules.disabled) canaries_.emplace(key_of_claim(i), claims[i]);
  }
}

Canaries::Key Canaries::key_of_claim(std::size_t index) const {
  std::vector<PathPrefix> paths = claims_[index]->rules->paths;
  if (paths.size() == 1 && paths.front().text == "/") paths.clear();
  std::ranges::sort(paths);
  return {index < host_claims_, std::move(paths)};
}

const Claim* Canaries::find(std::size_t primary) const {
  const PortRules& rules = *claims_[primary]->rules;
  if (canaries_.empty() || rules.canary_percent || rules.mode != Mode::http) return nullptr;
  const auto found = canaries_.find(key_of_claim(primary));
  return found == canaries_.end() ? nullptr : found->second;
}

void Canaries::attach(std::size_t primary, Route& route) const {
  const Claim* const canary = find(primary);
  if (canary == nullptr) return;
  route.canary = Canary{canary->to, *canary->rules->canary_percent};
  // HAProxy cannot tell a last resort from a usable instance.
  const Availability main = claims_[primary]->rules->availability;
  if (canary->rules->availability == main) return;
  route.canary->percent = canary->rules->availability < main ? 100 : 0;
}

}  // namespace muster::edge
