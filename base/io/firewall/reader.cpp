#include "base/io/firewall/reader.hpp"

#include <netinet/in.h>  // must precede the kernel's headers
#include <unistd.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables_compat.h>

#include "base/io/nft/fields.hpp"
#include "base/io/nft/table_names.hpp"
#include "base/io/nft/table_writer.hpp"
#include "base/io/nft/tables.hpp"
#include "base/io/state_file.hpp"

namespace muster::firewall {

std::uint32_t Expression::number(std::uint16_t type) const {
  return netlink::find(data, type).u32_be().value_or(0);
}

netlink::Bytes Expression::constant(std::uint16_t type) const {
  return nft::data_of(data, type);
}

// Matches and targets use the same attribute numbers.
std::string_view Expression::extension() const {
  return name == "match" || name == "target" ? netlink::find(data, NFTA_MATCH_NAME).text() : "";
}

netlink::Bytes Expression::extension_data() const {
  return netlink::find(data, NFTA_MATCH_INFO).value;
}

std::string Rule::chain() const {
  return std::string{netlink::find(attributes, NFTA_RULE_CHAIN).text()};
}

std::uint64_t Rule::handle() const {
  return netlink::find(attributes, NFTA_RULE_HANDLE).u64_be().value_or(0);
}

std::string Rule::comment() const {
  // nft's format is type 0, a length byte, and NUL-terminated text.
  const netlink::Bytes note = netlink::find(attributes, NFTA_RULE_USERDATA).value;
  netlink::Bytes text = note.size() > 2 && note[0] == 0 ? note.subspan(2) : netlink::Bytes{};
  for (const Expression& expression : expressions()) {
    if (expression.extension() == "comment") text = expression.extension_data();
  }
  return std::string{netlink::Attribute{0, text}.text()};
}

std::vector<Expression> Rule::expressions() const {
  std::vector<Expression> all;
  netlink::Attributes list{netlink::find(attributes, NFTA_RULE_EXPRESSIONS).value};
  while (const auto one = list.next()) {
    all.push_back({netlink::find(one->value, NFTA_EXPR_NAME).text(),
                   netlink::find(one->value, NFTA_EXPR_DATA).value});
  }
  return all;
}

Result<std::map<TableKey, Chains>> read_chains(netlink::Socket& socket) {
  std::map<TableKey, Chains> tables;
  const auto add_chain = [&tables](const netlink::Message& message) {
    const std::uint8_t family = message.fixed<nfgenmsg>().value_or(nfgenmsg{}).nfgen_family;
    const netlink::Bytes attributes = message.attributes(sizeof(nfgenmsg));
    const std::string table{netlink::find(attributes, NFTA_CHAIN_TABLE).text()};
    const bool is_ip = family == NFPROTO_IPV4 || family == NFPROTO_IPV6;
    if ((!is_ip && family != NFPROTO_INET) || nft::is_muster_table(table)) return;
    const netlink::Bytes hook = netlink::find(attributes, NFTA_CHAIN_HOOK).value;
    tables[{family, table}][std::string{netlink::find(attributes, NFTA_CHAIN_NAME).text()}] = {
        netlink::find(hook, NFTA_HOOK_HOOKNUM).u32_be(),
        static_cast<std::int32_t>(netlink::find(hook, NFTA_HOOK_PRIORITY).u32_be().value_or(0)),
        std::string{netlink::find(attributes, NFTA_CHAIN_TYPE).text()},
        netlink::find(attributes, NFTA_CHAIN_POLICY).u32_be() == NF_DROP};
  };
  netlink::Writer out;
  nft::begin(out, NFT_MSG_GETCHAIN, NLM_F_DUMP, socket.next_sequence(), NFPROTO_UNSPEC);
  out.end();
  const auto restart = [&tables] { tables.clear(); };
  if (const auto done = socket.dump(out.bytes(), restart, add_chain); !done) return done.error();
  return tables;
}

Result<std::map<TableKey, std::uint32_t>> read_table_flags(netlink::Socket& socket) {
  std::map<TableKey, std::uint32_t> flags;
  const auto add_table = [&flags](const netlink::Message& message) {
    const netlink::Bytes attributes = message.attributes(sizeof(nfgenmsg));
    const TableKey key{message.fixed<nfgenmsg>().value_or(nfgenmsg{}).nfgen_family,
                       netlink::find(attributes, NFTA_TABLE_NAME).text()};
    flags[key] = netlink::find(attributes, NFTA_TABLE_FLAGS).u32_be().value_or(0);
  };
  const auto done = nft::read_objects(socket, NFPROTO_UNSPEC, NFT_MSG_GETTABLE, {}, {}, add_table);
  if (!done) return done.error();
  return flags;
}

Result<void> read_rules(netlink::Socket& socket, const TableKey& table, std::string_view chain,
                        const std::function<void()>& restart,
                        const std::function<void(const Rule&)>& each) {
  netlink::Writer out;
  nft::begin(out, NFT_MSG_GETRULE, NLM_F_DUMP, socket.next_sequence(), table.first);
  out.text(NFTA_RULE_TABLE, table.second);
  if (!chain.empty()) out.text(NFTA_RULE_CHAIN, chain);
  out.end();
  return socket.dump(out.bytes(), restart, [&each](const netlink::Message& message) {
    each(Rule{message.attributes(sizeof(nfgenmsg))});
  });
}

bool has_legacy_nat() {
  if (const auto names = read_text("/proc/net/ip_tables_names")) {
    return names->contains("nat\n");
  }
  // Only root can read that file. The kernel loads this module when the table is first used.
  return ::access("/sys/module/iptable_nat", F_OK) == 0;
}

}  // namespace muster::firewall
