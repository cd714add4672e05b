#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/io/netlink.hpp"
#include "base/result.hpp"

namespace muster::nft {

/// Reports other programs' changes to some of muster's tables, and to the host's firewall.
class TableWatch {
 public:
  /// The kernel discards the notifications that the sockets with `own_ports` cause, so that
  /// programming 10,000 VIPs wakes no thread.
  static Result<TableWatch> open(std::vector<std::string> tables,
                                 const std::vector<std::uint32_t>& own_ports,
                                 netlink::Source* source = nullptr);

  /// Becomes readable when drain() has notifications to read.
  int fd() const noexcept { return socket_->fd(); }

  struct Changes {
    bool foreign = false;          // a program other than muster-cni changed a watched table
    bool plugin_replaced = false;  // muster-cni replaced a watched table
    bool firewall =
        false;  // another program's table changed, or muster's addition to it for outside clients
    bool lost = false;  // notifications were lost, so anything may have changed
  };
  /// Reads a limited number of notifications. Any others make fd() readable again.
  Changes drain();

 private:
  TableWatch(std::shared_ptr<netlink::Socket> socket, std::vector<std::string> tables)
      : socket_{std::move(socket)}, tables_{std::move(tables)} {}
  void classify(const netlink::Message& message, Changes& changes);

  std::shared_ptr<netlink::Socket> socket_;  // see subscribe()
  std::vector<std::string> tables_;
  // These describe the current transaction, whose last message identifies its process.
  bool changes_table_ = false;
  bool replaces_table_ = false;
};

}  // namespace muster::nft
