#include "host/docker_ports.hpp"

#include <cstddef>
#include <netinet/in.h>  // must precede the kernel's headers
#include <optional>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_nat.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nf_tables_compat.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/xt_tcpudp.h>

#include "base/io/nft/table_writer.hpp"
#include "base/io/nft/tables.hpp"
#include "base/io/rtnetlink.hpp"

namespace muster::host {
namespace {

std::optional<Port> big_endian_port(netlink::Bytes bytes) {
  return Port::from(netlink::Attribute{0, bytes}.u16_be().value_or(0));
}

/// Decodes `[-d HOST] [! -i BRIDGE] -p PROTOCOL --dport PORT -j DNAT --to ADDRESS:PORT`. Depending
/// on its version, iptables encodes the port as a native expression or as a match extension.
class DnatRuleDecoder {
 public:
  explicit DnatRuleDecoder(Family family)
      : v4_{family == Family::v4},
        host_{v4_ ? IpAddress{IpAddress::V4{}} : IpAddress{IpAddress::V6{}}} {}

  std::optional<DockerPort> decode(netlink::Bytes expressions) {
    netlink::Attributes list{expressions};
    while (const auto expression = list.next()) {
      data_ = netlink::find(expression->value, NFTA_EXPR_DATA).value;
      const std::string_view name = netlink::find(expression->value, NFTA_EXPR_NAME).text();
      if (name == "cmp") read_comparison();
      if (name == "match") read_match();
      if (name == "target") read_target();
      loaded_ = name == "meta" ? meta_field() : name == "payload" ? header_field() : Field::other;
    }
    if (!protocol_ || !port_ || !container_) return std::nullopt;
    return DockerPort{{*protocol_, {host_, *port_}}, *container_, has_proxy_};
  }

 private:
  enum class Field : std::uint8_t { other, interface, protocol, address, port };

  std::optional<std::uint32_t> number(std::uint16_t type) const {
    return netlink::find(data_, type).u32_be();
  }

  Field meta_field() const {
    if (number(NFTA_META_KEY) == NFT_META_IIFNAME) return Field::interface;
    return number(NFTA_META_KEY) == NFT_META_L4PROTO ? Field::protocol : Field::other;
  }

  /// The offsets are from RFC 791, RFC 8200 and RFC 9293.
  Field header_field() const {
    const auto offset = number(NFTA_PAYLOAD_OFFSET);
    if (number(NFTA_PAYLOAD_BASE) == NFT_PAYLOAD_TRANSPORT_HEADER) {
      return offset == 2U ? Field::port : Field::other;
    }
    if (offset == (v4_ ? 9U : 6U)) return Field::protocol;
    return offset == (v4_ ? 16U : 24U) ? Field::address : Field::other;
  }

  void read_comparison() {
    const netlink::Bytes value =
        netlink::find(netlink::find(data_, NFTA_CMP_DATA).value, NFTA_DATA_VALUE).value;
    // Docker leaves the containers of the same bridge to its proxy, if it has one.
    if (loaded_ == Field::interface && number(NFTA_CMP_OP) == NFT_CMP_NEQ) has_proxy_ = true;
    if (number(NFTA_CMP_OP) != NFT_CMP_EQ || value.empty()) return;
    if (loaded_ == Field::protocol && value[0] == IPPROTO_TCP) protocol_ = Protocol::tcp;
    if (loaded_ == Field::protocol && value[0] == IPPROTO_UDP) protocol_ = Protocol::udp;
    if (loaded_ == Field::address) host_ = rtnl::parse_address(value).value_or(host_);
    if (loaded_ == Field::port) port_ = big_endian_port(value);
  }

  void read_match() {
    static_assert(offsetof(xt_tcp, dpts) == offsetof(xt_udp, dpts));
    const std::string_view name = netlink::find(data_, NFTA_MATCH_NAME).text();
    const netlink::Bytes info = netlink::find(data_, NFTA_MATCH_INFO).value;
    if ((name != "tcp" && name != "udp") || info.size() < sizeof(xt_udp)) return;
    const netlink::Attribute first{0, info.subspan(offsetof(xt_udp, dpts), 2)};
    port_ = Port::from(first.u16().value_or(0));
  }

  /// The data of revisions 1 and 2 of the target starts with a nf_nat_range.
  void read_target() {
    const netlink::Bytes info = netlink::find(data_, NFTA_TARGET_INFO).value;
    if (netlink::find(data_, NFTA_TARGET_NAME).text() != "DNAT") return;
    if (info.size() < sizeof(nf_nat_range)) return;
    const auto address =
        rtnl::parse_address(info.subspan(offsetof(nf_nat_range, min_addr), v4_ ? 4 : 16));
    const auto port = big_endian_port(info.subspan(offsetof(nf_nat_range, min_proto), 2));
    if (address && port) container_ = Endpoint{*address, *port};
  }

  bool v4_;
  IpAddress host_;
  netlink::Bytes data_;          // of the current expression
  Field loaded_ = Field::other;  // by the previous expression
  std::optional<Protocol> protocol_;
  std::optional<Port> port_;
  std::optional<Endpoint> container_;
  bool has_proxy_ = false;
};

}  // namespace

Result<std::vector<DockerPort>> read_docker_ports(netlink::Socket& socket) {
  std::vector<DockerPort> ports;
  for (const Family family : {Family::v4, Family::v6}) {
    const auto add = [&](const netlink::Message& message) {
      const netlink::Bytes rule = message.attributes(sizeof(nfgenmsg));
      if (netlink::find(rule, NFTA_RULE_CHAIN).text() != "DOCKER") return;
      const netlink::Bytes expressions = netlink::find(rule, NFTA_RULE_EXPRESSIONS).value;
      if (const auto port = DnatRuleDecoder{family}.decode(expressions)) ports.push_back(*port);
    };
    const auto done =
        nft::read_objects(socket, nft::nf_family(family), NFT_MSG_GETRULE, "nat", "DOCKER", add);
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

lb::PublishedPorts read_published_ports(bool crosses_bridges) {
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  const auto ports = socket ? read_docker_ports(*socket) : socket.error();
  return ports ? published_ports(*ports, crosses_bridges) : lb::PublishedPorts{};
}

}  // namespace muster::host
