#include "network/io/overlay/tunnel_guard.hpp"

#include <netinet/in.h>  // conflicts with the kernel headers if it follows them
#include <string>
#include <vector>

#include <linux/netfilter.h>

#include "base/io/nft/owned_table.hpp"
#include "base/io/nft/table_names.hpp"
#include "base/io/nft/table_writer.hpp"
#include "base/io/vxlan/source_filter.hpp"

namespace muster::network {
namespace {

constexpr std::int32_t kMemberNatPriority = 99;  // before the masquerading of muster_net (100)

std::string guard_comment(const TunnelPlan& plan) {
  return "muster tunnel, schema 2, " + plan.self.to_string() + ' ' + std::to_string(plan.port);
}

class GuardTable : private vxlan::SourceFilterWriter {
 public:
  GuardTable(netlink::Writer& out, netlink::Socket& socket, const TunnelPlan& plan)
      : SourceFilterWriter{out, socket, nft::kTunnelTable, plan.self, plan.port}, plan_{plan} {}

  void write() {
    table(guard_comment(plan_));
    write_source_filter();
    masquerade_to_members();
  }

 private:
  /// Containers' connections to members are masqueraded even within `no_masquerade`. The member
  /// would otherwise respond through the tunnel, and strict rp_filter drops such traffic.
  void masquerade_to_members() {
    constexpr std::string_view kDockerBridgePrefix = "d-";
    hook("postrouting", NF_INET_POST_ROUTING, "nat", kMemberNatPriority);
    for (const std::string_view prefix : {kInterfacePrefix, kDockerBridgePrefix}) {
      rule("postrouting", [&] {
        match_name_prefix(NFT_META_IIFNAME, prefix);
        load_destination(nft::kReg);
        must_be_in(vxlan::kMemberSet);
        masquerade();
      });
    }
  }

  const TunnelPlan& plan_;
};

}  // namespace

Result<std::size_t> TunnelGuard::reconcile(netlink::Socket& socket, const TunnelPlan& plan,
                                           bool verify) {
  const std::string comment = guard_comment(plan);
  if (!verify && applied_comment_ == comment && applied_members_ == plan.members) {
    return std::size_t{0};
  }
  auto changed = nft::reconcile_tables(socket, [&](Family family) {
    if (family != plan.self.family()) return nft::TableSpec{nft::kTunnelTable, family};
    return nft::TableSpec{nft::kTunnelTable, family,
                          [&](netlink::Writer& out) {
                            GuardTable{out, socket, plan}.write();
                          },
                          [&](netlink::Writer& out) {
                            vxlan::write_members(out, socket, nft::kTunnelTable, plan.self.family(),
                                                 plan.members);
                          }};
  });
  applied_comment_ = changed ? comment : "";
  applied_members_ = plan.members;
  return changed;
}

}  // namespace muster::network
