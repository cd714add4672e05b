#include "base/io/nft/tables.hpp"

#include <cerrno>
#include <sys/socket.h>

#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>

#include "base/io/kernel_features.hpp"
#include "base/io/nft/notifications.hpp"
#include "base/io/nft/table_writer.hpp"

namespace muster::nft {
namespace {

/// The kernel marks a dump as interrupted if any table changes. On a host where other programs
/// change rules constantly, no dump would succeed. Callers track changes to their own table.
Result<void> ignore_interruption(Result<void> done) {
  if (!done && done.error().value() == EINTR) return {};
  return done;
}

}  // namespace

std::uint32_t generation(netlink::Socket& socket) {
  netlink::Writer out;
  begin(out, NFT_MSG_GETGEN, NLM_F_ACK, socket.next_sequence(), AF_UNSPEC);
  out.end();
  std::uint32_t generation = 0;
  const auto done = socket.request(out.bytes(), [&](const netlink::Message& message) {
    generation =
        netlink::find(message.attributes(sizeof(nfgenmsg)), NFTA_GEN_ID).u32_be().value_or(0);
  });
  return done ? generation : 0;
}

bool is_there(netlink::Socket& socket) {
  netlink::Writer out;
  begin(out, NFT_MSG_GETGEN, NLM_F_ACK, socket.next_sequence(), AF_UNSPEC);
  out.end();
  const auto done = socket.request(out.bytes(), [](const netlink::Message&) {});
  // The kernel returns these errors for a netfilter subsystem that it lacks.
  return done || (done.error().value() != EINVAL && done.error().value() != EOPNOTSUPP);
}

Result<TableInfo> read_table(netlink::Socket& socket, TableFamily family, std::string_view name) {
  netlink::Writer out;
  begin(out, NFT_MSG_GETTABLE, NLM_F_ACK, socket.next_sequence(), family.number());
  out.text(NFTA_TABLE_NAME, name);
  out.end();
  TableInfo table;
  const auto done = socket.request(out.bytes(), [&](const netlink::Message& message) {
    const netlink::Bytes attributes = message.attributes(sizeof(nfgenmsg));
    table.comment = table_comment(attributes);
    table.there = true;
    table.objects = netlink::find(attributes, NFTA_TABLE_USE).u32_be().value_or(0);
    table.flags = netlink::find(attributes, NFTA_TABLE_FLAGS).u32_be().value_or(0);
  });
  if (done || done.error().value() == ENOENT) return table;
  if (done.error().value() == EINVAL && !is_there(socket)) {
    return missing_features_error({KernelFeature::nf_tables});
  }
  return done.error();
}

std::string table_comment(netlink::Bytes attributes) {
  const netlink::Bytes note = netlink::find(attributes, NFTA_TABLE_USERDATA).value;
  // The format is type 0, a length byte, and NUL-terminated text.
  if (note.size() <= 2 || note[0] != 0) return {};
  return std::string{netlink::Attribute{0, note.subspan(2)}.text()};
}

Result<void> read_objects(netlink::Socket& socket, std::uint8_t family, std::uint16_t request,
                          std::string_view table, std::string_view chain,
                          const std::function<void(const netlink::Message&)>& each) {
  const bool is_single = request == NFT_MSG_GETCHAIN && !chain.empty();
  netlink::Writer out;
  begin(out, request, is_single ? NLM_F_ACK : NLM_F_DUMP, socket.next_sequence(), family);
  // The table's name is attribute 1 in all of these messages.
  if (!table.empty()) out.text(NFTA_TABLE_NAME, table);
  if (!chain.empty())
    out.text(is_single ? std::uint16_t{NFTA_CHAIN_NAME} : std::uint16_t{NFTA_RULE_CHAIN}, chain);
  out.end();
  const auto done = socket.request(out.bytes(), [&](const netlink::Message& message) {
    const auto name = netlink::find(message.attributes(sizeof(nfgenmsg)), NFTA_TABLE_NAME).text();
    if (table.empty() || name == table) each(message);
  });
  return !done && done.error().value() == ENOENT ? Result<void>{} : ignore_interruption(done);
}

std::optional<std::uint32_t> read_flow_timeout(netlink::Socket& socket, Family family,
                                               std::string_view table, std::string_view policy,
                                               std::uint16_t state) {
  netlink::Writer out;
  begin(out, NFT_MSG_GETOBJ, NLM_F_ACK, socket.next_sequence(), nf_family(family));
  out.text(NFTA_OBJ_TABLE, table);
  out.text(NFTA_OBJ_NAME, policy);
  out.u32_be(NFTA_OBJ_TYPE, NFT_OBJECT_CT_TIMEOUT);
  out.end();
  std::optional<std::uint32_t> seconds;
  const auto done = socket.request(out.bytes(), [&](const netlink::Message& message) {
    const auto data = netlink::find(message.attributes(sizeof(nfgenmsg)), NFTA_OBJ_DATA);
    const auto timeouts = netlink::find(data.value, NFTA_CT_TIMEOUT_DATA);
    seconds = netlink::find(timeouts.value, state).u32_be();
  });
  return done ? seconds : std::nullopt;
}

Result<void> dump_set(netlink::Socket& socket, TableFamily family, std::string_view table,
                      std::string_view set,
                      const std::function<void(const netlink::Message&)>& each) {
  netlink::Writer out;
  begin(out, NFT_MSG_GETSETELEM, NLM_F_DUMP, socket.next_sequence(), family.number());
  out.text(NFTA_SET_ELEM_LIST_TABLE, table);
  out.text(NFTA_SET_ELEM_LIST_SET, set);
  out.end();
  return ignore_interruption(socket.request(out.bytes(), each));
}

/// Adds the table first, so that the deletion cannot fail with ENOENT.
void write_removal(netlink::Writer& out, netlink::Socket& socket, std::string_view table,
                   TableFamily family) {
  for (const std::uint16_t message : {NFT_MSG_NEWTABLE, NFT_MSG_DELTABLE}) {
    const std::uint16_t flags = message == NFT_MSG_NEWTABLE ? NLM_F_CREATE : 0;
    begin(out, message, flags, socket.next_sequence(), family.number());
    out.text(NFTA_TABLE_NAME, table);
    out.end();
  }
}

void write_flush(netlink::Writer& out, netlink::Socket& socket, std::string_view table,
                 Family family, std::string_view chain) {
  begin(out, NFT_MSG_DELRULE, 0, socket.next_sequence(), nf_family(family));
  out.text(NFTA_RULE_TABLE, table);
  out.text(NFTA_RULE_CHAIN, chain);
  out.end();
}

Result<void> commit(netlink::Socket& socket, netlink::Writer& out) {
  // Request the ACK on the last message: the batch end is acknowledged only since Linux 6.10.
  out.flag_last(NLM_F_ACK);
  end_batch(out, socket.next_sequence());
  const auto send = [&] { return socket.transact(out.bytes()); };
  const auto done =
      causes_many_notifications(out.bytes()) ? without_notifications(socket, send) : send();
  if (!done) return explain_rejected_batch(socket, out.bytes(), done.error());
  return {};
}

}  // namespace muster::nft
