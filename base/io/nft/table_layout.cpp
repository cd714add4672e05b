#include "base/io/nft/table_layout.hpp"

#include <cerrno>
#include <netinet/in.h>  // must precede the kernel's headers

#include <linux/netfilter.h>

#include "base/io/nft/fields.hpp"
#include "base/io/nft/notes.hpp"
#include "base/io/nft/table_writer.hpp"
#include "base/io/nft/tables.hpp"

namespace muster::nft {
namespace {

/// Bounds the memory for a table that another program has filled. Network policy writes the most.
constexpr std::size_t kMaxLayoutMessages = 500'000;

std::string as_string(netlink::Bytes bytes) {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

std::string text_at(netlink::Bytes attributes, std::uint16_t type) {
  return std::string{netlink::find(attributes, type).text()};
}

std::uint32_t number_at(netlink::Bytes attributes, std::uint16_t type) {
  return netlink::find(attributes, type).u32_be().value_or(0);
}

/// Returns the value of the private note in user data, or an empty string.
std::string private_note(netlink::Bytes attributes, std::uint16_t type) {
  const netlink::Bytes notes = netlink::find(attributes, type).value;
  return notes.size() > 2 && notes[0] == kPrivateNote ? as_string(notes.subspan(2)) : "";
}

void add_chain(TableLayout& layout, const netlink::Message& message, netlink::Bytes attributes) {
  // The kernel deletes an inline chain together with its rule.
  if ((number_at(attributes, NFTA_CHAIN_FLAGS) & NFT_CHAIN_BINDING) != 0) return;
  TableLayout::Chain& chain = layout.chains[text_at(attributes, NFTA_CHAIN_NAME)];
  chain.message = message;
  const netlink::Bytes hook = netlink::find(attributes, NFTA_CHAIN_HOOK).value;
  if (hook.empty()) return;
  chain.hook = text_at(attributes, NFTA_CHAIN_TYPE) + ' ' +
               std::to_string(number_at(hook, NFTA_HOOK_HOOKNUM)) + ' ' +
               std::to_string(number_at(hook, NFTA_HOOK_PRIORITY));
  chain.policy_drops = netlink::find(attributes, NFTA_CHAIN_POLICY).u32_be() == NF_DROP;
}

void add_set(TableLayout& layout, const netlink::Message& message, netlink::Bytes attributes) {
  const std::uint32_t flags = number_at(attributes, NFTA_SET_FLAGS);
  if ((flags & NFT_SET_ANONYMOUS) != 0) return;  // deleted together with its rule
  TableLayout::Set& set = layout.sets[text_at(attributes, NFTA_SET_NAME)];
  set.message = message;
  set.is_dynamic = (flags & NFT_SET_TIMEOUT) != 0;
  set.has_private_note = !private_note(attributes, NFTA_SET_USERDATA).empty();
  // The kernel chooses the size of a verdict.
  const bool has_verdicts = number_at(attributes, NFTA_SET_DATA_TYPE) == kTypeVerdict;
  set.shape = std::to_string(number_at(attributes, NFTA_SET_KEY_LEN)) + ' ' +
              (has_verdicts ? "verdict" : std::to_string(number_at(attributes, NFTA_SET_DATA_LEN)));
}

}  // namespace

void TableLayout::add(const netlink::Message& item) {
  const netlink::Bytes attributes = item.attributes(sizeof(nfgenmsg));
  switch (item.header.nlmsg_type & 0xFF) {
    case NFT_MSG_NEWTABLE:
      exists = true;
      comment = table_comment(attributes);
      message = item;
      break;
    case NFT_MSG_NEWCHAIN:
      add_chain(*this, item, attributes);
      break;
    case NFT_MSG_NEWSET:
      add_set(*this, item, attributes);
      break;
    case NFT_MSG_NEWOBJ:
      objects[{number_at(attributes, NFTA_OBJ_TYPE), text_at(attributes, NFTA_OBJ_NAME)}] = item;
      break;
    case NFT_MSG_NEWRULE:
      if (const auto chain = chains.find(text_at(attributes, NFTA_RULE_CHAIN));
          chain != chains.end()) {
        chain->second.digests.push_back(private_note(attributes, NFTA_RULE_USERDATA));
        chain->second.rules.push_back(item);
      }
      break;
    case NFT_MSG_NEWSETELEM: {
      auto& elements = sets[text_at(attributes, NFTA_SET_ELEM_LIST_SET)].elements;
      each_element(
          item, [&](netlink::Bytes element) { elements.emplace(element_key(element), element); });
      break;
    }
    default:
      break;
  }
}

TableLayout parse_layout(netlink::Bytes messages) {
  TableLayout layout;
  netlink::Messages all{messages};
  while (const auto message = all.next()) layout.add(*message);
  return layout;
}

Result<TableLayout> read_layout(netlink::Socket& socket, TableFamily family,
                                const std::string& table, const TableLayout& expected) {
  const auto info = read_table(socket, family, table);
  if (!info) return info.error();
  TableLayout layout;
  layout.exists = info->there;
  layout.comment = info->comment;
  layout.flags = info->flags;
  if (!layout.exists || !expected.exists) return layout;
  Result<void> done;
  std::size_t messages = 0;
  const auto read = [&](std::uint16_t request, std::string_view chain = {}) {
    if (!done) return;
    done = read_objects(socket, family.number(), request, table, chain,
                        [&](const netlink::Message& message) {
                          if (++messages <= kMaxLayoutMessages) layout.add(message);
                        });
  };
  read(NFT_MSG_GETSET);
  read(NFT_MSG_GETOBJ);
  for (const auto& [name, chain] : expected.chains) read(NFT_MSG_GETCHAIN, name);
  if (layout.sets.size() + layout.objects.size() + layout.chains.size() != info->objects) {
    read(NFT_MSG_GETCHAIN);
  }
  read(NFT_MSG_GETRULE);
  if (!done) return done.error();
  return layout;
}

std::string element_key(netlink::Bytes element) {
  return as_string(data_of(element, NFTA_SET_ELEM_KEY));
}

std::string element_value(netlink::Bytes element) {
  const netlink::Bytes data = netlink::find(element, NFTA_SET_ELEM_DATA).value;
  const netlink::Bytes verdict = netlink::find(data, NFTA_DATA_VERDICT).value;
  return as_string(netlink::find(data, NFTA_DATA_VALUE).value) +
         as_string(netlink::find(verdict, NFTA_VERDICT_CODE).value) +
         text_at(verdict, NFTA_VERDICT_CHAIN);
}

}  // namespace muster::nft
