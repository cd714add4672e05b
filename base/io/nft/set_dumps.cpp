#include "base/io/nft/set_dumps.hpp"

#include "base/io/nft/fields.hpp"
#include "base/io/nft/tables.hpp"

namespace muster::nft {

Result<void> SetDumps::each_element(const std::string& set,
                                    const std::function<void(netlink::Bytes)>& each) {
  if (!contains(set)) {
    netlink::Writer dump;
    const auto done = dump_set(socket_, family_, table_, set,
                               [&dump](const netlink::Message& message) { dump.append(message); });
    if (!done) return done;
    dumps_.emplace(set, std::move(dump));
  }
  netlink::Messages all{dumps_.at(set).bytes()};
  while (const auto message = all.next()) nft::each_element(*message, each);
  return {};
}

}  // namespace muster::nft
