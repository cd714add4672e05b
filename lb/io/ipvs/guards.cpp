#include "lb/io/ipvs/guards.hpp"

#include "lb/io/ipvs/guards_parts.hpp"

namespace muster::lb::ipvs {

Result<void> read_guards(const Layout& layout, Known& known) {
  const auto tables = read_nft_guard(layout, known);
  return tables ? read_iptables_guard(layout, known) : tables;
}

Result<std::size_t> count_guards(const Layout& layout) {
  const auto tables = count_nft_guard(layout);
  if (!tables) return tables;
  const auto sets = count_iptables_guard();
  return sets ? Result<std::size_t>{*tables + *sets} : sets;
}

Result<std::vector<std::string>> remove_guards(const Layout& layout, std::string_view except) {
  std::vector<std::string> removed;
  if (except != "nft") {
    auto tables = remove_nft_guard(layout);
    if (!tables) return tables;
    removed = *std::move(tables);
  }
  if (except != "iptables") {
    auto sets = remove_iptables_guard(layout);
    if (!sets) return sets;
    removed.insert(removed.end(), sets->begin(), sets->end());
  }
  return removed;
}

}  // namespace muster::lb::ipvs
