#include "lb/io/nft/rule_repair.hpp"

#include <set>
#include <string>
#include <string_view>

#include "lb/core/kinds.hpp"
#include "lb/io/nft/address_vips.hpp"
#include "lb/io/nft/counted_vips.hpp"
#include "lb/io/nft/elements.hpp"

namespace muster::lb::nft {
namespace {

bool has_elements(netlink::Socket& socket, const SchemaOptions& options, std::string_view set) {
  bool found = false;
  (void)dump_set(socket, options.family, options.table, set, [&found](const auto& message) {
    each_element(message, [&found](netlink::Bytes) { found = true; });
  });
  return found;
}

/// Appends the optional rules that the kernel's table has or needs. If the set of outside ports is
/// missing, the transaction that creates it must also fill it.
void redeclare_optional_rules(netlink::Writer& out, netlink::Socket& socket,
                              const SchemaOptions& options) {
  const auto read = read_optional_rules(socket, options);
  const auto present =
      read ? *read : OptionalRules{.outside = true, .udp = true, .masquerade = true};
  std::set<Vip> vips;
  const auto add = [&](Protocol protocol) {
    for (const Set set : {Set::vips, Set::refused}) {
      (void)dump_set(socket, options.family, options.table, set_name(set, protocol),
                     [&](const auto& dump) { read_vips(dump, options.family, protocol, vips); });
    }
  };
  if (!dump_set(socket, options.family, options.table, kOutsidePortsSet, [](const auto&) {})) {
    for (const Protocol protocol : kProtocols) add(protocol);
    for (const Vip& vip : vips) write_outside_port(out, socket, options, vip);
  } else if (!present.udp) {
    add(Protocol::udp);  // another program may have deleted the hook
  }
  const OptionalRules needed = rules_needed_by(options, vips);
  write_optional_rules(
      out, socket, options,
      {.outside = present.outside || needed.outside,
       .udp = present.udp || needed.udp,
       .masquerade = present.masquerade || has_elements(socket, options, kHairpinSet) ||
                     has_elements(socket, options, kBridgesSet)});
}

void redeclare_table(netlink::Writer& out, netlink::Socket& socket, const SchemaOptions& options) {
  const Family family = options.family;
  ElementReader elements;
  for (const Protocol protocol : kProtocols) {
    const std::string map = classes_name(protocol);
    (void)dump_set(socket, family, options.table, map,
                   [&](const auto& message) { elements.read(message, family, map); });
  }
  write_schema(out, socket, options);
  redeclare_optional_rules(out, socket, options);
  if (has_counting_rules(socket, options)) write_counting_rules(out, socket, options);
  std::set<SizeClass> written;
  for (const SizeClass& size_class : elements.classes()) {
    const bool first = !has_affinity(written, family, size_class.protocol);
    write_class(out, socket, options, size_class, first);
    written.insert(size_class);
  }
}

Result<TableChange> reconcile(netlink::Socket& socket, const SchemaOptions& options,
                              bool check_only) {
  const auto structure = [&](netlink::Writer& out) { redeclare_table(out, socket, options); };
  return reconcile_table(socket,
                         {.name = options.table,
                          .family = options.family,
                          .structure = structure,
                          .has_other_writers = true},
                         check_only ? TableChange::none : TableChange::rules);
}

}  // namespace

Result<TableChange> repair_rules(netlink::Socket& socket, const SchemaOptions& options,
                                 bool check_only) {
  SchemaOptions installed = options;
  installed.minimal_events = false;
  const auto read =
      read_objects(socket, nf_family(options.family), NFT_MSG_GETCHAIN, options.table,
                   kFirstResponseChain, [&](const auto&) { installed.minimal_events = true; });
  if (!read) return read.error();
  const auto repair = reconcile(socket, installed, check_only);
  if (!repair || *repair == TableChange::table || installed == options || check_only) return repair;
  const auto update = reconcile(socket, options, false);
  return update && *update != TableChange::table ? repair : update;
}

}  // namespace muster::lb::nft
