#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lb/core/return_mode.hpp"
#include "lb/core/service.hpp"
#include "lb/core/weights.hpp"

namespace muster::lb {

class VipTable;

struct VipStatus {
  std::string name;
  Vip vip;
  struct B {
    Endpoint endpoint;
    std::uint16_t weight = 0;       // as declared, or 0 if the kernel sends it no new connections
    std::uint64_t connections = 0;  // since the daemon started or the backend joined
    bool rests = false;             // it is ejected because connections failed
    bool starts = false;            // it is in slow start
    bool stands_by = false;         // closer backends or those of another app are preferred
    bool pending = false;  // the kernel is outdated; a backend that awaits removal has weight 1
    std::optional<Endpoint> host_endpoint = {};  // the published port of a local container
    bool host_down = false;
    bool last_resort = false;  // by its task's state; see TaskPreference
    bool fails = false;        // connections from this node are refused or time out
    bool refuses = false;      // the former
    double share = 0;          // of this node's new connections, from 0 to 1
    std::optional<std::uint64_t> open_connections = {};  // only with least_connections
    std::optional<std::uint8_t> canary_percent = {};     // that applies to its app
    /// Set for the backend of a `[[vip]]` entry: its DNS name, or empty for a literal address.
    std::optional<std::string> source = {};
  };
  std::vector<B> backends;
  /// New connections since the daemon started, including those to former backends. The counts of
  /// IPVS and of container namespaces can be 10 s old.
  std::uint64_t connections = 0;
  bool quarantined = false;  // the kernel rejects updates of this VIP
  Policy policy = Policy::random;
  std::uint32_t affinity_seconds = 0;  // 0: no session affinity
  std::optional<std::uint8_t> canary_percent = {};
  bool is_split = false;              // both a canary and the main app receive connections
  std::string_view policy_note = {};  // why `policy` is not the requested one; a literal
  std::optional<ReturnMode> direct_return = {};  // set if the VIP has that option
};

/// Returns the VIP's status for a kernel that matches the table. It has no connection counts.
VipStatus planned_status(const VipTable& table, const Vip& vip);

/// Like planned_status(), but sets only the names, and each backend's endpoint and weight.
VipStatus brief_status(const VipTable& table, const Vip& vip);

/// Returns the mode of a VIP with the option `direct_return`, on a node with `lb.direct_return`.
/// `installed` has the modes of the ReturnPlan that is in the kernel.
ReturnMode current_return_mode(const VipStatus& planned,
                               const std::map<Vip, ReturnMode>& installed);

/// Adjusts a planned status to the sorted backends that the kernel sends new connections to.
void compare_with_kernel(VipStatus& status, const std::vector<Endpoint>& in_kernel);

/// Sets each backend's share from its part of the weights.
void set_shares(VipStatus& status, const Weights& weights);

}  // namespace muster::lb
