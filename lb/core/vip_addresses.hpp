#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "base/cluster_delta.hpp"
#include "base/observation.hpp"
#include "lb/core/backend_index.hpp"
#include "lb/core/reserved_addresses.hpp"

namespace muster::lb {

/// Resolves labels to VIPs, and decides which label owns each VIP.
///
/// A named label has the addresses of its allocation, and those of its former allocations. A
/// literal address is ignored if the cluster uses it otherwise, because every node would divert its
/// traffic. Of several labels with one VIP, a current allocation wins, and then the lowest label.
///
/// The functions that take `touched` add the VIPs whose owner may have changed.
class VipAddresses {
 public:
  /// Further VIPs are ignored until others are removed.
  static constexpr std::size_t kMaxVips = 100'000;

  using Declaration = BackendIndex::OffersByLabel::value_type;

  /// `labels` must outlive this object. Call add() and remove() as its keys change.
  VipAddresses(const BackendIndex::OffersByLabel& labels, std::function<void(Problem)> report)
      : labels_{labels}, report_{std::move(report)} {}

  void add(const VipLabel& label, std::set<Vip>& touched);
  void remove(const VipLabel& label, std::set<Vip>& touched);
  /// Adds the labels that kMaxVips has excluded, as far as they fit now.
  void add_excluded(std::set<Vip>& touched);

  /// Applies the changes of allocations, and of the addresses that the cluster uses.
  void apply(const ClusterDelta& delta, std::set<Vip>& touched);
  /// Adds or removes an address of this node.
  void set_node_address(const IpAddress& address, bool is_present, std::set<Vip>& touched);
  void set_reserved(ReservedAddresses reserved, std::set<Vip>& touched);

  const std::set<IpAddress>& node_addresses() const noexcept { return node_; }
  /// Returns true for the address of a Mesos agent or master.
  bool is_cluster_host(const IpAddress& address) const;
  /// Returns why a label's literal address cannot be a VIP on this node, or an empty string.
  std::string_view rejection_reason(const VipLabel& label) const;
  /// Returns the declared labels that have a rejection_reason().
  const std::set<VipLabel>& rejected() const noexcept { return rejected_; }
  /// Returns the VIPs that the label stands for, whether or not a task declares it.
  std::vector<Vip> vips_of(const VipLabel& label) const;

  bool is_declared(const Vip& vip) const { return claims_.contains(vip); }
  /// `vip` must be declared.
  const Declaration& owner(const Vip& vip) const { return *claims_.at(vip).begin()->second; }
  std::size_t size() const noexcept { return claims_.size(); }
  /// Counts the labels that have both an IPv4 and an IPv6 address.
  std::size_t dual_stack_count() const noexcept { return dual_stack_.size(); }
  /// Returns the declared VIPs, sorted.
  std::vector<Vip> vips() const;
  /// Returns the declared VIPs of the labels with this address or name, sorted. The name may omit
  /// its framework, and the result may include similar names.
  std::vector<Vip> vips_of_host(const std::string& host) const;

 private:
  using Host = decltype(VipLabel::host);
  /// Counts the users of an address, by kind.
  struct Users {
    std::size_t hosts = 0;  // agents and masters
    std::size_t names = 0;
    std::size_t schedulers = 0;
    std::size_t static_backends = 0;
    friend bool operator==(const Users&, const Users&) = default;
  };
  struct VipHash {
    std::size_t operator()(const Vip& vip) const noexcept {
      return std::hash<IpAddress>{}(vip.endpoint.address) + vip.endpoint.port.number();
    }
  };
  /// True for a former allocation, which therefore sorts last.
  using ClaimKey = std::pair<bool, VipLabel>;

  void count_servers(const ClusterDelta& delta, std::set<Vip>& touched);
  void count_user(const IpAddress& address, std::size_t Users::*kind, bool is_added,
                  std::set<Vip>& touched);
  void apply_allocation(const Change<VipAllocation>& change, std::set<Vip>& touched);
  void apply_former(const Change<FormerVip>& change, std::set<Vip>& touched);
  /// Removes the labels of `host`, calls `update`, and adds them again.
  template <class Update>
  void resolve_again(const Host& host, std::set<Vip>& touched, Update update);
  bool is_former(const VipLabel& label, const Vip& vip) const;

  const BackendIndex::OffersByLabel& labels_;
  std::function<void(Problem)> report_;
  std::set<IpAddress> node_;
  ReservedAddresses reserved_;
  std::map<IpAddress, Users> users_;  // only used addresses
  std::map<VipName, VipAllocation> allocations_;
  std::map<VipName, std::vector<IpAddress>> former_;
  /// No inner map is empty. The status of one VIP takes some twenty lookups.
  std::unordered_map<Vip, std::map<ClaimKey, const Declaration*>, VipHash> claims_;
  std::set<VipLabel> excluded_;  // by kMaxVips
  std::set<VipLabel> rejected_;
  std::set<VipLabel> dual_stack_;
};

}  // namespace muster::lb
