#include "base/io/kernel_features.hpp"

#include <array>
#include <cerrno>
#include <fstream>
#include <limits>
#include <map>
#include <string>
#include <string_view>
#include <sys/socket.h>
#include <sys/utsname.h>
#include <utility>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <linux/rtnetlink.h>

#include "base/assert.hpp"
#include "base/io/nft/table_writer.hpp"
#include "base/io/nft/tables.hpp"
#include "base/text.hpp"

namespace muster {
namespace {

enum class Probe : std::uint8_t { subsystem, chain_type, expression, version, conntrack, link };

struct Description {
  KernelFeature feature;
  Probe probe;
  std::string_view kernel_name;  // of the expression, chain type or link type
  std::string_view purpose;
  std::string_view module;  // empty if the feature cannot be loaded
  std::string_view option;
  std::uint8_t family = NFPROTO_UNSPEC;  // set if each address family has a separate module
};

using F = KernelFeature;
constexpr std::array kDescriptions{
    Description{F::nf_tables, Probe::subsystem, "", "nftables", "nf_tables", "NF_TABLES"},
    Description{F::nft_chain_nat, Probe::chain_type, "nat", "nftables NAT chains", "nft_chain_nat",
                "NFT_NAT"},
    Description{F::nft_compat, Probe::expression, "match", "iptables matches", "nft_compat",
                "NFT_COMPAT"},
    Description{F::nft_counter, Probe::expression, "counter", "nftables counters", "nft_counter",
                "NFT_COUNTER"},
    Description{F::nft_ct, Probe::expression, "ct", "nftables connection tracking", "nft_ct",
                "NFT_CT"},
    Description{F::nft_fib_ipv4, Probe::expression, "fib", "nftables IPv4 route lookups",
                "nft_fib_ipv4", "NFT_FIB_IPV4", NFPROTO_IPV4},
    Description{F::nft_fib_ipv6, Probe::expression, "fib", "nftables IPv6 route lookups",
                "nft_fib_ipv6", "NFT_FIB_IPV6", NFPROTO_IPV6},
    Description{F::nft_hash, Probe::expression, "hash", "nftables hashing", "nft_hash", "NFT_HASH"},
    Description{F::nft_masq, Probe::expression, "masq", "nftables masquerading", "nft_masq",
                "NFT_MASQ"},
    Description{F::nft_nat, Probe::expression, "nat", "nftables NAT", "nft_nat", "NFT_NAT"},
    Description{F::nft_numgen, Probe::expression, "numgen", "nftables number generators",
                "nft_numgen", "NFT_NUMGEN"},
    Description{F::nft_objref, Probe::expression, "objref", "nftables object references",
                "nft_objref", "NFT_OBJREF"},
    Description{F::nft_reject_ipv4, Probe::expression, "reject", "nftables IPv4 reject rules",
                "nft_reject_ipv4", "NFT_REJECT", NFPROTO_IPV4},
    Description{F::nft_reject_ipv6, Probe::expression, "reject", "nftables IPv6 reject rules",
                "nft_reject_ipv6", "NFT_REJECT", NFPROTO_IPV6},
    Description{F::nftables_of_linux_5_10, Probe::version, "",
                "the nftables features of Linux 5.10", "", ""},
    Description{F::conntrack_netlink, Probe::conntrack, "", "the conntrack netlink interface",
                "nf_conntrack_netlink", "NF_CT_NETLINK"},
    Description{F::veth, Probe::link, "veth", "veth interfaces", "veth", "VETH"},
    Description{F::vxlan, Probe::link, "vxlan", "VXLAN", "vxlan", "VXLAN"},
    Description{F::nft_dup_ipv4, Probe::expression, "dup", "nftables IPv4 packet duplication",
                "nft_dup_ipv4", "NFT_DUP_IPV4", NFPROTO_IPV4},
    Description{F::nft_dup_ipv6, Probe::expression, "dup", "nftables IPv6 packet duplication",
                "nft_dup_ipv6", "NFT_DUP_IPV6", NFPROTO_IPV6},
};

/// An error's value has one bit for each feature, above the range of errno values.
constexpr unsigned kFirstBit = 11;
static_assert(kFirstBit + kDescriptions.size() <= 31);
constexpr unsigned bit_of(KernelFeature feature) {
  return 1U << (kFirstBit + static_cast<unsigned>(feature));
}

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wnon-virtual-dtor"  // Boost's categories have none
class Category final : public boost::system::error_category {
 public:
  const char* name() const noexcept override { return "muster.kernel"; }
  std::string message(int value) const override {
    std::string features;
    std::string modules;
    bool needs_upgrade = false;
    for (const Description& one : kDescriptions) {
      if ((static_cast<unsigned>(value) & bit_of(one.feature)) == 0) continue;
      features.append(features.empty() ? "" : ", ").append(one.purpose);
      needs_upgrade = needs_upgrade || one.module.empty();
      if (one.module.empty()) continue;
      features.append(" (CONFIG_").append(one.option).append(")");
      modules.append(" ").append(one.module);
    }
    return "the kernel does not support " + features +
           (needs_upgrade ? "; upgrade the kernel"
                          : "; install the kernel's modules and run: modprobe -a" + modules);
  }
};
#pragma GCC diagnostic pop

const Category& category() noexcept {
  static const Category instance;
  return instance;
}

void add_feature(Probe probe, std::string_view kernel_name, std::uint8_t family,
                 KernelFeatures& features) {
  for (const Description& one : kDescriptions) {
    const bool same_family = one.family == NFPROTO_UNSPEC || one.family == family;
    if (one.probe == probe && one.kernel_name == kernel_name && same_family) {
      features.insert(one.feature);
    }
  }
}

void add_expression(netlink::Bytes expression, std::uint8_t family, KernelFeatures& features) {
  const std::string_view name = netlink::find(expression, NFTA_EXPR_NAME).text();
  add_feature(Probe::expression, name == "notrack" ? "ct" : name, family, features);
}

/// The kernel reports an unknown netfilter subsystem as an invalid argument.
bool lacks_conntrack_netlink(netlink::Socket& netfilter) {
  netlink::Writer out;
  out.begin(NFNL_SUBSYS_CTNETLINK << 8U | IPCTNL_MSG_CT_GET_STATS, NLM_F_REQUEST | NLM_F_ACK,
            netfilter.next_sequence(), nfgenmsg{});
  out.end();
  const auto done = netfilter.transact(out.bytes());
  return !done && done.error().value() == EINVAL;
}

/// Requests a link with a MAC address of one byte, which a known link type rejects as invalid.
bool lacks_link_type(std::string_view type) {
  auto socket = netlink::Socket::open(NETLINK_ROUTE);
  if (!socket) return false;
  netlink::Writer out;
  out.begin(RTM_NEWLINK, NLM_F_REQUEST | NLM_F_ACK | NLM_F_CREATE | NLM_F_EXCL,
            socket->next_sequence(), ifinfomsg{});
  out.u8(IFLA_ADDRESS, 0);
  out.nest(IFLA_LINKINFO, [&] { out.text(IFLA_INFO_KIND, type); });
  out.end();
  const auto done = socket->transact(out.bytes());
  return !done && done.error().value() == EOPNOTSUPP;
}

constexpr const char* kProbeTable = "muster_feature_probe";
constexpr std::string_view kProbeChain = "probe";

/// Writes a table that uses one chain type or expression. The last message is the probe itself.
class ProbeTable : private nft::TableWriter {
 public:
  ProbeTable(netlink::Writer& out, netlink::Socket& socket, const Description& description)
      : TableWriter{out, socket, kProbeTable,
                    description.family == NFPROTO_IPV6 ? Family::v6 : Family::v4} {
    table("");
    if (description.probe == Probe::chain_type) {
      hook(kProbeChain, NF_INET_LOCAL_OUT, description.kernel_name, 0);
      return;
    }
    chain(kProbeChain);
    // Without arguments, a known expression is accepted or rejected as invalid.
    rule(kProbeChain, [&] { expression(description.kernel_name, [] {}); });
  }
};

/// Writes a table whose last message is a rule that changes the IP header.
class HeaderChangeTable : private nft::TableWriter {
 public:
  HeaderChangeTable(netlink::Writer& out, netlink::Socket& socket)
      : TableWriter{out, socket, kProbeTable, Family::v4} {
    table("");
    chain(kProbeChain);
    rule(kProbeChain, [this] {
      load_source(nft::kReg);
      store_source(nft::kReg);
    });
  }
};

/// Returns true if the kernel rejects only the last message of `Table`, and does so with
/// `expected`. The batch has no end, so the kernel checks it and then discards it, as for `nft
/// --check`.
template <class Table, class... Arguments>
bool is_rejected_with(int expected, netlink::Socket& netfilter, const Arguments&... arguments) {
  netlink::Writer out;
  nft::begin_batch(out, netfilter.next_sequence());
  const Table table{out, netfilter, arguments...};
  out.flag_last(NLM_F_ACK);
  std::map<std::uint32_t, int> errors;  // by sequence number
  (void)netfilter.pipeline(out.bytes(), [&errors](std::uint32_t sequence, const ErrorCode& error) {
    errors[sequence] = error.value();
  });
  return errors == std::map<std::uint32_t, int>{{netfilter.sequence(), expected}};
}

/// Only the initial user namespace has one mapping for all user IDs (user_namespaces(7)).
bool is_in_user_namespace() {
  std::uint32_t inside = 0;
  std::uint32_t outside = 0;
  std::uint32_t count = 0;
  return std::ifstream{"/proc/self/uid_map"} >> inside >> outside >> count &&
         count != std::numeric_limits<std::uint32_t>::max();
}

bool lacks(netlink::Socket& netfilter, const Description& description) {
  switch (description.probe) {
    case Probe::subsystem:
      return !nft::is_there(netfilter);
    case Probe::chain_type:
    case Probe::expression:
      return is_rejected_with<ProbeTable>(ENOENT, netfilter, description);
    case Probe::version:
      return is_linux_older_than(5, 10);
    case Probe::conntrack:
      return lacks_conntrack_netlink(netfilter);
    case Probe::link:
      return lacks_link_type(description.kernel_name);
  }
  return false;
}

}  // namespace

bool is_linux_older_than(unsigned major, unsigned minor) {
  utsname system{};
  if (::uname(&system) != 0) return false;
  const std::string_view release{&system.release[0]};
  const std::string_view rest = release.substr(release.find('.') + 1);
  const auto leading_number = [](std::string_view text) {
    return parse_number<unsigned>(text.substr(0, text.find_first_not_of("0123456789"))).value_or(0);
  };
  return std::pair{leading_number(release), leading_number(rest)} < std::pair{major, minor};
}

ErrorCode missing_features_error(const KernelFeatures& features) {
  MUSTER_ASSERT(!features.empty());
  unsigned bits = 0;
  for (const KernelFeature feature : features) bits |= bit_of(feature);
  return {static_cast<int>(bits), category()};
}

bool is_missing_features_error(const ErrorCode& error) noexcept {
  return error.category() == category();
}

KernelFeatures features_used_by(netlink::Bytes batch) {
  KernelFeatures features;
  netlink::Messages messages{batch};
  while (const auto message = messages.next()) {
    const auto header = message->fixed<nfgenmsg>();
    if (!header || NFNL_SUBSYS_ID(message->header.nlmsg_type) != NFNL_SUBSYS_NFTABLES) continue;
    const std::uint8_t family = header->nfgen_family;
    const netlink::Bytes attributes = message->attributes(sizeof(nfgenmsg));
    const int type = NFNL_MSG_TYPE(message->header.nlmsg_type);
    if (type == NFT_MSG_NEWTABLE) {
      features.insert(F::nf_tables);
    } else if (type == NFT_MSG_NEWCHAIN) {
      add_feature(Probe::chain_type, netlink::find(attributes, NFTA_CHAIN_TYPE).text(), family,
                  features);
    } else if (type == NFT_MSG_NEWSET) {
      add_expression(netlink::find(attributes, NFTA_SET_EXPR).value, family, features);
    } else if (type == NFT_MSG_NEWOBJ) {
      const bool is_counter =
          netlink::find(attributes, NFTA_OBJ_TYPE).u32_be() == std::uint32_t{NFT_OBJECT_COUNTER};
      if (is_counter) features.insert(F::nft_counter);
    } else if (type == NFT_MSG_NEWRULE) {
      netlink::Attributes expressions{netlink::find(attributes, NFTA_RULE_EXPRESSIONS).value};
      while (const auto one = expressions.next()) add_expression(one->value, family, features);
    }
  }
  return features;
}

KernelFeatures find_missing_features(netlink::Socket& netfilter, const KernelFeatures& features) {
  const std::string detail = netfilter.detail();
  KernelFeatures missing;
  for (const Description& one : kDescriptions) {
    if (features.contains(one.feature) && lacks(netfilter, one)) missing.insert(one.feature);
  }
  netfilter.keep_detail(detail);
  return missing;
}

ErrorCode explain_rejected_batch(netlink::Socket& netfilter, netlink::Bytes batch,
                                 const ErrorCode& error) {
  KernelFeatures suspects;
  if (error.value() == ENOENT) suspects = features_used_by(batch);
  // Vendors backport features, so the version alone is no reason to fail.
  if (error.value() == EOPNOTSUPP) suspects = {F::nftables_of_linux_5_10};
  const KernelFeatures missing = find_missing_features(netfilter, suspects);
  if (missing.empty()) return error;
  netfilter.keep_detail({});
  return missing_features_error(missing);
}

bool are_header_changes_forbidden() {
  static const bool is_forbidden = [] {
    if (!is_in_user_namespace()) return false;
    auto netfilter = netlink::Socket::open(NETLINK_NETFILTER);
    return netfilter && is_rejected_with<HeaderChangeTable>(EPERM, *netfilter);
  }();
  return is_forbidden;
}

}  // namespace muster
