#include "lb/io/nft/refusals.hpp"

#include "base/io/nft/fields.hpp"
#include "base/io/nft/table_names.hpp"
#include "base/io/nft/tables.hpp"
#include "lb/core/kinds.hpp"
#include "lb/io/nft/elements.hpp"

namespace muster::lb::nft {
namespace {

constexpr std::uint64_t kRefusalMilliseconds = 60'000;
/// Further pairs of a client and a VIP are refused without being counted.
constexpr std::uint32_t kMaxRefusedPairs = 1024;

std::string refusals_name(Protocol protocol) {
  return "refusals_" + std::string{to_string(protocol)};
}

}  // namespace

void VipTableWriter::counting_refusal_chain(std::string_view name) {
  refusing_chain("send_refusal");
  chain(name);
  for (const Protocol protocol : kProtocols) {
    dynamic_set(refusals_name(protocol),
                {.key_type = concat(concat(address_type(), address_type()), kTypeService),
                 .key_size = 2 * address_size() + 4},
                kRefusalMilliseconds, kMaxRefusedPairs);
    count_refusals(name, protocol);
  }
  rule(name, [this] { jump(NFT_GOTO, "send_refusal"); });
}

void VipTableWriter::count_refusals(std::string_view chain, Protocol protocol) {
  rule(chain, [&] {
    load_client(protocol);
    count_in(refusals_name(protocol));
  });
}

/// The counter is part of the rule, because Linux 5.10 ignores that of a dynamic set.
void VipTableWriter::count_in(std::string_view set) {
  expression("dynset", [&] {
    out_.text(NFTA_DYNSET_SET_NAME, set);
    out_.u32_be(NFTA_DYNSET_OP, NFT_DYNSET_OP_UPDATE);
    out_.u32_be(NFTA_DYNSET_SREG_KEY, kReg);
    out_.nest(NFTA_DYNSET_EXPR, [this] {
      out_.text(NFTA_EXPR_NAME, "counter");
      out_.nest(NFTA_EXPR_DATA, [] {});
    });
  });
}

Result<Refusals> read_refusals() {
  Refusals refusals;
  auto socket = netlink::Socket::open(NETLINK_NETFILTER);
  if (!socket) return socket.error();
  for (const Family family : kFamilies) {
    for (const Protocol protocol : kProtocols) {
      const auto add = [&](netlink::Bytes element) {
        netlink::Bytes key = data_of(element, NFTA_SET_ELEM_KEY);
        const auto client = read_address(key, family);
        const auto vip = read_endpoint(key, family);
        if (client && vip) refusals[{*client, {protocol, *vip}}] += packets_of(element);
      };
      for (const char* table : {muster::nft::kVipTable, muster::nft::kIpvsTable}) {
        const auto done =
            muster::nft::dump_set(*socket, family, table, refusals_name(protocol),
                                  [&add](const auto& message) { each_element(message, add); });
        if (!done && done.error() != boost::system::errc::no_such_file_or_directory) {
          return done.error();
        }
      }
    }
  }
  return refusals;
}

}  // namespace muster::lb::nft
