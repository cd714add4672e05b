#include "edge/core/file_selection.hpp"

#include <optional>
#include <utility>

#include "edge/core/culprit_search.hpp"
#include "edge/core/rule_files.hpp"

namespace muster::edge {
namespace {

class FileSelector {
 public:
  FileSelector(const FileVersions& versions, const FileChecks& checks)
      : versions_{versions}, checks_{checks} {}

  FileSelection run() && {
    screen_files();
    if (passes(wanted_)) {
      result_.active = wanted_;
    } else {
      apply_changes_separately();
    }
    if (!result_.validated) keep_previous();
    for (auto& [name, reason] : result_.rejected) {
      if (result_.active.contains(name)) reason += "; its previous version stays in force";
    }
    return std::move(result_);
  }

 private:
  void screen_files() {
    const auto add_previous = [this](const std::string& name, const std::string& text) {
      if (text == kClosedRules) return;
      if (!previous_.contains(name) && checks_.screen(name, text).empty()) previous_[name] = text;
    };
    for (const auto& [name, text] : versions_.active) {
      add_previous(name, text);
      const auto loaded = versions_.loaded.find(name);
      if (loaded != versions_.loaded.end()) add_previous(name, loaded->second);
    }
    result_.rejected = versions_.unreadable;
    for (const auto& [name, text] : versions_.current) {
      std::string reason = checks_.screen(name, text);
      if (reason.empty()) {
        wanted_.emplace(name, text);
      } else {
        result_.rejected.emplace(name, std::move(reason));
      }
    }
    for (const auto& [name, text] : previous_) {
      if (result_.rejected.contains(name)) wanted_.emplace(name, text);
    }
  }

  bool passes(const AdditionFiles& files) {
    const ValidationResult outcome = result_.validated ? checks_.validate(files) : std::nullopt;
    result_.validated = outcome.has_value();
    alert_ = outcome.value_or(std::string{});
    return outcome && outcome->empty();
  }

  /// Replaces one file, or removes it if `text` is unset, provided that the result is valid.
  bool try_change(const std::string& name, const std::optional<std::string>& text) {
    AdditionFiles files = result_.active;
    files.erase(name);
    if (text) files.emplace(name, *text);
    if (files == result_.active || !passes(files)) return false;
    result_.active = std::move(files);
    return true;
  }

  /// Files can depend on each other, so rejected changes are retried while any change succeeds.
  void apply_changes_separately() {
    if (passes(previous_)) {
      result_.active = previous_;
    } else if (!passes({})) {
      result_.validated = false;  // HAProxy rejects the configuration without any file, too
    }
    std::map<std::string, std::string> rejected;
    for (bool progress = true; progress && result_.validated;) {
      progress = false;
      rejected.clear();
      for (const auto& [name, text] : wanted_) {
        const auto active = result_.active.find(name);
        if (active != result_.active.end() && active->second == text) continue;
        if (try_change(name, text)) {
          progress = true;
          continue;
        }
        rejected[name] = alert_;
        const auto previous = previous_.find(name);
        if (previous == previous_.end() || previous->second == text) continue;
        progress = try_change(name, previous->second) || progress;
      }
      for (const auto& [name, text] : previous_) {
        if (wanted_.contains(name) || !result_.active.contains(name)) continue;
        if (try_change(name, std::nullopt)) {
          progress = true;
        } else {
          rejected[name] = "it was removed, but another file depends on it: " + alert_;
        }
      }
    }
    if (result_.validated) result_.rejected.merge(rejected);
  }

  void keep_previous() {
    result_.active = wanted_;
    for (const auto& [name, text] : previous_) {
      if (std::exchange(result_.active[name], text) == text) continue;
      result_.rejected.emplace(name, "`haproxy -c` could not be run to validate the change");
    }
  }

  const FileVersions& versions_;
  const FileChecks& checks_;
  AdditionFiles wanted_;    // the current files, with the previous version of unusable ones
  AdditionFiles previous_;  // the newest usable version that has been active
  std::string alert_;       // from the last validation
  FileSelection result_;
};

}  // namespace

FileSelection select_files(const FileVersions& versions, const FileChecks& checks) {
  return FileSelector{versions, checks}.run();
}

FileSelection select_versions(FileVersions versions, const CulpritSearch& search,
                              const FileChecks& checks) {
  if (versions.current.empty() && versions.active.empty()) return {{}, versions.unreadable, true};
  // A withheld file is rolled back like an edit, so it stays if another file depends on it.
  AdditionFiles withheld;
  for (const auto& [name, text] : versions.current) {
    if (search.is_withheld({ConfigItem::Kind::file, name, digest(text)})) {
      withheld.emplace(name, text);
    }
  }
  for (const auto& [name, text] : withheld) {
    versions.current.erase(name);
    const auto loaded = versions.loaded.find(name);
    if (loaded != versions.loaded.end() && loaded->second != text) versions.current.insert(*loaded);
  }
  const auto screen = [&](const std::string& name, const std::string& text) {
    const ConfigItem item{ConfigItem::Kind::file, name, digest(text)};
    if (search.is_culprit(item)) return std::string{kCulpritReason};
    // A withheld version must not return as the fallback for a later, invalid edit.
    if (search.is_withheld(item) && !withheld.contains(name)) return std::string{kWithheldReason};
    return checks.screen(name, text);
  };
  FileSelection selection = select_files(versions, {screen, checks.validate});
  for (const auto& [name, text] : withheld) selection.rejected[name] = kWithheldReason;
  return selection;
}

void enforce_access_rules(const FileVersions& versions, FileSelection& selection) {
  for (const std::string name : kRuleFiles) {
    const auto rejected = selection.rejected.find(name);
    if (rejected == selection.rejected.end() || selection.active.contains(name)) continue;
    const auto text_in = [&name](const AdditionFiles& files) {
      return files.contains(name) ? files.at(name) : std::string{};
    };
    const auto has_real_rules = [&text_in](const AdditionFiles& files) {
      return text_in(files) != kClosedRules && has_access_rules(text_in(files));
    };
    if (!versions.unreadable.contains(name) && !has_access_rules(text_in(versions.active)) &&
        !has_access_rules(text_in(versions.current))) {
      continue;
    }
    const bool is_open = versions.haproxy_running && text_in(versions.active) != kClosedRules &&
                         text_in(versions.loaded) != kClosedRules;
    // HAProxy may have loaded the active version unnoticed, unless that reload has failed.
    const bool was_refused =
        !has_real_rules(versions.loaded) &&
        (rejected->second == kWithheldReason || rejected->second == kCulpritReason);
    if (is_open && has_real_rules(versions.active) && !was_refused) {
      selection.reload_blocker = name;
      rejected->second += "; the running HAProxy keeps its rules";
    } else if (is_open && !versions.is_loaded_unknown) {
      selection.closed_at_start.insert(name);
    } else {
      selection.active.emplace(name, kClosedRules);
    }
  }
  if (!selection.reload_blocker.empty()) selection.active = versions.active;
}

}  // namespace muster::edge
