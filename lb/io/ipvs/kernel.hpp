#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lb/core/weights.hpp"
#include "lb/io/ipvs/guard.hpp"
#include "lb/io/ipvs/messages.hpp"
#include "lb/io/kernel/driver.hpp"
#include "lb/io/kernel/routes.hpp"

/// What of the IPVS driver's is in the kernel, read whole: three places have to be put together.
namespace muster::lb::ipvs {

struct Kept {
  std::string scheduler = {};
  std::uint32_t affinity_seconds = 0;
  Weights weights = {};  // 0: takes no new connections, and stays until its old ones have ended
};

/// Sets of both tables together.
struct GuardSets {
  std::set<Vip> vips;  // whose IPVS service is ours
  std::set<Vip> refused;
  std::set<IpAddress> addresses;
  std::set<IpAddress> hairpin;
};

struct Known final : KernelState::Own {
  std::map<Vip, Kept> services;
  std::set<Vip> foreign;         // services that are not ours
  std::vector<Prefix> networks;  // that the guard has for ranges of Vips, as far as it tells
  GuardSets sets;
  std::vector<routes::Route> routes;
  /// Backends of weight 0 that no connection is left to.
  std::set<std::pair<Vip, Endpoint>> idle;
  std::map<Vip, std::map<Endpoint, std::uint64_t>> connections;  // ever, to each backend
  std::uint64_t open = 0;  // tcp connections, over all our services
  int tables = 0;          // of the guard's, one for each family
  std::size_t repaired_tables = 0;
  bool intact = true;  // they are as the guard and our changes leave them
};

struct Layout {
  std::string table;                 // guard_table()
  std::string helper{kIpsetHelper};  // where muster-ipset listens
  std::optional<Prefix> range_v4 = {};
  std::optional<Prefix> range_v6 = {};
  const std::optional<Prefix>& range(Family family) const {
    return family == Family::v4 ? range_v4 : range_v6;
  }
  bool hears_unanswered = true;
  bool accepts = false;  // DriverConfig::forward_accept
  GuardOptions guard(Family family) const {
    return {table, family, range(family), hears_unanswered};
  }
};

class Guard;

/// Reads services, what stands around them, and routes. A service is ours if its address is in the
/// range, or on a route of ours, or its Vip or address in a set of the guard's: one of these is
/// written before the service is. Without a `guard` any guard's sets count.
Result<Known> read_kernel(const Layout& layout, Guard* guard = nullptr);

/// Services of ours, and others', into `known`, whose sets and routes are filled in already.
Result<void> read_services(Link& link, const Layout& layout, Known& known);

/// Before Linux 5.9 a new connection from a port whose last one is in TIME_WAIT goes where that
/// went (`reuse_sticks`), be it to a backend of weight 0. There a backend has drained when none is
/// established: one that waits for the end only would draw new ones to whoever is gone. It costs
/// those whose client has closed its half and still listens.
bool has_drained(const Destination& destination, bool reuse_sticks);

inline constexpr const char* kSettings = "/proc/sys/net/ipv4/vs";

/// Makes the settings what they have to be; returns how many were other. What an older kernel does
/// not have is left out. Errors: Errc::ipvs_settings, if some are other and cannot be written, as
/// in a container; `detail` names them.
Result<std::size_t> set_sysctls(std::string& detail, const std::string& folder = kSettings);
/// The same without writing anything: whether it could be done.
Result<std::size_t> check_sysctls(std::string& detail, const std::string& folder = kSettings);

}  // namespace muster::lb::ipvs
