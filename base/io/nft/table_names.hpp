#pragma once

#include <algorithm>
#include <array>
#include <string_view>

/// The names of muster's nftables tables. Each exists once per address family that it serves.
namespace muster::nft {

inline constexpr const char* kVipTable = "muster";
inline constexpr const char* kIpvsTable = "muster_ipvs";
inline constexpr const char* kOutsideTable = "muster_outside";
inline constexpr const char* kReturnTable = "muster_return";
inline constexpr const char* kDnsTable = "muster_dns";
inline constexpr const char* kContainerTable = "muster_net";
inline constexpr const char* kTunnelTable = "muster_tunnel";
inline constexpr const char* kDirectTable = "muster_direct";
inline constexpr const char* kPolicyTable = "muster_policy";
inline constexpr const char* kSelfTestTable = "muster_self_test";
inline constexpr const char* kWakeTable = "muster_wake";

inline constexpr std::array<std::string_view, 11> kTables{
    kVipTable,    kIpvsTable,   kOutsideTable,  kDnsTable,  kContainerTable, kTunnelTable,
    kDirectTable, kPolicyTable, kSelfTestTable, kWakeTable, kReturnTable};

inline bool is_muster_table(std::string_view name) {
  return std::ranges::find(kTables, name) != kTables.end();
}

}  // namespace muster::nft
