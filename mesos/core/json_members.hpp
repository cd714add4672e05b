#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <optional>
#include <simdjson.h>
#include <string_view>

// Lookups in parsed JSON objects that accept both of Mesos's formats: /state and the protobuf-based
// v1 API.
namespace muster::mesos {

using Found = std::optional<simdjson::dom::element>;

/// The members of a task that muster reads, found in one pass. The first of duplicate keys wins.
class TaskMembers {
 public:
  explicit TaskMembers(simdjson::dom::object task);

  Found task_id, id, agent_id, slave_id, framework_id, executor_id, state, name;
  Found health_check, discovery, resources, container, statuses, labels;

 private:
  Found* field_for(std::string_view key) noexcept;
};

[[gnu::always_inline]] inline bool is_key(std::string_view key, std::string_view wanted) noexcept {
  return key.size() == wanted.size() && std::memcmp(key.data(), wanted.data(), wanted.size()) == 0;
}

/// Returns the values of `keys`, in that order, found in one pass.
///
/// The functions that take keys are inlined, so that the comparison with a literal needs no call.
template <class... Keys>
[[gnu::always_inline]] inline std::array<Found, sizeof...(Keys)> members_of(
    simdjson::dom::object object, Keys... keys) {
  std::array<Found, sizeof...(Keys)> out;
  std::size_t missing = out.size();
  for (const auto [key, value] : object) {
    std::size_t at = 0;
    const bool wanted = ((is_key(key, keys) || (++at, false)) || ...);
    if (!wanted || out[at]) continue;
    out[at] = value;
    if (--missing == 0) break;
  }
  return out;
}

/// Returns true, and sets `out`, if the member exists and is an object.
[[gnu::always_inline]] inline bool member(simdjson::dom::object object, std::string_view key,
                                          simdjson::dom::object& out) {
  const Found found = members_of(object, key).front();
  return found && found->get(out) == simdjson::SUCCESS;
}

/// Reads `"key":[…]` or protobuf's nested `"key":{"key":[…]}`. `found` is the outer value.
[[gnu::always_inline]] inline bool list(Found found, std::string_view key,
                                        simdjson::dom::array& out) {
  simdjson::dom::object nested;
  if (found && found->get(nested) == simdjson::SUCCESS) found = members_of(nested, key).front();
  return found && found->get(out) == simdjson::SUCCESS;
}
[[gnu::always_inline]] inline bool list(simdjson::dom::object object, std::string_view key,
                                        simdjson::dom::array& out) {
  return list(members_of(object, key).front(), key, out);
}

/// Returns an empty string if the value is absent or not a string.
inline std::string_view as_text(const Found& found) {
  std::string_view text;
  return found && found->get(text) == simdjson::SUCCESS ? text : std::string_view{};
}
[[gnu::always_inline]] inline std::string_view text_member(simdjson::dom::object object,
                                                           std::string_view key) {
  return as_text(members_of(object, key).front());
}

/// Reads an ID given as `"x"` or `{"value":"x"}`. Returns an empty string for anything else.
std::string_view id_text(simdjson::dom::element element);
/// Returns the first valid ID of the two.
std::string_view id_text(const Found& one, const Found& other = {});

std::optional<std::uint64_t> whole_number(const Found& found);
std::optional<std::uint64_t> whole_number(simdjson::dom::object object, std::string_view key);

}  // namespace muster::mesos
