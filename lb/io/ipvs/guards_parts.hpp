#pragma once

// The per-guard implementations of read_guards(), count_guards() and remove_guards().

#include <cstddef>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "lb/io/ipvs/kernel.hpp"

namespace muster::lb::ipvs {

Result<void> read_nft_guard(const Layout& layout, Known& known);
Result<std::size_t> count_nft_guard(const Layout& layout);
Result<std::vector<std::string>> remove_nft_guard(const Layout& layout);

Result<void> read_iptables_guard(const Layout& layout, Known& known);
Result<std::size_t> count_iptables_guard();
Result<std::vector<std::string>> remove_iptables_guard(const Layout& layout);

}  // namespace muster::lb::ipvs
