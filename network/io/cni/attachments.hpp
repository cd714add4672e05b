#pragma once

#include <string>

#include "base/result.hpp"
#include "network/core/cni.hpp"

/// The CNI operations. Each runs in a separate short-lived process, and hundreds may run
/// concurrently.
///
/// The name of the node's interface reserves the address: the kernel creates `mu09000105` only
/// once, and deletes it with the container's namespace. Addresses therefore cannot leak or be
/// allocated twice, even if a process is killed.
///
/// A container's file and host ports are created after its interface and removed before it, so the
/// interface protects them too. Stale files and ports are removed by DEL, by the daemon, or by the
/// next ADD that needs the address or port.
namespace muster::network::cni {

/// The runtime's identification of one container interface.
struct AttachmentId {
  std::string container;
  std::string sandbox;  // path of the network namespace; optional for DEL
  std::string interface;
};

Result<Attachment, Error> attach(const AttachmentId& call, const Config& config);

/// Idempotent: succeeds if the attachment is partly or entirely missing.
Result<void, Error> detach(const AttachmentId& call, const Config& config);

/// Verifies that the attachment is still as attach() configured it.
Result<void, Error> check(const AttachmentId& call, const Config& config);

}  // namespace muster::network::cni
