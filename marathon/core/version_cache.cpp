#include "marathon/core/version_cache.hpp"

namespace muster::marathon {

void VersionCache::add(const App& app) {
  if (app.has_marathon_checks() || app.version == 0) {
    remove(app.definition.id);
  } else {
    versions_.insert_or_assign(app.definition.id, app.version);
  }
}

void VersionCache::update(const std::string& app, VersionCache cached) {
  remove(app);
  versions_.merge(cached.versions_);
}

bool VersionCache::covers(const std::string& app, const Hint& hint) const {
  const auto cached = versions_.find(app);
  if (cached == versions_.end() || hint.version == 0) return false;
  // A new leader's clock may be behind, so a lower deployment version can be new, too.
  if (hint.type.starts_with("deployment_")) return hint.version == cached->second;
  // Instances of older versions still produce events.
  const bool of_instance =
      hint.type == "status_update_event" || hint.type == "instance_changed_event";
  return of_instance && hint.version <= cached->second;
}

}  // namespace muster::marathon
