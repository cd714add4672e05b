#pragma once

#include <memory>
#include <string>

#include "base/io/netlink.hpp"
#include "lb/io/kernel/driver.hpp"

namespace muster::lb {

/// `source`: where its sockets come from; none: the namespace of the thread that opens it.
std::unique_ptr<Driver> make_nft_driver(const std::string& table,
                                        std::unique_ptr<netlink::Source> source = nullptr);

/// Returns a driver for inspection, which must be opened with `check_only`. Its read() validates
/// the tables as usual, but returns only the selector and slots of `vip`, and reads no other VIP.
std::unique_ptr<Driver> make_nft_vip_reader(const std::string& table, const Vip& vip);

}  // namespace muster::lb
