#include "mesos/core/json_members.hpp"

#include "mesos/core/task_info.hpp"

namespace muster::mesos {

namespace dom = simdjson::dom;

TaskMembers::TaskMembers(dom::object task) {
  for (const auto [key, value] : task) {
    Found* const field = field_for(key);
    if (field != nullptr && !*field) *field = value;
  }
}

Found* TaskMembers::field_for(std::string_view key) noexcept {
  switch (key.size()) {
    case 2:
      return is_key(key, "id") ? &id : nullptr;
    case 4:
      return is_key(key, "name") ? &name : nullptr;
    case 5:
      return is_key(key, "state") ? &state : nullptr;
    case 6:
      return is_key(key, "labels") ? &labels : nullptr;
    case 7:
      return is_key(key, "task_id") ? &task_id : nullptr;
    case 8:
      if (is_key(key, "agent_id")) return &agent_id;
      if (is_key(key, "slave_id")) return &slave_id;
      return is_key(key, "statuses") ? &statuses : nullptr;
    case 9:
      if (is_key(key, "resources")) return &resources;
      if (is_key(key, "container")) return &container;
      return is_key(key, "discovery") ? &discovery : nullptr;
    case 11:
      return is_key(key, "executor_id") ? &executor_id : nullptr;
    case 12:
      if (is_key(key, "framework_id")) return &framework_id;
      return is_key(key, "health_check") ? &health_check : nullptr;
    default:
      return nullptr;
  }
}

std::string_view id_text(dom::element element) {
  std::string_view text;
  dom::object wrapped;
  if (element.get(wrapped) == simdjson::SUCCESS) {
    text = text_member(wrapped, "value");
  } else if (element.get(text) != simdjson::SUCCESS) {
    return {};
  }
  return text.size() <= kMaxText ? text : std::string_view{};
}

std::string_view id_text(const Found& one, const Found& other) {
  const std::string_view text = one ? id_text(*one) : std::string_view{};
  return text.empty() && other ? id_text(*other) : text;
}

std::optional<std::uint64_t> whole_number(const Found& found) {
  std::uint64_t number = 0;
  if (found && found->get(number) == simdjson::SUCCESS) return number;
  double real = 0;
  if (!found || found->get(real) != simdjson::SUCCESS || real < 0 || real > 4294967295.0) {
    return std::nullopt;
  }
  number = static_cast<std::uint64_t>(real);
  return static_cast<double>(number) == real ? std::optional{number} : std::nullopt;
}
std::optional<std::uint64_t> whole_number(dom::object object, std::string_view key) {
  return whole_number(members_of(object, key).front());
}

}  // namespace muster::mesos
