#pragma once

#include <optional>
#include <simdjson.h>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>

#include "mesos/core/task_info.hpp"

// Reading of parsed elements; of this folder only these two and elements.cpp see simdjson.
namespace muster::mesos {

/// The ids of agents and frameworks: each stands at every one of their tasks, and all of these
/// share one text.
class OwnerIds {
 public:
  AgentId agent(std::string_view text) { return shared(agents_, text); }
  FrameworkId framework(std::string_view text) { return shared(frameworks_, text); }

 private:
  template <class Id>
  using Known = std::unordered_map<std::string_view, Id>;  // a key is the text of its id

  template <class Id>
  static Id shared(Known<Id>& known, std::string_view text) {
    const auto found = known.find(text);
    if (found != known.end()) return found->second;
    const Id id{std::string{text}};
    return known.emplace(id.str(), id).first->second;
  }

  Known<AgentId> agents_;
  Known<FrameworkId> frameworks_;
};

/// `"x"` or `{"value":"x"}`; nothing if absent, empty or longer than kMaxText.
std::optional<std::string> id_value(simdjson::dom::element element);
std::optional<std::string> id_member(simdjson::dom::object object, std::string_view key);
std::optional<TaskState> state_member(simdjson::dom::object object, std::string_view key);

/// Of a task in either spelling; nothing if a part of it is missing.
std::optional<TaskKey> task_key_from_json(simdjson::dom::object task);
std::optional<std::pair<TaskKey, TaskInfo>> task_from_json(simdjson::dom::object task,
                                                           OwnerIds& owners, Problems& problems);
/// Parses the `labels` of a pod's executor. Only the fields that labels set are filled in.
TaskInfo pod_labels_from_json(simdjson::dom::element labels, std::string_view executor,
                              Problems& problems);
/// `task` is its id, for Problems.
StatusInfo status_from_json(simdjson::dom::object status, std::string_view task,
                            Problems& problems);

}  // namespace muster::mesos
