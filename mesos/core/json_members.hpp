#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <optional>
#include <simdjson.h>
#include <string_view>

// Members of parsed objects, in whichever of Mesos' spellings they are.
namespace muster::mesos {

using Found = std::optional<simdjson::dom::element>;

/// What is read of a task, found in one pass over its members; of equal keys the first counts.
class TaskMembers {
 public:
  explicit TaskMembers(simdjson::dom::object task);

  Found task_id, id, agent_id, slave_id, framework_id, state, name;
  Found health_check, discovery, resources, container, statuses, labels;

 private:
  Found* place_of(std::string_view key) noexcept;
};

[[gnu::always_inline]] inline bool is_key(std::string_view key, std::string_view wanted) noexcept {
  return key.size() == wanted.size() && std::memcmp(key.data(), wanted.data(), wanted.size()) == 0;
}

/// The same of a smaller object: the values of `keys`, in their order.
///
/// Whatever takes a key here is inlined: with a literal the compiler then knows the size that
/// it compares, and needs no call.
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

/// Whether it is there, and an object.
[[gnu::always_inline]] inline bool member(simdjson::dom::object object, std::string_view key,
                                          simdjson::dom::object& out) {
  const Found found = members_of(object, key).front();
  return found && found->get(out) == simdjson::SUCCESS;
}

/// `"key":[…]`, or one level down as protobuf has it: `"key":{"key":[…]}`. `found` is the first.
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

/// Empty if it is absent or something else.
inline std::string_view as_text(const Found& found) {
  std::string_view text;
  return found && found->get(text) == simdjson::SUCCESS ? text : std::string_view{};
}
[[gnu::always_inline]] inline std::string_view text_member(simdjson::dom::object object,
                                                           std::string_view key) {
  return as_text(members_of(object, key).front());
}

/// `"x"` or `{"value":"x"}`; empty if it is no id.
std::string_view id_text(simdjson::dom::element element);
/// Of the first that has one.
std::string_view id_text(const Found& one, const Found& other = {});

std::optional<std::uint64_t> whole_number(const Found& found);
std::optional<std::uint64_t> whole_number(simdjson::dom::object object, std::string_view key);

}  // namespace muster::mesos
