#include "lb/io/driver_choice.hpp"

#include "lb/core/driver_limits.hpp"
#include "lb/io/bpf/driver.hpp"
#include "lb/io/ipvs/cleanup.hpp"
#include "lb/io/ipvs/driver.hpp"
#include "lb/io/kernel/routes.hpp"
#include "lb/io/nft/driver.hpp"

namespace muster::lb {
namespace {

/// Describes an address that load balancing would make unreachable, if there is one.
std::string find_unreachable(const DriverConfig& config) {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  for (const auto& range : {config.range_v4, config.range_v6}) {
    if (!range) continue;
    std::string found = socket ? routes::neighbour_in(*socket, *range) : std::string{};
    if (!found.empty()) return found + " overlaps the VIP range " + range->to_string();
    found = find_range_conflict(config.needed, *range);
    if (!found.empty()) return found;
  }
  return {};
}

/// Retries once after a transient error.
OpenResult try_open(std::string_view name, const DriverConfig& config, const std::string& helper) {
  const auto open = [&] {
    if (name == "ipvs") return open_ipvs_driver(config, helper);
    return name == "bpf" ? open_bpf_driver(config) : open_nft_driver(config);
  };
  auto opened = open();
  if (opened || !netlink::is_passing(opened.error().code)) return opened;
  return open();
}

bool may_be_present(const Result<std::size_t>& count) {
  return !count || *count > 0;
}

}  // namespace

bool is_driver_name(std::string_view name) noexcept {
  return name == "auto" || !limits_of(name).driver.empty();
}

OpenResult open_driver(std::string_view name, const DriverConfig& config,
                       const std::string& helper) {
  if (!is_driver_name(name)) return OpenError{Errc::bad_driver};
  if (const std::string lost = find_unreachable(config); !lost.empty()) {
    return OpenError{Errc::range_taken, lost};
  }
  // These checks close their sockets, which would take long after a driver's probes.
  const bool has_nft = may_be_present(count_nft_tables(config.table));
  const bool has_ipvs = may_be_present(ipvs::present({ipvs::guard_table(config.table), helper}));
  auto opened = try_open(name, config, helper);
  if (!opened && name == "auto") {
    const auto [code, detail] = opened.error();
    if (code == Errc::not_permitted || netlink::is_passing(code)) return opened;
    const std::string cause =
        "nft: " + code.message() + (detail.empty() ? "" : " (" + detail + ")");
    opened = try_open("ipvs", config, helper);
    if (!opened) return OpenError{opened.error().code, opened.error().detail + "; " + cause};
    opened->capabilities.passed_over = cause;
  }
  if (opened) opened->host = {helper, opened->capabilities.driver == "ipvs" ? has_nft : has_ipvs};
  return opened;
}

DriverOpener driver_opener(std::string name, std::string helper) {
  return [name = std::move(name), helper = std::move(helper)](const DriverConfig& config) {
    return open_driver(name, config, helper);
  };
}

}  // namespace muster::lb
