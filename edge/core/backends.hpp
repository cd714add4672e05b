#pragma once

// The backends of HAProxy 2.6 have their definition from the start, and so have the servers in
// them: neither can be added safely while it runs. So there are more of both than are needed.
//
// An ordinary app takes a spare backend of its kind, as "http_7". An app that wants what no kind
// has gets one of its own with the next reload. It is named by what it says, "own_3f9c…": another
// text is another backend, and whether HAProxy has it shows in the name.

#include <compare>
#include <cstddef>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "edge/core/routes.hpp"
#include "edge/core/rules.hpp"

namespace muster::edge {

/// What ordinary backends have in common that can take each other's apps.
struct Kind {
  Mode mode = Mode::http;
  Balance balance = Balance::round_robin;
  bool sticky = false;  // http alone
  friend auto operator<=>(const Kind&, const Kind&) = default;
};

struct Spares {
  Kind kind;
  std::string_view name;     // what the names of its backends begin with
  std::size_t backends = 0;  // so many are free in what HAProxy starts with
};
/// Every kind there is.
std::span<const Spares> all_kinds() noexcept;

/// Slots of a backend that nobody has yet.
inline constexpr std::size_t kSpareSlots = 10;

/// The definition of a backend that a port wants.
struct Definition {
  std::optional<Kind> kind;  // none: one of its own
  std::string own;           // the name of that
  bool restricted = false;   // has access rules, so an ordinary backend must not serve it
  friend auto operator<=>(const Definition&, const Definition&) = default;
};
Definition definition_of(const AppPort&, const PortRules&);

/// A short name for a text.
std::string digest(std::string_view text);

std::string backend_name(const Kind&, std::size_t number);
struct OrdinaryName {
  Kind kind;
  std::size_t number = 0;
};
/// Empty for any other name.
std::optional<OrdinaryName> ordinary_name(std::string_view name) noexcept;
bool is_own_name(std::string_view name) noexcept;

/// A place for an instance in a backend.
struct Slot {
  std::optional<Endpoint> at;  // none: it has never had one
  bool serves = false;
  /// It takes no new connections, and may still have old ones. Another address would be theirs,
  /// too.
  bool busy = false;
  friend auto operator<=>(const Slot&, const Slot&) = default;
};
using Slots = std::vector<Slot>;
/// By name.
using Backends = std::map<std::string, Slots>;

/// The name of a slot in HAProxy: "s1" for the first.
std::string slot_name(std::size_t index);
/// Empty for any other name.
std::optional<std::size_t> slot_index(std::string_view name) noexcept;

}  // namespace muster::edge
