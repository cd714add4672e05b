#include "lb/io/kernel/driver.hpp"

#include <algorithm>

#include "lb/core/probe_vip.hpp"

namespace muster::lb {
namespace {

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wnon-virtual-dtor"  // nobody deletes a category; Boost's has none
class Category final : public boost::system::error_category {
 public:
  const char* name() const noexcept override { return "muster.lb"; }
  std::string message(int code) const override {
    switch (static_cast<Errc>(code)) {
      case Errc::not_permitted:
        return "load balancing requires the CAP_NET_ADMIN capability";
      case Errc::no_nftables:
        return "this kernel does not support nf_tables; load or enable CONFIG_NF_TABLES (Linux "
               "5.10 or later for driver nft, 4.19 for ipvs), or use driver ipvs with lb.guard = "
               "\"iptables\"";
      case Errc::no_ipvs:
        return "this kernel does not support IPVS; load or enable CONFIG_IP_VS (modprobe ip_vs), "
               "or use driver nft";
      case Errc::missing_feature:
        return "this kernel is missing a feature that the load balancer requires (nft_nat, "
               "nft_masq, nft_reject, nft_ct; driver nft also requires nft_numgen and Linux 5.10)";
      case Errc::bad_range:
        return "a VIP range must be in CIDR notation, such as 11.0.0.0/8";
      case Errc::range_taken:
        return "load balancing would make that destination unreachable from this node; set "
               "lb.vip_range_v4 or lb.vip_range_v6 to an unused range, the same on all nodes";
      case Errc::no_scheduler:
        return "this kernel does not have the required IPVS scheduler";
      case Errc::bad_driver:
        return "the driver must be auto, ipvs, nft or bpf";
      case Errc::no_bpf_build:
        return "install clang and libbpf-dev (deploy/install-deps build bpf) and rebuild muster, "
               "or use driver nft";
      case Errc::no_bpf:
        return "driver bpf requires Linux 5.14 or later with CONFIG_BPF_SYSCALL and "
               "CONFIG_CGROUP_BPF; upgrade the kernel or use driver nft";
      case Errc::no_bpf_fs:
        return "mount the BPF file system (mount -t bpf bpf /sys/fs/bpf; systemd normally does "
               "this), or use driver nft";
      case Errc::no_cgroup2:
        return "mount cgroup2 (mount -t cgroup2 none /sys/fs/cgroup), run muster outside any "
               "cgroup namespace, set lb.bpf_cgroup to a cgroup2 directory, or use driver nft";
      case Errc::bpf_not_permitted:
        return "driver bpf requires the CAP_BPF and CAP_PERFMON capabilities, the bpf() system "
               "call and write access to /sys/fs/bpf/muster (see docs/reference/data-plane.md)";
      case Errc::ipvs_settings:
        return "muster cannot change these sysctl settings, possibly because it runs in a "
               "container; set them in a file in /etc/sysctl.d (see docs/reference/data-plane.md), "
               "or use driver nft";
      case Errc::no_iptables:
        return "ipset or iptables cannot create the rules that driver ipvs requires (see "
               "docs/reference/data-plane.md)";
      case Errc::no_ipset_helper:
        return "cannot reach muster-ipset, the helper that manages ipsets and iptables; run: "
               "systemctl enable --now muster-ipset.socket";
    }
    return "unknown load balancer error";
  }
};
#pragma GCC diagnostic pop

}  // namespace

const boost::system::error_category& error_category() noexcept {
  static const Category category;
  return category;
}

bool StaleJudge::excludes(const Vip& vip, const Endpoint& backend) const {
  if (const auto found = keep_.find(vip); found != keep_.end()) {
    return !found->second.contains(backend);
  }
  return vip.protocol == Protocol::udp &&
         std::ranges::any_of(swept_ranges_, [&vip](const Prefix& range) {
           return range.contains(vip.endpoint.address);
         });
}

bool StaleJudge::is_stale(const Vip& vip, const Endpoint& backend) const {
  if (!excludes(vip, backend)) return false;
  const std::scoped_lock lock{mutex_};
  return !joined_.contains({vip, backend});
}

void StaleJudge::spare(const std::vector<Command>& commands) {
  const auto joins = [this](const Vip& vip, const Endpoint& backend) {
    if (!excludes(vip, backend)) return;
    const std::scoped_lock lock{mutex_};
    joined_.insert({vip, backend});
  };
  for (const Command& command : commands) {
    if (const auto* put = std::get_if<PutSlot>(&command)) joins(put->vip, put->backend);
    if (const auto* other = std::get_if<ReplaceSlot>(&command)) joins(other->vip, other->backend);
  }
}

bool DriverConfig::is_probe(const Vip& vip) const {
  const auto& vips = range(vip.endpoint.address.family());
  return vips && vip.endpoint == probe_endpoint(*vips);
}

}  // namespace muster::lb
