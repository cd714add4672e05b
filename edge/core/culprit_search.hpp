#pragma once

// Finds the cause of a failed reload that validation did not predict, such as a `maxconn` above
// HAProxy's file descriptor limit. All untested items are withheld immediately, which restores the
// last known good configuration. They are then released in halves until a single item fails.

#include <compare>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <set>
#include <string>
#include <string_view>

namespace muster::edge {

inline constexpr std::string_view kWithheldReason =
    "it is withheld while muster looks for the cause of a failed HAProxy reload or start";
inline constexpr std::string_view kCulpritReason =
    "HAProxy failed to reload with it, although `haproxy -c` accepts it (see `journalctl -u "
    "muster-edge`; to retry, change it or restart muster)";

/// A part of HAProxy's configuration that can be excluded without affecting the others.
struct ConfigItem {
  enum class Kind : std::uint8_t { section, port, file };
  Kind kind = Kind::section;
  std::string name;     // of the backend, the service port or the file in edge.d
  std::string version;  // digest of the content
  friend auto operator<=>(const ConfigItem&, const ConfigItem&) = default;
};
using ConfigItems = std::set<ConfigItem>;

class CulpritSearch {
 public:
  /// Above this number, culprits are forgotten and can cause another failed reload.
  static constexpr std::size_t kMaxCulprits = 10'000;

  /// Records a failed reload. `untested` lists its items that HAProxy has never loaded.
  void record_failure(const ConfigItems& untested);
  /// Records a successful reload. Returns true if that cleared any culprits.
  bool record_success();
  /// Withholds `items` as one batch, without blaming any of them.
  void withhold(const ConfigItems& items);
  /// Releases the next batch for a trial reload. Returns false if nothing is withheld.
  bool release_next();
  /// Gives the culprits that are not files another trial, because a file may have been the actual
  /// cause. They form the last batch, so that their failure is not blamed on a changed file.
  /// Returns true if there were any.
  bool retry_app_culprits();

  bool is_withheld(const ConfigItem& item) const;
  bool is_culprit(const ConfigItem& item) const { return culprits_.contains(item); }
  /// Returns true until a reload without the culprits has confirmed that they were the cause.
  bool needs_confirmation() const noexcept { return needs_confirmation_; }

 private:
  std::deque<ConfigItems> batches_;
  ConfigItems culprits_;
  std::set<ConfigItems> failed_sets_;  // of the current search
  bool needs_confirmation_ = false;
  bool baseline_failed_ = false;  // a reload failed without any untested item
};

}  // namespace muster::edge
