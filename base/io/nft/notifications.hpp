#pragma once

#include <functional>
#include <memory>

#include "base/io/netlink.hpp"
#include "base/result.hpp"

/// Keeps nftables notifications away from large transactions.
///
/// While any socket of the host listens, the kernel builds a notification for each changed element,
/// and holds all of them until the transaction ends. Each takes 8 KB, and together they double the
/// transaction's time. This process's listeners in a network namespace therefore pause together.
///
/// All functions are thread-safe. Errors are the kernel's.
namespace muster::nft {

/// Subscribes the socket to notifications. If without_notifications() may have hidden another
/// transaction from it, it receives a message of the type NLMSG_ERROR.
Result<std::shared_ptr<netlink::Socket>> subscribe(netlink::Socket socket);

/// Returns true if the batch changes thousands of elements. The flush of a set does not count.
bool causes_many_notifications(netlink::Bytes batch);

/// Calls `commit`, which sends one transaction through `socket`, while the subscribers in that
/// socket's namespace do not listen. Calls can be nested.
Result<void> without_notifications(netlink::Socket& socket,
                                   const std::function<Result<void>()>& commit);

}  // namespace muster::nft
