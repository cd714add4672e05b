#include "network/io/overlay/kernel_requirements.hpp"

#include "network/io/policy/policy_schema.hpp"
#include "network/io/rules_schema.hpp"

namespace muster::network {

KernelFeatures overlay_requirements(netlink::Socket& netfilter, const NodeFile& node) {
  netlink::Writer out;
  for (const Family family : families_in_use(node)) write_table(out, netfilter, node, family);
  KernelFeatures features = features_used_by(out.bytes());
  features.insert({KernelFeature::conntrack_netlink, KernelFeature::veth, KernelFeature::vxlan});
  return features;
}

KernelFeatures policy_requirements(netlink::Socket& netfilter, const NodeFile& node) {
  netlink::Writer out;
  for (const Family family : families_in_use(node)) {
    policy_schema::Writer{out, netfilter, family}.add_table(node, {});
  }
  KernelFeatures features = features_used_by(out.bytes());
  for (const KernelFeature shared : overlay_requirements(netfilter, node)) features.erase(shared);
  return features;
}

}  // namespace muster::network
