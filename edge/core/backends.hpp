#pragma once

// HAProxy 2.6 cannot safely add backends or servers at run time, so the configuration contains
// spares of both.
//
// An app with common settings takes a pooled backend of its kind, such as "http_7". An app with
// other settings gets a dedicated backend at the next reload. That backend is named after a digest
// of its configuration ("own_3f9c…"), so the name shows whether HAProxy has the current version.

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

/// The settings that interchangeable backends share.
struct BackendKind {
  Mode mode = Mode::http;
  Balance balance = Balance::round_robin;
  bool sticky = false;  // HTTP only
  friend auto operator<=>(const BackendKind&, const BackendKind&) = default;
};

/// The unassigned backends of one kind that the configuration keeps in reserve.
struct SparePool {
  BackendKind kind;
  std::string_view name;     // prefix of the backend names
  std::size_t backends = 0;  // number of spares after a reload
};
/// Returns all kinds of pooled backends.
std::span<const SparePool> spare_pools() noexcept;

/// The number of server slots in a spare backend.
inline constexpr std::size_t kSpareSlots = 10;

/// The backend that an app port requires.
struct BackendSpec {
  std::optional<BackendKind> kind;  // unset for a dedicated backend
  std::string dedicated_name;       // name of the dedicated backend
  /// The port has access rules, so it must not keep a pooled backend while it waits for the reload
  /// that adds its dedicated backend.
  bool restricted = false;
  friend auto operator<=>(const BackendSpec&, const BackendSpec&) = default;
};
BackendSpec backend_spec_of(const AppPort&, const PortRules&);

/// Returns a short hexadecimal hash.
std::string digest(std::string_view text);

std::string backend_name(const BackendKind&, std::size_t number);
/// The parts of a pooled backend's name, such as "http_7".
struct PooledName {
  BackendKind kind;
  std::size_t number = 0;
};
/// Parses the name of a pooled backend. Returns nothing for other names.
std::optional<PooledName> parse_pooled_name(std::string_view name) noexcept;
bool is_dedicated_backend(std::string_view name) noexcept;

/// A server entry in a backend, which holds one instance.
struct Slot {
  std::optional<Endpoint> endpoint;  // unset if never used
  bool enabled = false;              // receives new requests
  /// The slot is draining. Its address must not change while it may have open connections.
  bool busy = false;
  friend auto operator<=>(const Slot&, const Slot&) = default;
};
using Slots = std::vector<Slot>;
/// Slots by backend name.
using Backends = std::map<std::string, Slots>;

/// Returns the server name of a slot: "s1" for index 0.
std::string slot_name(std::size_t index);
/// Parses a server name. Returns nothing for other names.
std::optional<std::size_t> slot_index(std::string_view name) noexcept;

}  // namespace muster::edge
