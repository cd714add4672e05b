#include "base/io/nft/owned_table.hpp"

#include <algorithm>
#include <cerrno>
#include <netinet/in.h>  // must precede the kernel's headers
#include <set>
#include <vector>

#include <boost/unordered/unordered_flat_set.hpp>
#include <linux/netfilter.h>

#include "base/io/nft/fields.hpp"
#include "base/io/nft/set_dumps.hpp"
#include "base/io/nft/table_layout.hpp"
#include "base/io/nft/table_writer.hpp"
#include "base/io/nft/tables.hpp"

namespace muster::nft {
namespace {

/// With other writers, any transaction in the namespace makes an attempt fail.
constexpr int kMaxReconcileAttempts = 50;

bool can_repair_in_place(const TableLayout& wanted, const TableLayout& found) {
  if (!wanted.exists || !found.exists || wanted.comment != found.comment) return false;
  if ((found.flags & ~std::uint32_t{NFT_TABLE_F_DORMANT}) != 0) return false;
  return std::ranges::all_of(wanted.sets, [&found](const auto& entry) {
    const auto present = found.sets.find(entry.first);
    // The elements of a set with a private note cannot be restored in place.
    if (present == found.sets.end()) return !entry.second.has_private_note;
    return present->second.shape == entry.second.shape &&
           present->second.has_private_note == entry.second.has_private_note;
  });
}

/// Builds the transaction that turns the found table into the wanted one.
class Difference {
 public:
  Difference(netlink::Socket& socket, const TableSpec& spec, std::uint32_t generation)
      : socket_{socket}, spec_{spec} {
    begin_batch(out_, socket_.next_sequence(), generation);
  }

  /// Deletes references before their targets, and creates them afterwards.
  Result<TableChange> repair(const TableLayout& wanted, const TableLayout& found, SetDumps& dumps) {
    if (found.flags != 0) return wake();
    flush_chains(wanted, found);
    if (const auto done = compare_sets(wanted, found, dumps); !done) return done.error();
    delete_objects(wanted, found);
    create(wanted, found);
    return change_;
  }

  void replace(const TableLayout& wanted) {
    write_removal(out_, socket_, spec_.name, spec_.family);
    if (!wanted.exists) return;
    out_.append(wanted.message);
    create(wanted, {});
  }

  Result<void> commit() { return nft::commit(socket_, out_); }

 private:
  /// The table's name is attribute 1 in all messages.
  void open(std::uint16_t message, std::uint16_t name_attribute, std::string_view name) {
    begin(out_, message, 0, socket_.next_sequence(), spec_.family.number());
    out_.text(NFTA_TABLE_NAME, spec_.name);
    if (!name.empty()) out_.text(name_attribute, name);
    change_ = TableChange::rules;
  }
  void send(std::uint16_t message, std::uint16_t name_attribute, std::string_view name) {
    open(message, name_attribute, name);
    out_.end();
  }
  void append(const netlink::Message& message) {
    out_.append(message);
    change_ = TableChange::rules;
  }

  /// The kernel does not allow other changes in the transaction that activates a dormant table.
  TableChange wake() {
    open(NFT_MSG_NEWTABLE, 0, {});
    out_.u32_be(NFTA_TABLE_FLAGS, 0);
    out_.end();
    return change_;
  }

  static const TableLayout::Chain* find_chain(const TableLayout& layout, const std::string& name,
                                              const TableLayout::Chain& like) {
    const auto chain = layout.chains.find(name);
    return chain != layout.chains.end() && chain->second.hook == like.hook ? &chain->second
                                                                           : nullptr;
  }

  void flush_chains(const TableLayout& wanted, const TableLayout& found) {
    for (const auto& [name, chain] : found.chains) {
      const TableLayout::Chain* const declared = find_chain(wanted, name, chain);
      if (declared == nullptr || declared->digests != chain.digests) {
        send(NFT_MSG_DELRULE, NFTA_RULE_CHAIN, name);
      }
      if (declared == nullptr || !chain.policy_drops) continue;
      open(NFT_MSG_NEWCHAIN, NFTA_CHAIN_NAME, name);
      out_.u32_be(NFTA_CHAIN_POLICY, NF_ACCEPT);
      out_.end();
    }
  }

  /// Deletes the elements that are not declared, and notes the ones that need no change.
  Result<void> compare_sets(const TableLayout& wanted, const TableLayout& found, SetDumps& dumps) {
    const bool all_sets = spec_.elements && spec_.compare_elements;
    for (const auto& entry : wanted.sets) {
      const TableLayout::Set& set = entry.second;
      const bool is_declared = !set.elements.empty() || (all_sets && !set.is_dynamic);
      if (!is_declared || !found.sets.contains(entry.first)) continue;
      std::set<std::string> stale;
      const auto compare = [&](netlink::Bytes element) {
        const auto declared = set.elements.find(element_key(element));
        if (declared != set.elements.end() &&
            element_value(declared->second) == element_value(element)) {
          present_.insert(declared->second.data());
        } else {
          stale.insert(element_key(element));
        }
      };
      const auto done =
          dumps.contains(entry.first)
              ? dumps.each_element(entry.first, compare)
              : dump_set(socket_, spec_.family, spec_.name, entry.first,
                         [&](const auto& message) { each_element(message, compare); });
      if (!done) return done;
      write_element_list(NFT_MSG_DELSETELEM, entry.first, stale,
                         [this](const std::string& key) { write_key(key); });
    }
    return {};
  }

  /// Only the catch-all element `*` has no key.
  void write_key(const std::string& key) {
    if (key.empty()) return out_.u32_be(NFTA_SET_ELEM_FLAGS, NFT_SET_ELEM_CATCHALL);
    out_.nest(NFTA_SET_ELEM_KEY, [&] {
      out_.attribute(NFTA_DATA_VALUE,
                     {reinterpret_cast<const std::uint8_t*>(key.data()), key.size()});
    });
  }

  template <class Elements, class Write>
  void write_element_list(std::uint16_t message, const std::string& set, const Elements& elements,
                          Write write) {
    for (auto next = elements.begin(); next != elements.end();) {
      const TableChange before = change_;
      open(message, NFTA_SET_ELEM_LIST_SET, set);
      change_ = std::max(before, TableChange::elements);
      out_.nest(NFTA_SET_ELEM_LIST_ELEMENTS, [&] {
        while (next != elements.end() && out_.message_size() < kMaxElementListBytes) {
          out_.nest(NFTA_LIST_ELEM, [&] { write(*next++); });
        }
      });
      out_.end();
    }
  }

  void delete_objects(const TableLayout& wanted, const TableLayout& found) {
    for (const auto& [name, set] : found.sets) {
      if (!wanted.sets.contains(name)) send(NFT_MSG_DELSET, NFTA_SET_NAME, name);
    }
    for (const auto& [name, chain] : found.chains) {
      if (find_chain(wanted, name, chain) == nullptr) send(NFT_MSG_DELCHAIN, NFTA_CHAIN_NAME, name);
    }
    for (const auto& [key, message] : found.objects) {
      if (wanted.objects.contains(key)) continue;
      open(NFT_MSG_DELOBJ, NFTA_OBJ_NAME, key.second);
      out_.u32_be(NFTA_OBJ_TYPE, key.first);
      out_.end();
    }
  }

  void create(const TableLayout& wanted, const TableLayout& found) {
    for (const auto& [key, message] : wanted.objects) {
      if (!found.objects.contains(key)) append(message);
    }
    for (const auto& [name, set] : wanted.sets) {
      if (!found.sets.contains(name)) append(set.message);
    }
    for (const auto& [name, chain] : wanted.chains) {
      if (find_chain(found, name, chain) == nullptr) append(chain.message);
    }
    for (const auto& [name, chain] : wanted.chains) {
      const TableLayout::Chain* const present = find_chain(found, name, chain);
      if (present != nullptr && present->digests == chain.digests) continue;
      for (const netlink::Message& rule : chain.rules) append(rule);
    }
    for (const auto& [name, set] : wanted.sets) {
      std::vector<std::pair<std::string_view, netlink::Bytes>> missing;
      for (const auto& [key, element] : set.elements) {
        if (!present_.contains(element.data())) missing.emplace_back(key, element);
      }
      std::ranges::sort(missing, {}, [](const auto& entry) { return entry.first; });
      write_element_list(NFT_MSG_NEWSETELEM, name, missing,
                         [this](const auto& entry) { out_.append(entry.second); });
    }
  }

  netlink::Socket& socket_;
  const TableSpec& spec_;
  netlink::Writer out_;
  TableChange change_ = TableChange::none;
  /// The declared elements that the kernel has.
  boost::unordered_flat_set<const std::uint8_t*> present_;
};

/// Fails with ERESTART if another attempt is needed. `change` accumulates over attempts.
Result<void> reconcile_once(netlink::Socket& socket, const TableSpec& spec, TableChange limit,
                            SetDumps& dumps, TableChange& change) {
  const std::uint32_t before = spec.has_other_writers ? generation(socket) : 0;
  netlink::Writer declaration;
  const bool has_elements = spec.structure && spec.elements;
  if (spec.structure) spec.structure(declaration);
  if (has_elements && spec.compare_elements) spec.elements(declaration);
  const TableLayout wanted = parse_layout(declaration.bytes());
  const auto found = read_layout(socket, spec.family, spec.name, wanted);
  if (!found) return found.error();
  if (!wanted.exists && !found->exists) return {};

  if (can_repair_in_place(wanted, *found)) {
    Difference difference{socket, spec, before};
    const auto needed = difference.repair(wanted, *found, dumps);
    // ENOENT means that a set was deleted during the comparison.
    if (!needed && needed.error().value() == ENOENT) return netlink::errno_code(ERESTART);
    if (!needed) return needed.error();
    const bool applies = *needed != TableChange::none && *needed <= limit;
    const auto done = applies ? difference.commit() : Result<void>{};
    if (done) change = std::max(change, *needed);
    if (done) return applies && found->flags != 0 ? netlink::errno_code(ERESTART) : done;
    // The kernel rejects some repairs. EBUSY, for the deletion of a chain in use, is final here.
    const int error = done.error().value();
    if (error == ERESTART || (error != EBUSY && netlink::is_passing(done.error()))) return done;
  }
  if (limit == TableChange::table) {
    if (has_elements && !spec.compare_elements) spec.elements(declaration);
    Difference difference{socket, spec, before};
    difference.replace(parse_layout(declaration.bytes()));
    if (const auto done = difference.commit(); !done) return done;
  }
  change = TableChange::table;
  return {};
}

}  // namespace

Result<TableChange> reconcile_table(netlink::Socket& socket, const TableSpec& spec,
                                    TableChange limit) {
  SetDumps none{socket, spec.family, spec.name};
  return reconcile_table(socket, spec, limit, none);
}

Result<TableChange> reconcile_table(netlink::Socket& socket, const TableSpec& spec,
                                    TableChange limit, SetDumps& dumps) {
  TableChange change = TableChange::none;
  for (int attempt = 0; attempt < kMaxReconcileAttempts; ++attempt) {
    const auto done = reconcile_once(socket, spec, limit, dumps, change);
    if (done) return change;
    if (done.error().value() != ERESTART) return done.error();
  }
  return netlink::errno_code(EAGAIN);
}

Result<std::size_t> reconcile_tables(netlink::Socket& socket,
                                     const std::function<TableSpec(Family)>& spec_of) {
  std::size_t changed = 0;
  for (const Family family : {Family::v4, Family::v6}) {
    const auto change = reconcile_table(socket, spec_of(family));
    if (!change) return change.error();
    if (*change != TableChange::none) ++changed;
  }
  return changed;
}

Result<std::size_t> remove_tables(netlink::Socket& socket, std::string_view name) {
  if (!is_there(socket)) return std::size_t{0};
  return reconcile_tables(socket, [name](Family family) {
    return TableSpec{std::string{name}, family};
  });
}

}  // namespace muster::nft
