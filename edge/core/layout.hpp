#pragma once

#include <cstddef>
#include <map>
#include <set>
#include <string>

#include "edge/core/backends.hpp"
#include "edge/core/internal_ports.hpp"
#include "edge/core/routes.hpp"

namespace muster::edge {

/// An app port's requirements for its backend.
struct BackendDemand {
  BackendSpec spec;
  std::size_t instances = 0;
  bool hsts = false;
  Availability availability = Availability::usable;
  Audience audience = Audience::anyone;
  friend auto operator<=>(const BackendDemand&, const BackendDemand&) = default;
};

/// The backend of each app port in the running process (`now`) and in the files (`next`). The two
/// differ for ports that wait for a reload.
struct Layout {
  std::map<AppPort, std::string> now;
  std::map<AppPort, std::string> next;
  std::map<std::string, std::size_t> sizes;  // of all backends in the files, in slots
  std::set<AppPort> waiting;                 // ports that need a reload
  /// At least one kind of backend has few spares left.
  bool short_of_spares = false;
};

/// Assigns a backend to each app port.
///
/// `owners` is the current assignment. Suitable assignments are kept, so the same state always
/// produces the same layout.
Layout plan_layout(const Backends& running, const std::map<std::string, AppPort>& owners,
                   const std::map<AppPort, BackendDemand>& demands);

}  // namespace muster::edge
