#include "lb/io/nft/address_vips.hpp"

#include <algorithm>
#include <cerrno>
#include <utility>
#include <variant>

#include "lb/core/probe_vip.hpp"
#include "lb/io/nft/elements.hpp"
#include "lb/io/nft/link.hpp"

namespace muster::lb::nft {
namespace {

bool is_outside(const SchemaOptions& options, const Vip& vip) {
  const IpAddress& address = vip.endpoint.address;
  return address.family() == options.family && !(options.range && options.range->contains(address));
}

/// The self-test's backend is bound to one address, so its responses need no correction.
bool needs_udp_hooks(const SchemaOptions& options, const Vip& vip) {
  return vip.protocol == Protocol::udp && vip.endpoint.address.family() == options.family &&
         !(options.range && vip.endpoint == probe_endpoint(*options.range));
}

}  // namespace

bool AddressVips::is_tracked(const Vip& vip) const {
  const IpAddress& address = vip.endpoint.address;
  return address.family() == range_.address.family() && !range_.contains(address);
}

void AddressVips::reset(const AppliedTable& table) {
  balanced_.clear();
  refused_.clear();
  for (const auto& [vip, applied] : table) {
    if (!is_tracked(vip)) continue;
    if (applied.selector) balanced_.insert(vip);
    if (applied.refuses) refused_.insert(vip);
  }
}

bool AddressVips::apply(std::span<const Command> commands) {
  bool changed = false;
  const auto add = [&](std::set<Vip>& vips, const Vip& vip) {
    if (is_tracked(vip) && vips.insert(vip).second) changed = true;
  };
  const auto remove = [&](std::set<Vip>& vips, const Vip& vip) {
    if (vips.erase(vip) > 0) changed = true;
  };
  for (const Command& command : commands) {
    if (const auto* put = std::get_if<PutSelector>(&command)) add(balanced_, put->vip);
    if (const auto* drop = std::get_if<DropSelector>(&command)) remove(balanced_, drop->vip);
    if (const auto* put = std::get_if<PutRefusal>(&command)) add(refused_, put->vip);
    if (const auto* drop = std::get_if<DropRefusal>(&command)) remove(refused_, drop->vip);
  }
  return changed;
}

std::set<IpAddress> AddressVips::addresses() const {
  std::set<IpAddress> result;
  for (const Vip& vip : balanced_) result.insert(vip.endpoint.address);
  for (const Vip& vip : refused_) result.insert(vip.endpoint.address);
  return result;
}

void write_outside_port(netlink::Writer& out, netlink::Socket& socket, const SchemaOptions& options,
                        const Vip& vip) {
  if (!is_outside(options, vip)) return;
  const Fields key = Fields{}.port_alone(vip.endpoint.port);
  // Without NLM_F_EXCL, because VIPs share ports.
  begin(out, NFT_MSG_NEWSETELEM, NLM_F_CREATE, socket.next_sequence(), nf_family(options.family));
  muster::nft::write_keys(out, {options.table, options.family, std::string{kOutsidePortsSet}},
                          {&key, 1});
  out.end();
}

OptionalRules rules_needed_by(const SchemaOptions& options, const std::set<Vip>& vips) {
  return {std::ranges::any_of(vips, [&](const Vip& vip) { return is_outside(options, vip); }),
          std::ranges::any_of(vips, [&](const Vip& vip) { return needs_udp_hooks(options, vip); })};
}

Result<OptionalRules> read_optional_rules(netlink::Socket& socket, const SchemaOptions& options) {
  OptionalRules found;
  const auto ports =
      dump_set(socket, options.family, options.table, kOutsidePortsSet, [&](const auto& message) {
        each_element(message, [&found](netlink::Bytes) { found.outside = true; });
      });
  if (!ports && ports.error().value() != ENOENT) return ports.error();
  for (const auto& [chain, exists] :
       {std::pair{kUdpResponseHook, &found.udp}, std::pair{kMasqueradeHook, &found.masquerade}}) {
    const auto read =
        read_objects(socket, nf_family(options.family), NFT_MSG_GETCHAIN, options.table, chain,
                     [flag = exists](const auto&) { *flag = true; });
    if (!read) return read.error();
  }
  return found;
}

Result<void> write_missing_rules(netlink::Writer& out, netlink::Socket& socket,
                                 const SchemaOptions& options, const OptionalRules& needed) {
  if (!needed.outside && !needed.udp && !needed.masquerade) return {};
  const auto present = read_optional_rules(socket, options);
  if (!present) return present.error();
  write_optional_rules(out, socket, options,
                       {.outside = needed.outside && !present->outside,
                        .udp = needed.udp && !present->udp,
                        .masquerade = needed.masquerade && !present->masquerade});
  return {};
}

bool has_outside_ports(netlink::Socket& socket, const SchemaOptions& options,
                       const AppliedTable& vips) {
  std::set<unsigned> ports;
  const auto add = [&ports](netlink::Bytes element) {
    const netlink::Bytes key = data_of(element, NFTA_SET_ELEM_KEY);
    if (key.size() == 2) ports.insert((key[0] * 256U) + key[1]);
  };
  (void)dump_set(socket, options.family, options.table, kOutsidePortsSet,
                 [&add](const auto& message) { each_element(message, add); });
  return std::ranges::none_of(vips, [&](const auto& entry) {
    const auto& [vip, applied] = entry;
    return (applied.selector || applied.refuses) && is_outside(options, vip) &&
           !ports.contains(vip.endpoint.port.number());
  });
}

}  // namespace muster::lb::nft
