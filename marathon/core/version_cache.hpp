#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "marathon/core/documents.hpp"
#include "marathon/core/hints.hpp"

namespace muster::marathon {

/// Caches the versions of apps that Marathon does not check. Mesos reports their tasks, and their
/// definition changes only with the version, so only an event with a new version requires a
/// request.
class VersionCache {
 public:
  void add(const App& app);
  void remove(const std::string& app) { versions_.erase(app); }
  /// Replaces the app's entry with the result of a request for that app.
  void update(const std::string& app, VersionCache cached);

  /// Returns true if the event requires no request for the app.
  bool covers(const std::string& app, const Hint& hint) const;

 private:
  std::map<std::string, std::int64_t> versions_;
};

}  // namespace muster::marathon
