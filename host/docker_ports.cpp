#include "host/docker_ports.hpp"

#include <cstddef>
#include <map>
#include <netinet/in.h>  // must precede the kernel's headers
#include <optional>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_nat.h>
#include <linux/netfilter/xt_tcpudp.h>

#include "base/io/firewall/reader.hpp"
#include "base/io/nft/table_writer.hpp"
#include "base/io/rtnetlink.hpp"

namespace muster::host {
namespace {

enum class LoadedField : std::uint8_t { other, interface, protocol, address, port };

LoadedField field_loaded_by(const firewall::Expression& load, bool v4) {
  if (load.name == "meta") {
    const std::uint32_t key = load.number(NFTA_META_KEY);
    if (key == NFT_META_IIFNAME) return LoadedField::interface;
    return key == NFT_META_L4PROTO ? LoadedField::protocol : LoadedField::other;
  }
  if (load.name != "payload") return LoadedField::other;
  // The offsets are from RFC 791, RFC 8200 and RFC 9293.
  const std::uint32_t offset = load.number(NFTA_PAYLOAD_OFFSET);
  if (load.number(NFTA_PAYLOAD_BASE) == NFT_PAYLOAD_TRANSPORT_HEADER) {
    return offset == 2 ? LoadedField::port : LoadedField::other;
  }
  if (offset == (v4 ? 9U : 6U)) return LoadedField::protocol;
  return offset == (v4 ? 16U : 24U) ? LoadedField::address : LoadedField::other;
}

/// The data of revisions 1 and 2 of the target starts with a nf_nat_range.
std::optional<Endpoint> dnat_destination(const firewall::Expression& target, bool v4) {
  const auto range = target.extension_info<nf_nat_range>();
  const auto port = range ? Port::from(ntohs(range->min_proto.all)) : std::nullopt;
  if (!port) return std::nullopt;
  const auto bytes = target.extension_data().subspan(offsetof(nf_nat_range, min_addr), v4 ? 4 : 16);
  return Endpoint{*rtnl::parse_address(bytes), *port};
}

/// Decodes `[-d HOST] [! -i BRIDGE] -p PROTOCOL --dport PORT -j DNAT --to ADDRESS:PORT`. Depending
/// on its version, iptables encodes the port as a native expression or as a match extension.
std::optional<DockerPort> decode_published_port(const firewall::Rule& rule, bool v4) {
  std::map<LoadedField, netlink::Attribute> equals;
  std::optional<Port> port;
  std::optional<Endpoint> container;
  bool has_proxy = false;
  LoadedField loaded = LoadedField::other;  // by the previous expression
  for (const firewall::Expression& one : rule.expressions()) {
    if (one.name == "cmp" && one.number(NFTA_CMP_OP) == NFT_CMP_EQ) {
      equals[loaded].value = one.constant(NFTA_CMP_DATA);
    } else if (one.name == "cmp" && loaded == LoadedField::interface) {
      has_proxy = true;  // Docker leaves the containers of the same bridge to its proxy
    } else if (one.extension() == "tcp" || one.extension() == "udp") {
      static_assert(offsetof(xt_tcp, dpts) == offsetof(xt_udp, dpts));
      port = Port::from(one.extension_info<xt_udp>().value_or(xt_udp{}).dpts[0]);
    } else if (one.extension() == "DNAT") {
      container = dnat_destination(one, v4);
    }
    loaded = field_loaded_by(one, v4);
  }
  if (!port) port = Port::from(equals[LoadedField::port].u16_be().value_or(0));
  const auto protocol = equals[LoadedField::protocol].u8();
  if (!port || !container || (protocol != IPPROTO_TCP && protocol != IPPROTO_UDP)) return {};
  const IpAddress any = v4 ? IpAddress{IpAddress::V4{}} : IpAddress{IpAddress::V6{}};
  const Endpoint host{rtnl::parse_address(equals[LoadedField::address].value).value_or(any), *port};
  return DockerPort{
      {protocol == IPPROTO_TCP ? Protocol::tcp : Protocol::udp, host}, *container, has_proxy};
}

}  // namespace

Result<std::vector<DockerPort>> read_docker_ports(netlink::Socket& socket) {
  std::vector<DockerPort> ports;
  for (const Family family : {Family::v4, Family::v6}) {
    const auto restart = [&ports, size = std::ssize(ports)] {
      ports.erase(ports.begin() + size, ports.end());
    };
    const auto add = [&](const firewall::Rule& rule) {
      if (const auto port = decode_published_port(rule, family == Family::v4))
        ports.push_back(*port);
    };
    const auto done =
        firewall::read_rules(socket, {nft::nf_family(family), "nat"}, "DOCKER", restart, add);
    if (!done) return done.error();
  }
  return ports;
}

lb::PublishedPorts published_ports(const std::vector<DockerPort>& ports, bool crosses_bridges) {
  lb::PublishedPorts published;
  for (const DockerPort& port : ports) {
    if (crosses_bridges || !port.has_proxy) published.emplace(port.published, port.container);
  }
  return published;
}

}  // namespace muster::host
