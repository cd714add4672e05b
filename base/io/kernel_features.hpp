#pragma once

#include <cstdint>
#include <set>

#include "base/io/netlink.hpp"
#include "base/result.hpp"

/// Finds and names the optional kernel features that muster uses. The kernel reports a missing
/// feature only as "No such file or directory", "Invalid argument" or "Operation not supported".
namespace muster {

enum class KernelFeature : std::uint8_t {
  nf_tables,
  nft_chain_nat,
  nft_compat,
  nft_counter,
  nft_ct,
  nft_fib_ipv4,
  nft_fib_ipv6,
  nft_hash,
  nft_masq,
  nft_nat,
  nft_numgen,
  nft_objref,
  nft_reject_ipv4,
  nft_reject_ipv6,
  nftables_of_linux_5_10,
  conntrack_netlink,
  veth,
  vxlan,
  nft_dup_ipv4,
  nft_dup_ipv6,
};
using KernelFeatures = std::set<KernelFeature>;

/// Compares the running kernel's version. Prefer a probe, because vendors backport features.
bool is_linux_older_than(unsigned major, unsigned minor);

/// Returns an error whose message names the features, their modules and the fix. Its value differs
/// from every errno value. `features` must not be empty.
ErrorCode missing_features_error(const KernelFeatures& features);
bool is_missing_features_error(const ErrorCode& error) noexcept;

/// Returns the features that the messages of an nftables batch use.
KernelFeatures features_used_by(netlink::Bytes batch);

/// Returns those of `features` that the kernel does not have and cannot load. The probes change
/// nothing, but need CAP_NET_ADMIN. A feature whose probe fails for another reason is not returned.
/// `netfilter` is a NETLINK_NETFILTER socket without a request in progress.
KernelFeatures find_missing_features(netlink::Socket& netfilter, const KernelFeatures& features);

/// Returns an error that names the features for whose lack the kernel rejected an nftables batch.
/// Returns `error` if the rejection has another cause.
ErrorCode explain_rejected_batch(netlink::Socket& netfilter, netlink::Bytes batch,
                                 const ErrorCode& error);

/// Returns true if this process is in a user namespace, and the kernel rejects nftables rules that
/// change packet headers there. Recent kernels do that with EPERM, even for CAP_NET_ADMIN.
bool are_header_changes_forbidden();

/// The cause to report if are_header_changes_forbidden() is true.
inline constexpr const char* kHeaderChangesForbidden =
    "this kernel forbids nftables rules that change packet headers in a user namespace";

}  // namespace muster
