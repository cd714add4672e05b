#pragma once

#include <cstddef>
#include <deque>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/id.hpp"
#include "base/problems.hpp"

namespace muster::mesos {

/// The Problem::kind of a hint about `traefik.*` labels.
inline constexpr std::string_view kTraefikLabelKind = "traefik_label";

/// Remembers why labels were ignored, for the diagnosis of an app. Task records contain only the
/// valid labels.
class LabelErrors {
 public:
  static constexpr std::size_t kMaxTasks = 10'000;  // the oldest entry is dropped first
  static constexpr std::size_t kMaxPerTask = 8;

  struct Error {
    std::string kind;  // see Problem::kind
    std::string text;
    friend bool operator==(const Error&, const Error&) = default;
  };

  /// Keeps the problems that concern labels.
  void add(const Problems&);
  bool empty() const noexcept { return errors_.empty(); }
  std::vector<Error> find(const TaskId&) const;

 private:
  std::map<std::string, std::vector<Error>> errors_;  // by `task "ID"`, the start of Problem::where
  std::deque<std::string> order_;
};

}  // namespace muster::mesos
